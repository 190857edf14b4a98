#!/usr/bin/env bash
# check.sh: a project outside the tree gets Gossamer by CMake's FetchContent, compiles it as a part of itself, and runs a
# program. Nothing is optimised, for one instruction set only, since all of the library is compiled anew.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/common.sh
source "$here/../../../scripts/common.sh"
build=$root/build/fetched

cmake -G Ninja -S "$here" -B "$build" -DGOSSAMER_SOURCE_DIR="$root" -DGOSSAMER_CUDA=OFF -DCMAKE_BUILD_TYPE=Debug \
  -DCMAKE_CXX_FLAGS_DEBUG=-DHWY_COMPILE_ONLY_STATIC
cmake --build "$build" --target consumer solver checker
"$build/consumer"
"$build/code/solver"
