#!/usr/bin/env bash
# configure_check.sh SOURCE_DIR: within another project Gossamer takes none of that project's modules. Without a
# build type it installs a package that names the library, and under GOSSAMER_INSTALL=OFF it installs nothing.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

env -u CMAKE_BUILD_TYPE cmake -G Ninja -S "$here" -B "$work/build" -DGOSSAMER_SOURCE_DIR="$1" -DWITHOUT_FORTRAN=ON \
  -DCMAKE_SKIP_RPATH=ON
grep -q "file(INSTALL.*libgossamer[.]so" "$work/build-gossamer/cmake_install.cmake"

# Empty files stand in for the libraries, which take minutes to build.
grep -o "$work/build-gossamer/libgossamer[.]so[.0-9]*" "$work/build-gossamer/cmake_install.cmake" | xargs touch
cmake --install "$work/build" --prefix "$work/prefix"
grep -rq "IMPORTED_LOCATION.*libgossamer[.]so" "$work/prefix"

cmake "$work/build" -DGOSSAMER_INSTALL=OFF -DGOSSAMER_BUILD_{TOOLS,BINDINGS}=ON
cmake --install "$work/build" --prefix "$work/installed"
[ ! -e "$work/installed" ]
