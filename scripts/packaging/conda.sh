#!/usr/bin/env bash
# scripts/packaging/conda.sh [mpich | openmpi]
# Builds the conda package for that MPI (default: mpich) in build/conda, installs the package into a new environment,
# and tries the command, the library and the libraries for unmodified programs there. Takes micromamba, and compiles for
# minutes with conda-forge's compiler.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

mpi=${1:-mpich}
case $mpi in mpich | openmpi) ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
folder=$root/build/conda
tools=$(with_conda rattler-build)

[ ! -t 1 ] || echo "Building (log: build/logs/conda-build.log) …"
rm -f "$folder"/*/gossamer-*.conda
# Without a build id the paths are the same in each build, as ccache needs them.
quietly conda-build.log "Building" env PATH="$tools/bin:$PATH" rattler-build build --recipe "$root/packaging/conda" \
  --variant "mpi=$mpi" --channel conda-forge --output-dir "$folder" --no-build-id --env-isolation none

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/environment
quietly conda-install.log "Installing" from_conda_forge "$prefix" --channel "$folder" gossamer
export PATH=$prefix/bin:$PATH OMPI_CC=cc MPICH_CC=cc

# says WORDS COMMAND…: the command succeeds, and prints the words.
says() {
  quietly conda-try.log "Trying the package" timeout 60 "${@:2}"
  grep -q -- "$1" "$logs/conda-try.log" || { cat "$logs/conda-try.log"; echo "'${*:2}' does not say: $1"; exit 1; }
}
says 'transport ucx: UCX' gossamer perf --ranks 2 --check --codec int8 -b 64 -e 64K -n 2 -w 1
mpicc "$root/examples/all_reduce.c" -lgossamer -lm "-Wl,-rpath,$prefix/lib" -o "$work/linked"
says '' mpirun -n 2 "$work/linked"
# preloaded FLAVOUR WRAPPER
preloaded() {
  "$2" "$root/tests/bindings/sums.c" "-Wl,-rpath,$prefix/lib" -o "$work/unmodified"
  says '^unmodified .* Gossamer' mpirun -n 2 env "LD_PRELOAD=$(gossamer preload "$1")" GOSSAMER_PMPI_MIN=1000000 \
    GOSSAMER_PMPI_REPORT=1 "$work/unmodified"
}
preloaded "$mpi" mpicc
[ ! -e "$prefix/bin/mpicc_abi" ] || preloaded abi mpicc_abi
echo "$(echo "$folder"/*/gossamer-*.conda) works in a new environment"
