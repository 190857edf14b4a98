#!/usr/bin/env bash
# members.sh PROGRAM PICTURE.svg: four processes of lammps_members train, and each of them is killed and comes back.
# Draws the error and the members over the steps. Fails unless all have the same weights at every step that they print.
set -euo pipefail
[ $# -eq 2 ] || { sed -n '2,3s/^# //p' "$0" >&2; exit 2; }
program=$1 picture=$2 steps=2000
work=$(mktemp -d)
pids=()
trap 'kill -9 "${pids[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
export OMPI_MCA_ess_singleton_isolated=1 OMPI_MCA_btl=self OMPI_MCA_pml=ob1 # each has an MPI of its own
export WORLD_SIZE=4 MASTER_ADDR=127.0.0.1 MASTER_PORT=${MASTER_PORT:-29810} GOSSAMER_JOB=melt$$

start() {
  TMPDIR=$(mktemp -d -p "$work") RANK=$1 "$program" "codec=int8 node=off patience=2 timeout=60 log=error" $steps \
    >>"$work/rank$1" &
  pids[$1]=$!
}
end() {
  kill -9 "${pids[$1]}"
  wait "${pids[$1]}" 2>/dev/null || true
}
# await STEPS MEMBERS: until so many members have made so many more steps.
await() {
  local from deadline=$((SECONDS + 120))
  from=$(sort -n "$work"/rank* | tail -n 1 | cut -d ' ' -f 1)
  until awk -v from="${from:-0}" -v steps="$1" -v members="$2" \
    '$1 > from && $2 == members { seen[$1] } END { exit length(seen) * 10 < steps }' "$work"/rank*; do
    [ $SECONDS -lt $deadline ] || { echo "$2 members make no steps" >&2; exit 1; }
    sleep 0.05
  done
}

touch "$work/rank0"
for rank in 0 1 2 3; do start $rank; done
for pair in "0 1" "2 3"; do
  members=4
  await 200 $members
  for rank in $pair; do
    end "$rank"
    await 100 $((--members))
  done
  for rank in $pair; do start "$rank"; done
done
await 50 4
for pid in "${pids[@]}"; do wait "$pid"; done

cut -d ' ' -f 1,2,4 "$work"/rank* | sort -un -k 1,1 >"$work/one"
cut -d ' ' -f 1,2,4 "$work"/rank* | sort -u | sort -n | diff "$work/one" -
[ "$(wc -l <"$work/one")" -eq $((steps / 10)) ]
sort -un -k 1,1 "$work"/rank* >"$work/curve"
awk 'NR == 1 { first = $3 } END { print "error from " first " to " $3 " meV"; exit !($3 < first / 2) }' "$work/curve"
cd "$work"
gnuplot >"$work/picture" <<PLOT
set terminal svg size 800,380 font "sans-serif,15" background "white"
set multiplot; set lmargin 9; set border 3 linecolor "#666666"; set tics nomirror; unset key; set xrange [0:$steps]
set origin 0, 0.4; set size 1, 0.6; set format x ""; set logscale y 2; set ylabel "error (meV/atom)"
plot "curve" using 1:3 with lines linewidth 2 linecolor "#1f77b4"
set origin 0, 0; set size 1, 0.42; set format x; unset logscale y; set yrange [0:4.5]; set ytics 2
set xlabel "step"; set ylabel "members"
plot "curve" using 1:2 with steps linewidth 2 linecolor "#e07a1f"
unset multiplot
PLOT
cd - >/dev/null
cp "$work/picture" "$picture"
