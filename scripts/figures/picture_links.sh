#!/usr/bin/env bash
# scripts/figures/picture_links.sh
# Draws docs/img/loss_over_time.svg: the error of the demonstration's neural potential over seconds of training, with
# links of 100 Mbit/s, with links of 1 Gbit/s, and on one host. The same seeds and steps everywhere. Takes four
# minutes on two idle cores; other programs slow compression more than links.
# Needs root or sudo, as demo.sh --links does.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"
[ $# -eq 0 ] || { usage; exit 2; }

# Hot from the start, so that the held-out snapshots are as hard at the end as at the beginning.
training=(--start-temperature 2000 --end-temperature 2000 --epochs 30 --steps 20 --snapshots 1 --steps-per-snapshot 25
  --codecs identity int8 powersgd:rank=4)
for links in "--links 100mbit" "--links 1gbit" ""; do
  # shellcheck disable=SC2086  # two words
  "$root/scripts/demo.sh" $links "${training[@]}"
done

cd "$root"
gnuplot <<'PLOT'
set terminal svg size 960,360 font "sans-serif,15" background "white"
set output "docs/img/loss_over_time.svg"
set datafile separator ","
stats "out/demo-100mbit/lammps_surrogate.csv" skip 1 using 11 nooutput
set multiplot layout 1,3 margins 0.075,0.985,0.19,0.86 spacing 0.035
set border 3 linecolor "#666666"
set tics nomirror
set grid ytics linecolor "#dddddd" linetype 1
set logscale y
set yrange [17:62]
set ytics (20, 30, 40, 50, 60)
set ylabel "error (meV/atom)"
set xlabel "seconds of training"
set xrange [0:1.05 * STATS_max]
set xtics 20
set key top right samplen 1.5 spacing 1.2
folders = "demo-100mbit demo-1gbit demo"
titles = "'links of 100 Mbit/s' 'links of 1 Gbit/s' 'one host'"
codecs = "uncompressed int8 'PowerSGD, rank 4'"
colours = "#333333 #1f77b4 #e07a1f"
do for [panel=1:3] {
  set title word(titles, panel) font ",17"
  data = sprintf("out/%s/lammps_surrogate.csv", word(folders, panel))
  plot for [c=0:2] data skip 1 using 11+6*c:9+6*c with lines linewidth 2.5 linecolor rgb word(colours, c + 1) \
    title word(codecs, c + 1)
  set key off
  unset ylabel
  set format y ""
}
PLOT
echo "Picture: $root/docs/img/loss_over_time.svg"
