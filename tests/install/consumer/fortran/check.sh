#!/usr/bin/env bash
# check.sh PREFIX: gossamer::fortran of that installation, in each order in which a project may find things.
set -euo pipefail
prefix=$1
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# builds GENERATOR STEPS [OPTION…]
builds() {
  local build
  build=$(mktemp -d -p "$work")
  echo "$*"
  {
    cmake -S "$here" -B "$build" -G "$1" -DCMAKE_PREFIX_PATH="$prefix" -DSTEPS="$2" "${@:3}" &&
      cmake --build "$build" && "$build/code/solver" && "$build/code/checker"
  } >"$work/log" 2>&1 || { tail -n 40 "$work/log"; exit 1; }
}
builds Ninja "fortran;mpi;gossamer" -DCMAKE_Fortran_FLAGS="-std=f2008 -pedantic-errors -Wall -Werror -fno-automatic"
builds "Unix Makefiles" "gossamer;fortran;mpi" -DBUILD_SHARED_LIBS=ON -DCMAKE_Fortran_MODULE_DIRECTORY="$work/modules"
builds Ninja "fortran;gossamer"
builds Ninja "" -DWITHOUT_MPI=ON
builds "Unix Makefiles" gossamer  # only code/ has Fortran, so its targets compile the modules themselves
