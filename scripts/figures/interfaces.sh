#!/usr/bin/env bash
# scripts/figures/interfaces.sh [GROUP…]
# Times the calls of every interface beside a floor or a peer, checks their results, and prints one table. It needs an
# idle machine with 12 GB of memory. The default is all groups, in about five minutes:
#   c          lists of arrays, shards and pools in C
#   fortran    small calls, lists and pools in Fortran
#   python     NumPy's arrays, beside mpi4py
#   pools      pools, streams and studies in Python
#   codecs     codecs and types
#   ddp        the hook, its state, and the backend of torch.distributed
#   adapters   Horovod's calls, Keras and FSDP
#   outer      Outer
#   gossip     Gossip
#   group      Group
# The exit status is 1 if a group has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

all=(c fortran python pools codecs ddp adapters outer gossip group)
case ${1:-} in --help | -h) usage; exit ;; esac
[ $# -gt 0 ] || set -- "${all[@]}"
for group in "$@"; do
  [[ " ${all[*]} " == *" $group "* ]] || { usage >&2; exit 2; }
done

build release gossamer >&2
programs=$root/scripts/figures/interfaces library=$root/build/release
link=(-L"$library" -lgossamer "-Wl,-rpath,$library")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
export GOSSAMER_LIBRARY=$library/libgossamer.so PYTHONPATH=$root/bindings/python:$root/tests/support
export GOSSAMER_ENCRYPT=off OMP_NUM_THREADS=1 GLOO_SOCKET_IFNAME=lo KERAS_BACKEND=torch TORCH_CPP_LOG_LEVEL=ERROR

# Ranks on one core never spin, so their processor time is their work.
last_core=$(taskset -cp $$ | grep -oE '[0-9]+$')
mpi=(timeout 300 mpirun.openmpi -n 2 --bind-to none --mca btl "self,vader")

# rows_of GROUP: prints lines with four fields between tabs: a call, its seconds, those of its floor, and that floor.
rows_of() {
  local python
  case $1 in
    c)
      mpicc.openmpi -O2 -I"$root/include" "$programs/time_c.c" -o time_c "${link[@]}" -lm &&
        taskset -c "$last_core" "${mpi[@]}" ./time_c && "${mpi[@]}" ./time_c many
      return
      ;;
    fortran)
      mpifort.openmpi -O2 "$root"/bindings/fortran/gossamer{.f90,_mpi.F90} "$programs/time_fortran.f90" \
        -o time_fortran "${link[@]}" && taskset -c "$last_core" "${mpi[@]}" ./time_fortran
      return
      ;;
  esac
  python=$(with_torch torch==2.16.0 keras==3.16.0 mpi4py transformers==5.27.1 peft==0.22.0)/bin/python || return
  case $1 in
    python)
      env -u OMPI_MCA_mpi_yield_when_idle "${mpi[@]}" "$python" -B "$programs/time_python.py" &&
        "${mpi[@]}" "$python" -B "$programs/time_python.py" gather
      ;;
    *) timeout 600 "$python" -B -W ignore "$programs/time_$1.py" ;;
  esac
}

as_markdown() {
  awk -F '\t' '
    function rounded(x) { return sprintf(x < 9.95 ? "%.1f" : "%.0f", x) }
    function time(s) { return s >= 1 ? rounded(s) " s" : s >= 1e-3 ? rounded(s * 1e3) " ms" : rounded(s * 1e6) " µs" }
    NF == 4 { printf "| %s | %s | %s | %s |\n", $1, time($2), $4, rounded($2 / $3); fflush(); next }
    { print > "/dev/stderr" }'
}

printf '| call | time | floor or peer | ratio |\n|---|---:|---|---:|\n'
failed=0
for group in "$@"; do
  rows_of "$group" </dev/null | as_markdown || { echo "The group '$group' has failed" >&2; failed=1; }
done
exit "$failed"
