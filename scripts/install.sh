#!/usr/bin/env bash
# scripts/install.sh PREFIX
# Builds the library, the gossamer command and the adapters to MPI programs and Fortran, and installs them into the
# folder PREFIX. With root or sudo on Debian, apt installs the packages that this takes. Elsewhere micromamba, mamba or
# conda takes what is missing from conda-forge. The machine's own MPI and UCX stay in use.
# shellcheck source=scripts/dependencies.sh
source "$(dirname "${BASH_SOURCE[0]}")/dependencies.sh"

case ${1:-} in
  --help|-h) usage; exit ;;
  ''|-*) usage >&2; exit 2 ;;
esac
[ $# -eq 1 ] || { usage >&2; exit 2; }
prefix=$(realpath -m -- "$1")

# Only who belongs to an administrators' group is asked for a password.
may_use_apt() {
  command -v apt-get >/dev/null && { [ "$(id -u)" = 0 ] || [[ " $(id -nG) " =~ \ (sudo|admin|wheel)\  ]] ||
    sudo -n -l apt-get >/dev/null 2>&1; }
}
if may_use_apt; then "$root/scripts/install_deps.sh" --library || echo "Going on without apt."; fi
options=()
provide_dependencies "$prefix/dependencies" "$root/build/install-tools"
use_ccache  # which a fresh machine has only now
cd "$root"
jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-$(env -u OMP_NUM_THREADS nproc)}  # more jobs than cores only cost time
echo "Building (log: build/logs/install.log) …"
quietly configure-install.log "Configuring" cmake --fresh -S . -B build/install -G Ninja -DCMAKE_BUILD_TYPE=Release \
  -DBUILD_TESTING=OFF -DGOSSAMER_BUILD_EXAMPLES=OFF -DCMAKE_INSTALL_LIBDIR=lib "${options[@]}"
quietly install.log "Building" cmake --build build/install -j "$jobs"
quietly install.log "Installing" cmake --install build/install --prefix "$prefix"
sed -n 's/^-- \(Programs with MPI\|UCX is left out\)/\1/p' "$logs/configure-install.log"
printf 'Gossamer is in %s. To use it in this shell:\n  export PATH=%q:$PATH PKG_CONFIG_PATH=%q\n' \
  "$prefix" "$prefix/bin" "$prefix/lib/pkgconfig"
