#!/usr/bin/env bash
# check.sh: a project in C and Fortran gets Gossamer by CMake's FetchContent, compiles it as a part of itself, shared and
# static, and runs programs.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/common.sh
source "$here/../../../scripts/common.sh"
build=$root/build/fetched

# ccache has the objects of the preset `release`. It finds them since the options are the same, and since make runs the
# compiler in Gossamer's own build folder, which is beside build/release.
# builds OPTION
builds() {
  cmake -G "Unix Makefiles" -S "$here" -B "$build" -DGOSSAMER_SOURCE_DIR="$root" -DCMAKE_BUILD_TYPE=Release \
    -DGOSSAMER_WERROR=ON -DGOSSAMER_ASSERTIONS=ON -DCMAKE_Fortran_FLAGS_RELEASE= "$1"
  cmake --build "$build" -j "$(nproc)" --target consumer solver
  "$build/consumer"
  "$build/code/solver"
  objdump -p "$build/consumer" "$build/code/solver" | awk '$1 == "NEEDED" {print $2}' >"$build/needed"
}

rm -rf "$build" "$build-gossamer"
builds -UBUILD_SHARED_LIBS
grep libgossamer "$build/needed"
builds -DBUILD_SHARED_LIBS=OFF
if grep libgossamer "$build/needed"; then exit 1; fi
