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
"$cc" -O1 "$here/habits.c" -o "$work/habits" -lpthread -ldl

# launch RANKS PROGRAM [VARIABLE=VALUE…]: the variables are set for ranks only. `preloaded` replaces $library.
launch() {
  local ranks=$1 program=$2 set=()
  shift 2
  for variable in "LD_PRELOAD=${preloaded-$library}" GOSSAMER_PMPI_REPORT=1 "$@"; do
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
# late NAME: a program $work/NAME that has no MPI until it loads $work/NAME.so for itself alone.
late() {
  printf '#!/usr/bin/python3\nimport ctypes\nctypes.CDLL("%s").main(0, None)\n' "$work/$1.so" >"$work/$1"
  chmod +x "$work/$1"
}
# expect_said PATTERN: the ranks have said this once.
expect_said() {
  [ "$(grep -c -- "$1" "$work/report")" = 1 ] || { cat "$work/report"; echo "not said once: $1"; exit 1; }
}

echo "== C and Python"
run 1 "$work/c"
expect_taken 0 "a single rank"
run_all 3 "$work/c"
"$cc" -O1 -shared -fPIC "$here/sums.c" -o "$work/late_c.so"
late late_c
run_all 2 "$work/late_c" LD_BIND_NOW=1
if [ "$(command -v "$cc")" = /usr/bin/mpicc.openmpi ]; then  # Debian's mpi4py is for Debian's Open MPI.
  run_all 2 "/usr/bin/python3 $here/sums.py"
fi

if [ "$flavour" != abi ]; then  # the standard ABI has no Fortran functions
  echo "== Fortran"
  "$cc" -O1 "$here/plugin.c" -o "$work/plugin" -ldl
  "$fortran" -O1 -w -fallow-argument-mismatch -shared -fPIC "$here/plugin_sums.f90" -o "$work/plugin.so"
  "$fortran" -O1 -w -cpp -J "$work" "$here/sums_old.f90" -o "$work/use_mpi"
  "$fortran" -O1 -cpp -DHEADER -w -fallow-argument-mismatch "$here/sums_old.f90" -o "$work/mpif_h"
  "$fortran" -O1 -w -cpp -shared -fPIC "$here/sums_old.f90" -o "$work/late_fortran.so"
  late late_fortran
  run_all 2 "$work/late_fortran" GOSSAMER_PMPI_CALLER=late_fortran.so
  run_all 2 "$work/mpif_h"
  run_all 2 "$work/plugin $work/plugin.so"
  run_all 2 "$work/use_mpi" GOSSAMER_PMPI_CALLER=use_mpi
  if [ -z "${I_MPI_ROOT:-}" ]; then  # Intel MPI has mpi_f08 only for Intel's compilers.
    "$fortran" -O1 -J "$work" "$here/sums_f08.f90" -o "$work/f08"
    run_all 3 "$work/f08" GOSSAMER_PMPI_CALLER=f08 GOSSAMER_CODEC=bf16
  fi

  echo "== a program that links only MPI's Fortran library stays on its own MPI"
  "$fortran" -w -Wl,--as-needed "$here/which_mpi.f90" -o "$work/which_mpi"
  preloaded='' launch 2 "$work/which_mpi"
  mv "$work/out" "$work/alone"
  launch 2 "$work/which_mpi" GOSSAMER_PMPI_MIN=1000
  diff "$work/alone" "$work/out"
  expect_taken 1 which_mpi
fi

echo "== messages by the program's MPI"
run_all 2 "$work/c" GOSSAMER_TRANSPORT=mpi GOSSAMER_NODE=off
launch 2 "$work/habits late freed forked inter empty real8" GOSSAMER_PMPI_MIN=0 GOSSAMER_TRANSPORT=mpi GOSSAMER_NODE=off
expect_taken 7 "habits under transport=mpi"
launch 2 "$work/habits finalizing" GOSSAMER_PMPI_MIN=1000 GOSSAMER_TRANSPORT=mpi GOSSAMER_NODE=off
expect_taken 2 "a sum within MPI_Finalize"

echo "== only the callers that are asked for"
run_all 2 "$work/c" GOSSAMER_PMPI_CALLER=c GOSSAMER_CODEC=bf16
run 2 "$work/c" GOSSAMER_PMPI_CALLER=/no/such/file
expect_taken 0 "a caller that does not match"
run 2 "$work/c" GOSSAMER_CODEC=int8
expect_taken 0 "compressed without a caller"
grep -q "set GOSSAMER_PMPI_CALLER" "$work/report"
expect_said " GOSSAMER_CODEC is set without"

echo "== profilers"
"$cc" -O1 -DOWN_ALLREDUCE "$here/sums.c" -o "$work/own"
run 2 "$work/own"
expect_taken 0 "a program with an MPI_Allreduce of its own"
expect_said "^gossamer: own has its own MPI_Allreduce"
"$cc" -O1 -shared -fPIC "$here/profiler.c" -o "$work/profiler.so" -ldl
# sums.c calls MPI_Allreduce 7 times. On 2 ranks Gossamer takes 3 of the calls.
preloaded=$work/profiler.so:$library run 2 "$work/c"
expect_taken 0 "behind a profiler"
expect_said "^gossamer: profiler.so has its own MPI_Allreduce"
expect_said "^profiler: 7 calls"
preloaded=$work/profiler.so:$library run_all 2 "$work/c" PROFILER_PASSES_ON=1
expect_said "^profiler: 7 calls"
preloaded=$library:$work/profiler.so run_all 2 "$work/c"
expect_said "^profiler: 4 calls"
if grep "has its own" "$work/report"; then exit 1; fi
if [ "$flavour" != abi ]; then
  preloaded=$library:$work/profiler.so run_all 2 "$work/mpif_h"
  expect_said "^profiler: .* 2 from Fortran"
fi

echo "== GPUs of AMD and Intel"
cc -shared -fPIC "$here/mock_devices.c" -o "$work/mock_devices.so" -ldl
for name in libamdhip64.so.6 libhsa-runtime64.so.1 libze_loader.so.1; do
  cc -shared -x c /dev/null -o "$work/$name"
  launch 2 "$work/habits gpu sum sum" GOSSAMER_PMPI_MIN=0 "GPU_LIBRARY=$work/$name"
  expect_taken 0 "with $name on one rank"
  expect_said "a rank has loaded ${name%%.*}.*left to MPI"
  expect_said "MPI  because the arrays may be on a GPU"
done
for device in kfd dri/renderD128; do
  rm -rf "$work/root" && mkdir -p "$work/root/dev/dri" && touch "$work/root/dev/$device"
  preloaded=$library:$work/mock_devices.so launch 2 "$work/habits sum sum gpu sum sum sum" GOSSAMER_PMPI_MIN=0 \
    "GPU_LIBRARY=$work/libamdhip64.so.6" "MOCK_ROOT=$work/root"
  expect_taken 2 "with /dev/$device, and a library that one rank loads after 2 sums"
  expect_said "a rank has loaded libamdhip64"
done

echo "== ranks that differ"
on_rank_1 settings "export GOSSAMER_PMPI_MIN=2000000"
run 2 "$work/settings"
expect_taken 0 "with different settings"
grep -q "differ between ranks" "$work/report"
expect_said " the ranks have different settings"
on_rank_1 topology "export GOSSAMER_TOPOLOGY=nonsense"
run 2 "$work/topology"
expect_taken 0 "with a configuration that one rank refuses"
grep -q "nonsense.*sums are left to MPI" "$work/report"
expect_said "MPI  because connecting has failed"
on_rank_1 descriptors "ulimit -n 40"
run 2 "$work/descriptors"
expect_taken 0 "with too few descriptors on one rank"
expect_said "MPI  because a rank has too few file descriptors"

echo "== what programs do"
# habits WANTED MIN CASE…: so many sums are Gossamer's, of MIN bytes and more.
habits() {
  launch 2 "$work/habits ${*:3}" "GOSSAMER_PMPI_MIN=$2" GOSSAMER_TIMEOUT=0.3 GOSSAMER_NONFINITE=error GOSSAMER_LOG=debug
  [ "$1" = any ] || expect_taken "$1" "${*:3}"
}
habits 7 0 late freed forked inter empty real8
grep -q " the communicator is an intercommunicator" "$work/report"
habits any 100000 many
habits any 100000 threads
# A session of Intel MPI also starts MPI_COMM_WORLD.
if [ -n "${I_MPI_ROOT:-}" ]; then habits 1 100000 sessions; else habits 0 100000 sessions; fi
habits 300 100000 short_lived
made=$(grep -c "connected to 1 neighbours" "$work/report" || true)
[ "$made" = 4 ] || { echo "$made connections instead of 2 on each rank: one to try, and one for 300 communicators"; exit 1; }

echo "== children of the program, which inherit LD_PRELOAD, load neither Gossamer nor an MPI"
GOSSAMER_PMPI_REPORT=1 LD_BIND_NOW=1 LD_PRELOAD=$library sh -c 'cat /proc/self/maps' >"$work/maps" 2>"$work/report"
diff /dev/null "$work/report"
grep -q gossamer_pmpi "$work/maps"
if grep -E '/(libgossamer[.]so|libmpi)' "$work/maps"; then exit 1; fi

echo "== a serial program, whose library stands in for MPI"
cc -shared -fPIC -DLIBRARY "$here/serial.c" -o "$work/libserial.so"
cc "$here/serial.c" "$work/libserial.so" -o "$work/serial" -ldl
LD_PRELOAD=$library "$work/serial"

echo "== a communicator only when it has earned itself"
launch 2 "$work/habits short_lived"
awk '$4 == "Gossamer" && $3 > 0 && $3 < 300 {some = 1} END {exit !some}' "$work/report" ||
  { cat "$work/report"; echo "not the later ones of many sums are by Gossamer"; exit 1; }
