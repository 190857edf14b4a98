#!/usr/bin/env bash
# interposer_check.sh FLAVOUR GOSSAMER: unmodified MPI programs in C, Fortran and Python, whose large sums are made
# by Gossamer. Each program prints how many those are on several ranks. What else programs do goes on as without Gossamer.
set -euo pipefail
flavour=$1 gossamer=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
library=$("$gossamer" preload "$flavour")

cc=mpicc.$flavour fortran=mpifort.$flavour
"$cc" -O1 "$here/sums.c" -o "$work/c"
"$cc" -O1 "$here/habits.c" -o "$work/habits" -lpthread

# launch RANKS PROGRAM [VARIABLE=VALUE…]: the variables are set for ranks only.
launch() {
  local ranks=$1 program=$2 set=()
  shift 2
  for variable in "LD_PRELOAD=$library" GOSSAMER_PMPI_REPORT=1 "$@"; do
    if [ "$flavour" = openmpi ]; then set+=(-x "$variable"); else set+=(-genv "${variable%%=*}" "${variable#*=}"); fi
  done
  # shellcheck disable=SC2086  # a program with its arguments
  timeout 60 "mpirun.$flavour" ${oversubscribe[@]+"${oversubscribe[@]}"} "${set[@]}" -n "$ranks" $program \
    >"$work/out" 2>"$work/report" || { cat "$work/out" "$work/report"; echo "failed: $program $*"; exit 1; }
}
run() {
  launch "$@" GOSSAMER_PMPI_MIN=1000000
}
# expect_taken WANTED PROGRAM: so many sums are in the report as Gossamer's.
expect_taken() {
  local taken
  taken=$(awk '$4 == "Gossamer" {calls += $3} END {print calls + 0}' "$work/report")
  [ "$taken" = "$1" ] || { cat "$work/report"; echo "$2: $taken large sums by Gossamer instead of $1"; exit 1; }
}
# on_rank_1 NAME COMMAND: a program $work/NAME that is $work/c, but runs the shell command on rank 1 before.
on_rank_1() {
  cat >"$work/$1" <<END
#!/bin/sh
[ "\${PMI_RANK:-\$OMPI_COMM_WORLD_RANK}" = 0 ] || $2
exec "$work/c"
END
  chmod +x "$work/$1"
}
oversubscribe=()
[ "$flavour" != openmpi ] || oversubscribe=(--oversubscribe)

# run_all RANKS PROGRAM [VARIABLE=VALUE…]: all large sums that the program says it makes are Gossamer's.
run_all() {
  run "$@"
  expect_taken "$(sed -n 's/^large: //p' "$work/out")" "$2 on $1 ranks"
}
run 1 "$work/c"
expect_taken 0 "a single rank"
run_all 3 "$work/c"
[ "$flavour" != openmpi ] || run_all 2 "/usr/bin/python3 $here/sums.py"  # Debian's mpi4py is for Open MPI

if [ "$flavour" != abi ]; then  # the standard ABI has no Fortran functions
  echo "== Fortran"
  "$cc" -O1 "$here/plugin.c" -o "$work/plugin" -ldl
  "$fortran" -O1 -w -fallow-argument-mismatch -shared -fPIC "$here/plugin_sums.f90" -o "$work/plugin.so"
  "$fortran" -O1 -J "$work" "$here/sums_f08.f90" -o "$work/f08"
  "$fortran" -O1 -w -cpp -J "$work" "$here/sums_old.f90" -o "$work/use_mpi"
  "$fortran" -O1 -cpp -DHEADER -w -fallow-argument-mismatch "$here/sums_old.f90" -o "$work/mpif_h"
  run_all 2 "$work/mpif_h"
  run_all 2 "$work/plugin $work/plugin.so"
  run_all 3 "$work/f08" GOSSAMER_PMPI_CALLER=f08 GOSSAMER_CODEC=bf16
  run_all 2 "$work/use_mpi" GOSSAMER_PMPI_CALLER=use_mpi
fi

echo "== messages by the program's MPI"
run_all 2 "$work/c" GOSSAMER_TRANSPORT=mpi GOSSAMER_NODE=off
launch 2 "$work/habits late freed forked inter empty real8" GOSSAMER_PMPI_MIN=0 GOSSAMER_TRANSPORT=mpi GOSSAMER_NODE=off
expect_taken 7 "habits under transport=mpi"

echo "== only the callers that are asked for"
run_all 2 "$work/c" GOSSAMER_PMPI_CALLER=c GOSSAMER_CODEC=bf16
run 2 "$work/c" GOSSAMER_PMPI_CALLER=/no/such/file
expect_taken 0 "a caller that does not match"
run 2 "$work/c" GOSSAMER_CODEC=int8
expect_taken 0 "compressed without a caller"
grep -q "set GOSSAMER_PMPI_CALLER" "$work/report"

"$cc" -O1 -DOWN_ALLREDUCE "$here/sums.c" -o "$work/own"
run 2 "$work/own"
expect_taken 0 "a program with an MPI_Allreduce of its own"

echo "== ranks that differ"
on_rank_1 settings "export GOSSAMER_PMPI_MIN=2000000"
run 2 "$work/settings"
expect_taken 0 "with different settings"
grep -q "differ between ranks" "$work/report"
on_rank_1 topology "export GOSSAMER_TOPOLOGY=nonsense"
run 2 "$work/topology"
expect_taken 0 "with a configuration that one rank refuses"
grep -q "nonsense.*sums are left to MPI" "$work/report"
on_rank_1 descriptors "ulimit -n 40"
run 2 "$work/descriptors"
expect_taken 0 "with too few descriptors on one rank"

echo "== what programs do"
# habits WANTED MIN CASE…: so many sums are Gossamer's, of MIN bytes and more.
habits() {
  launch 2 "$work/habits ${*:3}" "GOSSAMER_PMPI_MIN=$2" GOSSAMER_TIMEOUT=0.3 GOSSAMER_NONFINITE=error GOSSAMER_LOG=debug
  [ "$1" = any ] || expect_taken "$1" "${*:3}"
}
habits 7 0 late freed forked inter empty real8
habits any 100000 many
habits any 100000 threads
habits 0 100000 sessions
habits 300 100000 short_lived
made=$(grep -c "connected to 1 neighbours" "$work/report" || true)
[ "$made" = 4 ] || { echo "$made connections instead of 2 on each rank: one to try, and one for 300 communicators"; exit 1; }

echo "== children of the program, which inherit LD_PRELOAD, do not load Gossamer"
LD_PRELOAD=$library /bin/cat /proc/self/maps >"$work/maps"
grep -q gossamer_pmpi "$work/maps"
if grep 'libgossamer\.so' "$work/maps"; then exit 1; fi

echo "== a communicator only when it has earned itself"
launch 2 "$work/habits short_lived"
awk '$4 == "Gossamer" && $3 > 0 && $3 < 300 {some = 1} END {exit !some}' "$work/report" ||
  { cat "$work/report"; echo "not the later ones of many sums are by Gossamer"; exit 1; }
