#!/usr/bin/env bash
# scripts/versions/compilers.sh [quick | COMPILER[/no-pch]…]
# Builds the library and the command with other compilers, and compares payloads and saved states with the golden ones.
# It takes the preset of scripts/test.sh. Nothing may trap, and the public headers must compile without a warning.
# A compiler is gcc-11, gcc-newest, clang or icpx. /no-pch builds without precompiled headers, and without optimising.
# The default is each compiler in both ways, and quick is gcc-11. Every build gets -ffast-math, which must have no
# effect. Prints a row of a Markdown table for each. Exit status 1 if one has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in
  quick) set -- gcc-11 ;;
  '') set -- {gcc-11,gcc-newest,clang,icpx}{,/no-pch} ;;
  -*) usage; exit 2 ;;
esac

# choose COMPILER: sets CC, CXX, CFLAGS and LDFLAGS. The compilers of conda-forge take Debian's libraries.
choose() {
  local package folder libraries=/usr/lib/x86_64-linux-gnu
  CFLAGS=-ffast-math LDFLAGS=
  case $1 in
    gcc-11) "$root/scripts/install_deps.sh" g++-11 && CC=gcc-11 CXX=g++-11 ;;
    clang) "$root/scripts/install_deps.sh" clang-22 && CC=clang-22 CXX=clang++-22 ;;
    gcc-newest)
      package=$(newest_of_conda gxx_linux-64)
      folder=$(with_conda "$package")
      CC=$folder/bin/x86_64-conda-linux-gnu-gcc CXX=$folder/bin/x86_64-conda-linux-gnu-g++
      CFLAGS+=" --sysroot=/ -idirafter /usr/include/x86_64-linux-gnu -B$libraries"
      LDFLAGS="-Wl,-rpath,$folder/lib -Wl,-rpath-link,$libraries"
      ;;
    icpx)
      folder=$(with_conda dpcpp_linux-64)
      CC=$folder/bin/icx CXX=$folder/bin/icpx CFLAGS+=" --gcc-toolchain=/usr --sysroot=/" LDFLAGS=-Wl,-rpath,$folder/lib
      ;;
    *) usage >&2; exit 2 ;;
  esac
  export CC CXX CFLAGS CXXFLAGS=$CFLAGS LDFLAGS
}

# Users compile the headers with their own flags, so a warning there can stop their builds.
# shellcheck disable=SC2086  # a list of flags
check_headers() {
  local mpi flags
  mpi=$(pkg-config --variable=includedir ompi-c)
  flags=(-fsyntax-only -Wall -Wextra -Wpedantic -Wshadow -Werror -I"$root/include" -isystem "$mpi" -include gossamer/gossamer_mpi.h)
  "$CC" $CFLAGS -std=c99 "${flags[@]}" -x c - <<<'#include <gossamer/gossamer.h>' &&
    "$CXX" $CFLAGS -std=c++20 "${flags[@]}" -x c++ - <<<'#include <gossamer/gossamer.hpp>'
}

# check FOLDER OPTION…
check() {
  check_headers &&
    cmake -S "$root" --preset release -B "$1" "${@:2}" -DGOSSAMER_ASSERTIONS=OFF -DCMAKE_DISABLE_FIND_PACKAGE_MPI=ON \
      -DGOSSAMER_BUILD_EXAMPLES=OFF -DGOSSAMER_XLA=OFF &&
    cmake --build "$1" -j "$(nproc)" --target gossamer gossamer_command golden_tests -- -k 0 &&
    "$1/tests/golden_tests" && "$1/tools/gossamer" perf --ranks 3 --codec int8 --check -b 64 -e 256K -n 2 -w 1
}

"$root/scripts/install_deps.sh"
failed=0
for way in "$@"; do
  choose "${way%/no-pch}"
  name=${way/\//-} outcome=passed options=()
  [ "$way" = "${way%/no-pch}" ] || options=(-DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON -DCMAKE_BUILD_TYPE=Plain -DCMAKE_CXX_FLAGS_PLAIN=-O0)
  check "$root/build/$name" "${options[@]}" >"$logs/$name.log" 2>&1 || { outcome="failed (build/logs/$name.log)" failed=1; }
  echo "| $way: $("$CXX" --version | sed -n 1p) | $outcome |"
done
exit "$failed"
