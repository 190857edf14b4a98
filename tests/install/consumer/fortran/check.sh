#!/usr/bin/env bash
# check.sh BUILD_DIR CASE: a Fortran project that uses an installation of that build. The cases are at the end.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/install/consumer/common.sh
source "$here/../common.sh"
export FC=gfortran

# builds FOLDER GENERATOR [OPTION…]: the project of that folder, in $out.
builds() {
  out=$(mktemp -d -p "$work")
  cmake -S "$here/$1" -B "$out" -G "$2" "${@:3}"
  cmake --build "$out"
}

# in_order GENERATOR STEPS [OPTION…]: the order in which a project finds things does not matter.
in_order() {
  builds . "$1" -DSTEPS="$2" "${@:3}"
  "$out/code/solver"
  "$out/code/checker"
  find "$out" -name "gossamer*90.o" -exec nm -g --defined-only {} + | expect_own_symbols
}

# library [OPTION…]: a library that holds a communicator, and a program that uses both the library and Gossamer.
library() {
  builds library Ninja "$@"
  on_ranks 2 "$out/solver"
}

# The library serves programs outside its project, which are built by hand or by CMake.
installed() {
  library -DLEARNER_OPTIONS=-fcoarray=single
  cmake --install "$out" --prefix "$work/learner"
  gfortran "-I$work/learner/include" "$here/library/solver.f90" "$work/learner/lib/liblearner.a" "${link[@]}" \
    -o "$work/by_hand"
  on_ranks 2 "$work/by_hand"
  builds user Ninja -DLEARNER="$work/learner"
  on_ranks 2 "$out/solver"
}

# A wrapper such as caf gives its flag to the whole project, and CMake does not see that flag.
wrapper() {
  printf '#!/bin/sh\nexec gfortran -fcoarray=lib "$@" -lcaf_single\n' >"$work/caf"
  chmod +x "$work/caf"
  FC=$work/caf library
}

case $2 in
  strict) in_order Ninja "fortran;mpi;gossamer" -DCMAKE_Fortran_FLAGS="-std=f2008 -pedantic-errors -Wall -Werror -fno-automatic" ;;
  found_first) in_order "Unix Makefiles" "gossamer;fortran;mpi" -DBUILD_SHARED_LIBS=ON -DCMAKE_Fortran_MODULE_DIRECTORY="$work/modules" ;;
  mpi_below) in_order Ninja "fortran;gossamer" ;;
  all_below) in_order Ninja "" -DWITHOUT_MPI=ON ;;
  fortran_below) in_order "Unix Makefiles" gossamer ;;  # only code/ has Fortran, so its targets compile the modules
  installed) installed ;;
  coarrays_in_library) library -DLEARNER_OPTIONS="-fcoarray=lib;-DWITHOUT_DESCRIPTORS" -DCOARRAYS=caf_single ;;
  coarrays_by_wrapper) wrapper ;;
  with_cpp) builds mixed Ninja && on_ranks 2 "$out/mixed" ;;
  *) echo "there is no case '$2'" && exit 2 ;;
esac
