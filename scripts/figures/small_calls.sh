#!/usr/bin/env bash
# Times small calls and goss_average beside Debian's Open MPI, and beside further MPIs (tests/mpi/small_calls.c).
# On one host the calls have up to 16 MiB, and Debian's MPICH and PyPI's Intel MPI are rivals, too.
#
#   scripts/figures/small_calls.sh PREFIX HOSTS [MPI_PREFIX…]
#     PREFIX      an installed Gossamer
#     HOSTS       one: two ranks of one host; a rate, or none: four emulated hosts with links of that rate (needs root)
#     MPI_PREFIX  an installed Open MPI or MPICH, such as an environment from conda-forge
set -euo pipefail
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"
unset OMPI_MCA_mpi_yield_when_idle OMPI_MCA_rmaps_base_oversubscribe  # The tests' settings would slow Open MPI down.
if [ $# -lt 2 ]; then
  sed -n '2,/^set /s/^# \?//p' "$0" >&2
  exit 2
fi
prefix=$(realpath "$1") hosts=$2
shift 2
work=$(mktemp -d)
lab=("$root/scripts/labs/netlab.sh" -l small -s 10.77.40)
trap 'rm -rf "$work"; [ "$hosts" = one ] || "${lab[@]}" down' EXIT
[ "$hosts" = one ] || "${lab[@]}" up 4 "$hosts" >/dev/null
export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 OMPI_CC=cc MPICH_CC=cc

# race MPICC MPIRUN
race() {
  local flavour=openmpi start=openmpi
  [[ $("$2" --version) != *HYDRA* ]] || flavour=mpich start=mpirun
  echo "== $2"
  "$1" -O2 "-I$prefix/include" "$root/tests/mpi/small_calls.c" -o "$work/small_calls" "-L$prefix/lib" -lgossamer \
    "-Wl,-rpath,$prefix/lib" "-Wl,-rpath,$(dirname "$2")/../lib"
  if [ "$hosts" = one ]; then
    chrt -r 1 "$2" -n 2 "$work/small_calls" "" $((1 << 24))
    return
  fi
  # netlab.sh starts the launcher by Debian's name.
  mkdir -p "$work/bin"
  printf '#!/usr/bin/env bash\nexec %q "$@"\n' "$2" >"$work/bin/mpirun.$flavour"
  chmod +x "$work/bin/mpirun.$flavour"
  PATH=$work/bin:$PATH timeout 600 chrt -r 1 "${lab[@]}" "$start" 4 -- "$work/small_calls"
}

race mpicc.openmpi "$(command -v mpirun.openmpi)"
if [ "$hosts" = one ]; then
  HYDRA_BINDING=core race mpicc.mpich "$(command -v mpirun.mpich)"
  if [ "$(uname -m)" = x86_64 ]; then
    intel=$(with_packages impi-rt impi-devel)
    LD_LIBRARY_PATH=$intel/lib I_MPI_ROOT=$intel I_MPI_FABRICS=shm race "$intel/bin/mpicc" "$intel/bin/mpiexec"
  fi
fi
for mpi in "$@"; do race "$mpi/bin/mpicc" "$(realpath "$mpi")/bin/mpirun"; done
