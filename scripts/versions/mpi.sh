#!/usr/bin/env bash
# scripts/versions/mpi.sh [quick] [FLAVOUR [ctest arguments…]]
# Builds the programs with MPI for conda-forge's Open MPI 5 and MPICH 5, which takes micromamba, and runs their tests.
# Prints one row of a table for each FLAVOUR: openmpi, mpich, and abi, which is MPICH with the standard ABI. quick:
# without the long tests. Exit code 1 if any fails.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

selection=()
[ "${1:-}" != quick ] || { selection=(-LE long) && shift; }
case ${1:-} in
  '') flavours=(openmpi mpich abi) ;;
  openmpi | mpich | abi) flavours=("$1") && selection+=("${@:2}") ;;
  *) sed -n '2,5s/^# //p' "$0" >&2; exit 2 ;;
esac
# Every test sets its own configuration: the user's must not change it.
# shellcheck disable=SC2086  # a list of names
unset ${!GOSSAMER_@}

openmpi=$(with_conda openmpi=5)
mpich=$(with_conda mpich=5 gfortran_impl_linux-64=15)  # Debian's gfortran cannot read MPICH's modules
build=$root/build/mpi5

# provide NAME PROGRAM [ARGUMENT…]: the build and the tests call the programs of an MPI by Debian's names.
provide() {
  printf '#!/usr/bin/env bash\nexec %s "$@"\n' "${*:2}" >"$build/bin/$1"
  chmod +x "$build/bin/$1"
}
mkdir -p "$build/bin"
provide mpicc.openmpi "${openmpi@Q}/bin/mpicc"
provide mpifort.openmpi "${openmpi@Q}/bin/mpifort"
provide mpirun.openmpi "${openmpi@Q}/bin/mpirun"
provide mpicc.mpich "${mpich@Q}/bin/mpicc" "-Wl,-rpath,${mpich@Q}/lib"
provide mpicc.abi "${mpich@Q}/bin/mpicc_abi" "-Wl,-rpath,${mpich@Q}/lib"
provide mpifort.mpich "${mpich@Q}/bin/mpifort" "-Wl,-rpath,${mpich@Q}/lib"
provide mpirun.mpich "${mpich@Q}/bin/mpirun"
provide mpirun.abi "${mpich@Q}/bin/mpirun"
export PATH=$build/bin:$PATH OMPI_CC=cc OMPI_FC=gfortran MPICH_CC=cc MPICH_FC=$mpich/bin/x86_64-conda-linux-gnu-gfortran
export PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe

# With the options of the release build, ccache has the library's objects.
configure release -B "$build" -DGOSSAMER_BUILD_EXAMPLES=OFF -DGOSSAMER_CUDA=OFF >&2

code=0
for flavour in "${flavours[@]}"; do
  case $flavour in
    openmpi) name=$("$openmpi/bin/ompi_info" --version | head -n 1 | sed 's/ v/ /') ;;
    *) name="MPICH $("$mpich/bin/mpichversion" --version | awk '{print $NF}')" ;;
  esac
  [ "$flavour" != abi ] || name+=", standard ABI"
  mapfile -t targets < <(ninja -C "$build" -t targets all |
    sed -nE "s/^(\w+[.]($flavour|env)|gossamer_pmpi[.]\w+|gossamer-perf-\w+): phony$/\1/p")
  quietly "build-mpi5.log" "Building" cmake --build "$build" -j "$(nproc)" --target gossamer_command "${targets[@]}" >&2
  log=$logs/mpi5-$flavour.log outcome=passed
  ctest --test-dir "$build" --output-on-failure --no-tests=error -L "^$flavour\$" "${selection[@]}" >"$log" 2>&1 ||
    outcome="failed (${log#"$root"/})" code=1
  echo "| $name | $outcome |"
done
exit $code
