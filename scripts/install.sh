#!/usr/bin/env bash
# scripts/install.sh PREFIX
# Builds the library, the gossamer command and the adapters to MPI programs and Fortran, and installs them into the
# folder PREFIX, with the packages that this takes on Debian.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

case ${1:-} in
  --help|-h) usage; exit ;;
  ''|-*) usage >&2; exit 2 ;;
esac
[ $# -eq 1 ] || { usage >&2; exit 2; }
prefix=$(realpath -m -- "$1")

"$root/scripts/install_deps.sh" --library
use_ccache  # which a fresh machine has only now
cd "$root"
# With the options of the tests' build, ccache has the objects for that build, too. Those options make warnings errors,
# which is safe only with the compiler whose warnings are known.
werror=OFF
[ "$(c++ -dumpfullversion -dumpversion) $(uname -m) ${CXX:-}${CXXFLAGS:-}${CC:-}${CFLAGS:-}" != "12.2.0 x86_64 " ] || werror=ON
jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(env -u OMP_NUM_THREADS nproc)}  # more jobs than cores only cost time
echo "Building (log: build/logs/install.log) …"
quietly configure-install.log "Configuring" cmake -S . -B build/install -G Ninja -DCMAKE_BUILD_TYPE=Release \
  -DBUILD_TESTING=OFF -DGOSSAMER_BUILD_EXAMPLES=OFF -DGOSSAMER_WERROR=$werror
quietly install.log "Building" cmake --build build/install -j "$jobs"
quietly install.log "Installing" cmake --install build/install --prefix "$prefix"
package=$(find "$prefix" -name gossamer.pc -print -quit)
printf 'Gossamer is in %s. To use it in this shell:\n  export PATH=%q:$PATH PKG_CONFIG_PATH=%q\n' \
  "$prefix" "$prefix/bin" "$(dirname "$package")"
