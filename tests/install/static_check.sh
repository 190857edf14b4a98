#!/usr/bin/env bash
# static_check.sh: an installation under BUILD_SHARED_LIBS=OFF serves C, C++ and Fortran, and still has the command, the
# preloaded library and a library for Python. ccache has the objects, from the preset `release`.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=scripts/common.sh
source "$here/../../scripts/common.sh"
cd "$root" || exit
cmake --preset release -B build/static -DBUILD_SHARED_LIBS=OFF -DGOSSAMER_BUILD_EXAMPLES=OFF
cmake --build build/static -j "$(nproc)"
"$here/consumer/check.sh" "$root/build/static"
"$here/consumer/fortran/check.sh" "$root/build/static" installed

# shellcheck source=tests/install/consumer/common.sh
source "$here/consumer/common.sh" "$root/build/static"

echo "== a program has the library in itself, and may call it before main"
c++ -std=c++17 "$here/early.cpp" "-I$prefix/include" "${link[@]}" -o "$work/early"
if ldd "$work/early" | grep libgossamer; then exit 1; fi
on_ranks 2 "$work/early"

echo "== the command, the preloaded library and Python"
mpicc.openmpi "$root/tests/bindings/sums.c" -o "$work/sums"
timeout 100 mpirun.openmpi -n 2 -x LD_PRELOAD="$("$prefix/bin/gossamer" preload openmpi)" -x GOSSAMER_PMPI_MIN=1000 \
  -x GOSSAMER_PMPI_REPORT=1 "$work/sums" 2>"$work/report"
grep '^sums .* Gossamer ' "$work/report"
env -u GOSSAMER_LIBRARY LD_LIBRARY_PATH="$libdir" PYTHONPATH="$root/bindings/python" python3 -B -c 'import gossamer'
