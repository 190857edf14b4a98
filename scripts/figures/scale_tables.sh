#!/usr/bin/env bash
# scripts/figures/scale_tables.sh
# Writes the simulated tables of docs/scale.md and draws docs/img/scale.svg, by `gossamer simulate` of the release build.
# The results are the same on every machine. Takes seven minutes of a processor.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
[ $# = 0 ] || { usage >&2; exit 2; }
require_tool gnuplot
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

all_ranks=(64 256 1024 4096)
rates=(10 25 50 100 200)
# The speeds are those of `--codec-speed measured` on a Xeon of 2.6 GHz, and then eight times those.
codecs="-c identity int8 identity bf16 int8 int4 --codec-speed 6.5 1.3 52 15.2 10.4 10.4"

# Each line has the name of a result, and the options of its simulation. The long simulations come first.
simulations() {
  local ranks side rate sizes="--values never -w 0 -b 1000000 100000000"
  for rate in 10 200; do echo "codecs.4096.$rate --ranks 4096 --bandwidth ${rate}gbit -b 100000000 $codecs"; done
  for side in 64 32 16 8; do
    ranks=$((side * side))
    # A ring of 4,096 ranks has 33 million messages in a call.
    [ $ranks = 4096 ] || echo "ring.$ranks --ranks $ranks -t ring $sizes"
    echo "torus.$ranks --ranks $ranks -t torus:${side}x$side $sizes"
    echo "hypercube.$ranks --ranks $ranks -t hypercube $sizes"
  done
  for rate in "${rates[@]}"; do echo "codecs.64.$rate --ranks 64 --bandwidth ${rate}gbit -b 100000000 $codecs"; done
}

# milliseconds NAME: prints the time of each row of a result, in one line.
milliseconds() { awk '/^(identity|bf16|int[48]) / { printf "%.3g ", $(NF - 4) / 1000 }' "$work/$1"; }

# Each line has the ranks, and the times of 1 MB and 100 MB on a ring, a torus and a hypercube.
by_ranks() {
  local ranks topology
  for ranks in "${all_ranks[@]}"; do
    printf '%s ' "$ranks"
    for topology in ring torus hypercube; do
      if [ -e "$work/$topology.$ranks" ]; then milliseconds "$topology.$ranks"; else printf -- '- - '; fi
    done
    echo
  done
}

# by_rate RANKS: each line has a rate, and the times of the codecs.
by_rate() {
  local rate
  for rate in "${rates[@]}"; do
    [ ! -e "$work/codecs.$1.$rate" ] || echo "$rate $(milliseconds "codecs.$1.$rate")"
  done
}

# shellcheck disable=SC2016  # the inner shell expands
simulations | gossamer=$root/build/release/tools/gossamer work=$work \
  xargs -L 1 -P 2 sh -c '"$gossamer" simulate "$@" >"$work/$0"'

by_ranks >"$work/ranks"
for ranks in 64 4096; do by_rate $ranks >"$work/rates.$ranks"; done
{
  echo "| ranks | 1 MB: ring | torus | hypercube | 100 MB: ring | torus | hypercube |"
  echo "|---:|---:|---:|---:|---:|---:|---:|"
  awk -v OFS=' | ' '{ print "| " $1, $2, $4, $6, $3, $5, $7 " |" }' "$work/ranks"
} | put_table "$root/docs/scale.md" topologies
{
  echo "| ranks | Gbit/s | one core: \`identity\` | \`int8\` | eight cores: \`identity\` | \`bf16\` | \`int8\` | \`int4\` |"
  echo "|---:|---:|---:|---:|---:|---:|---:|---:|"
  for ranks in 64 4096; do
    awk -v OFS=' | ' -v ranks=$ranks '{ $1 = $1; print "| " ranks, $0 " |" }' "$work/rates.$ranks"
  done
} | put_table "$root/docs/scale.md" codecs

cd "$work"
gnuplot <<PLOT
set terminal svg size 960,460 font "sans-serif,13" background "white"
set output "$root/docs/img/scale.svg"
set datafile missing "-"
set multiplot layout 1,2
set logscale xy
set grid
set style data linespoints
set ylabel "time of an all-reduce (ms)"
set key below maxrows 3 samplen 2 Left reverse

set title "Simulated: no compression, 100 Gbit/s, 2 µs"
set xlabel "ranks"
set xrange [50:5200]
set xtics (64, 256, 1024, 4096)
set yrange [0.1:40]
set ytics (0.1, 0.3, 1, 3, 10, 30)
plot "ranks" using 1:3 lw 2 pt 7 lc "#d95f0e" title "100 MB, ring", \
  "" using 1:5 lw 2 pt 5 lc "#888888" title "100 MB, torus", \
  "" using 1:7 lw 2 pt 9 lc "#08519c" title "100 MB, hypercube", \
  "" using 1:2 lw 2 dt 2 pt 6 lc "#d95f0e" title "1 MB, ring", \
  "" using 1:4 lw 2 dt 2 pt 4 lc "#888888" title "1 MB, torus", \
  "" using 1:6 lw 2 dt 2 pt 8 lc "#08519c" title "1 MB, hypercube"

set title "Simulated: 100 MB on a hypercube of 64 ranks"
set xlabel "rate of a host's link (Gbit/s)"
set xrange [8:250]
set xtics (10, 25, 50, 100, 200)
set yrange [5:250]
set ytics (5, 10, 20, 50, 100, 200)
plot "rates.64" using 1:4 lw 2 pt 7 lc "black" title "8 cores, identity", \
  "" using 1:6 lw 2 pt 5 lc "#08519c" title "8 cores, int8", \
  "" using 1:7 lw 2 pt 9 lc "#31a354" title "8 cores, int4", \
  "" using 1:2 lw 2 dt 2 pt 6 lc "black" title "1 core, identity", \
  "" using 1:3 lw 2 dt 2 pt 4 lc "#08519c" title "1 core, int8"
unset multiplot
PLOT
