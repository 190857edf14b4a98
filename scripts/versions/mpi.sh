#!/usr/bin/env bash
# scripts/versions/mpi.sh [quick] [FLAVOUR [ctest arguments…]]
# Builds the programs with MPI for other MPIs than Debian's, and runs their tests. Prints one row of a table for each
# FLAVOUR: conda-forge's openmpi and mpich, which take micromamba; abi, which is that MPICH with the standard ABI; and
# intel, which is PyPI's Intel MPI. Without ctest arguments, programs of that MPI and of Debian's also exchange their
# preloads. quick: without the long tests. Exit code 1 if any fails.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

selection=()
[ "${1:-}" != quick ] || { selection=(-LE long) && shift; }
case ${1:-} in
  '') flavours=(openmpi mpich abi intel) ;;
  openmpi | mpich | abi | intel) flavours=("$1") && selection+=("${@:2}") ;;
  *) sed -n '2,6s/^# //p' "$0" >&2; exit 2 ;;
esac
# Every test sets its own configuration: the user's must not change it.
# shellcheck disable=SC2086  # a list of names
unset ${!GOSSAMER_@}

# provide NAME PROGRAM [ARGUMENT…]: the build and the tests call the programs of an MPI by Debian's names.
provide() {
  mkdir -p "$build/bin"
  printf '#!/usr/bin/env bash\nexec %s "$@"\n' "${*:2}" >"$build/bin/$1"
  chmod +x "$build/bin/$1"
}

# prepare_conda and prepare_intel set the folder `build`, the MPI's `name` and `library`, the `variables` that its
# programs need, and ctest's arguments for the tests that are `left_out`.
prepare_conda() {
  local openmpi mpich
  openmpi=$(newest_of_conda openmpi=5)
  openmpi=$(with_conda "$openmpi")
  mpich=$(newest_of_conda mpich=5)
  mpich=$(with_conda "$mpich" gfortran_impl_linux-64=15)  # Debian's gfortran cannot read MPICH's modules
  build=$root/build/mpi5 left_out=()
  provide mpicc.openmpi "${openmpi@Q}/bin/mpicc"
  provide mpifort.openmpi "${openmpi@Q}/bin/mpifort"
  provide mpirun.openmpi "${openmpi@Q}/bin/mpirun"
  provide mpicc.mpich "${mpich@Q}/bin/mpicc" "-Wl,-rpath,${mpich@Q}/lib"
  provide mpicc.abi "${mpich@Q}/bin/mpicc_abi" "-Wl,-rpath,${mpich@Q}/lib"
  # The linker of conda-forge does not find the libraries of Debian that libgossamer.so needs. The loader does.
  provide mpifort.mpich "${mpich@Q}/bin/mpifort" "-Wl,-rpath,${mpich@Q}/lib" -Wl,--allow-shlib-undefined
  provide mpirun.mpich "${mpich@Q}/bin/mpirun"
  provide mpirun.abi "${mpich@Q}/bin/mpirun"
  variables=("PATH=$build/bin:$PATH" OMPI_CC=cc OMPI_FC=gfortran MPICH_CC=cc
    "MPICH_FC=$mpich/bin/x86_64-conda-linux-gnu-gfortran" PRTE_MCA_rmaps_default_mapping_policy=:oversubscribe)
  case $flavour in
    openmpi) name=$("$openmpi/bin/ompi_info" --version | head -n 1 | sed 's/ v/ /') library=$openmpi/lib/libmpi.so ;;
    *) name="MPICH $("$mpich/bin/mpichversion" --version | awk '{print $NF}')" library=$mpich/lib/libmpi.so ;;
  esac
  [ "$flavour" != abi ] || name+=", standard ABI"
}

prepare_intel() {
  local intel modules
  intel=$(newest impi-devel)  # Not every version of the runtime has a package with headers.
  intel=$(with_packages "${intel/-devel/-rt}" "$intel" --no-deps)  # Shared memory needs no libfabric.
  modules=("$intel/include/mpi/gfortran/$(gfortran -dumpversion)".*)  # PyPI's mpif90 looks in another folder
  build=$root/build/intel_mpi library=$intel/lib/libmpi.so.12
  left_out=(-E '^survivors.mpich.warned$')  # Intel's launcher hides its options from the ranks, so no rank can warn.
  provide mpicc.mpich "${intel@Q}/bin/mpicc"
  provide mpifort.mpich "${intel@Q}/bin/mpif90" "-I${modules[0]@Q}"
  provide mpirun.mpich "${intel@Q}/bin/mpiexec"
  variables=("PATH=$build/bin:$PATH" "LD_LIBRARY_PATH=$intel/lib" "I_MPI_ROOT=$intel" I_MPI_FABRICS=shm)
  name="Intel MPI $(sed -n 's/^#define I_MPI_VERSION "\(.*\)"/\1/p' "$intel/include/mpi.h")"
}

build_tests() (
  export "${variables[@]}"
  # With the options of the release build, ccache has the library's objects.
  configure release -B "$build" -DGOSSAMER_BUILD_EXAMPLES=OFF -DGOSSAMER_CUDA=OFF
  mapfile -t targets < <(ninja -C "$build" -t targets all |
    sed -nE "s/^(\w+[.]($interface|env)|gossamer_pmpi[.]\w+|gossamer-perf-\w+): phony$/\1/p")
  quietly "build-${build##*/}.log" "Building" \
    cmake --build "$build" -j "$(nproc)" --target gossamer_command "${targets[@]}"
)

# exchange_preloads: programs of this MPI run under the preload for Debian's MPI, and the other way round.
exchange_preloads() (
  check=$root/tests/bindings/interposer_check.sh
  configure release &&
    cmake --build --preset release -j "$(nproc)" --target gossamer_command "gossamer_pmpi.$interface" &&
    echo "Programs of $name, with the preload for Debian's MPI" &&
    env "${variables[@]}" "$check" "$interface" "$root/build/release/tools/gossamer" &&
    echo "Programs of Debian's MPI, with the preload for $name" &&
    "$check" "$interface" "$build/tools/gossamer"
)

# Debian's mpi4py is for Debian's Open MPI, and under another launcher it takes itself for the only rank. PyPI's mpi4py
# loads the MPI that a variable names.
mpi4py=$(with_packages mpi4py==4.1.1 numpy)
code=0
for flavour in "${flavours[@]}"; do
  interface=${flavour/intel/mpich}
  if [ "$flavour" = intel ]; then prepare_intel; else prepare_conda; fi
  variables+=("MPI4PY_PYTHON=$mpi4py/bin/python" "MPI4PY_LIBMPI=$library")
  build_tests >&2
  log=$logs/mpi-$flavour.log passed=yes
  env "${variables[@]}" ctest --test-dir "$build" --output-on-failure --no-tests=error -L "^$interface\$" \
    "${left_out[@]}" "${selection[@]}" >"$log" 2>&1 || passed=
  if [ $# -le 1 ] && [ "$flavour" != abi ]; then  # Debian's MPIs lack the standard ABI.
    exchange_preloads >>"$log" 2>&1 || passed=
  fi
  report_skips "$log" || passed=
  if [ -n "$passed" ]; then echo "| $name | passed |"; else echo "| $name | failed (${log#"$root"/}) |" && code=1; fi
done
exit $code
