#!/usr/bin/env bash
# text_plot.sh [CONVERGENCE_TEXT]
# Draws out/text_training.svg: the loss of a language model against steps, under some codecs, with and without the
# optimiser's momentum. CONVERGENCE_TEXT is the program of the test convergence.text, by default that of the release
# preset. Needs gnuplot (apt: gnuplot-nox). Takes two minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."
program=${1:-build/release/tests/convergence/convergence_text}
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

# curve NAME CODEC RATE [OPTION…]: trains, and writes steps and losses to the file NAME.
curve() {
  "$program" --adam --codec "$2" --rate "$3" "${@:4}" --curves "$folder/all" >/dev/null
  awk -F'\t' 'NR > 1 { print $5, $6 }' "$folder/all" >"$folder/$1"
}

curve dense identity 0.045
curve dense_momentum identity 0.03 --momentum optimiser
curve alone identity 0.03 --exchange alone
curve int8 int8 0.045
curve efsign efsign 0.03
curve efsign_momentum efsign 0.01 --momentum optimiser
curve topk topk:ratio=0.01 0.045
curve topk_momentum topk:ratio=0.01 0.02 --momentum optimiser

mkdir -p out
gnuplot <<PLOT
set terminal svg size 840,520 font "sans-serif,13" background "white"
set output "out/text_training.svg"
set xlabel "step"
set ylabel "validation loss (nats per character)"
set yrange [1.2:3]
set key top right
set grid
plot "$folder/dense" with lines lw 2 lc "black" title "identity", \
  "$folder/dense_momentum" with lines lw 2 dt 2 lc "black" title "identity, Adam with momentum", \
  "$folder/alone" with lines lw 2 lc "#aaaaaa" title "no exchange", \
  "$folder/int8" with lines lw 2 dt 3 lc "#31a354" title "int8", \
  "$folder/efsign" with lines lw 2 lc "#d95f0e" title "efsign", \
  "$folder/efsign_momentum" with lines lw 2 dt 2 lc "#d95f0e" title "efsign, Adam with momentum", \
  "$folder/topk" with lines lw 2 lc "#3182bd" title "topk 1 %", \
  "$folder/topk_momentum" with lines lw 2 dt 2 lc "#3182bd" title "topk 1 %, Adam with momentum"
PLOT
