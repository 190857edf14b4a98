#!/usr/bin/env bash
# configure_check.sh SOURCE_DIR: within another project Gossamer takes none of that project's modules, and installs
# nothing under GOSSAMER_INSTALL=OFF.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cmake -G Ninja -S "$here" -B "$work/build" -DGOSSAMER_SOURCE_DIR="$1" -DWITHOUT_FORTRAN=ON
grep -q "file(INSTALL.*libgossamer[.]so" "$work/build-gossamer/cmake_install.cmake"

cmake "$work/build" -DGOSSAMER_INSTALL=OFF -DGOSSAMER_BUILD_{TOOLS,BINDINGS}=ON
cmake --install "$work/build" --prefix "$work/installed"
[ ! -e "$work/installed" ]
