#!/usr/bin/env bash
# configure_check.sh SOURCE_DIR: what packagers meet. CMake's variables choose the MPI, whose flavour is recognised, or
# none. Without doctest, and with BUILD_TESTING=OFF, there are no tests.
set -euo pipefail
source=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# expect WORDS OPTION…: configures with the options, and looks for the words in what CMake says.
expect() {
  rm -rf "$work/build"
  if ! cmake -G Ninja -S "$source" -B "$work/build" -DGOSSAMER_CUDA=OFF -DGOSSAMER_BUILD_EXAMPLES=OFF "${@:2}" \
       >"$work/log" 2>&1 || ! grep -q "$1" "$work/log"; then
    cat "$work/log"
    echo "With ${*:2} CMake does not say: $1"
    exit 1
  fi
}
tests() { ctest --test-dir "$work/build" -N | sed -n 's/^Total Tests: //p'; }

for mpi in openmpi mpich; do
  expect "Programs with MPI are built for: $mpi\$" -DBUILD_TESTING=OFF -DMPI_C_COMPILER="mpicc.$mpi"
  ninja -C "$work/build" "bindings/CMakeFiles/gossamer_pmpi.$mpi.dir/mpi/interposer.c.o"
  [ "$(tests)" = 0 ]
done
expect "Programs with MPI are left out" -DBUILD_TESTING=OFF -DCMAKE_DISABLE_FIND_PACKAGE_MPI=ON

# A build without UCX needs nothing of UCX, and compiles all other sources as the usual build does.
commands() { grep '"command"' "$work/build/compile_commands.json" | grep -v /gossamer_ucx.dir/; }
expect "Build files have been written" -DBUILD_TESTING=OFF -DGOSSAMER_UCX=ON
commands >"$work/with_ucx"
mkdir "$work/packages"
for package in $(pkg-config --variable pc_path pkg-config | tr : ' '); do
  [ ! -d "$package" ] || find "$package" -name '*.pc' ! -name 'ucx*' -exec ln -sf -t "$work/packages" {} +
done
PKG_CONFIG_LIBDIR=$work/packages expect "UCX is left out" -DBUILD_TESTING=OFF
commands | diff "$work/with_ucx" -
grep -q 'gossamer_ucx.dir/transport/ucx/absent.cpp.o' "$work/build/build.ninja"

# An administrator's RPATH stays, in the preload too. A package that is too old is named.
expect "Build files have been written" -DBUILD_TESTING=OFF -DCMAKE_INSTALL_RPATH=/opt/site/lib
for folder in . tools bindings; do grep -q 'NEW_RPATH.*ORIGIN.*:/opt/site/lib' "$work/build/$folder/cmake_install.cmake"; done
mkdir "$work/old"
sed 's/^Version:.*/Version: 1.11.13/' "$(pkg-config --path hwloc)" >"$work/old/hwloc.pc"
rm -rf "$work/build"
PKG_CONFIG_PATH=$work/old cmake -G Ninja -S "$source" -B "$work/build" >"$work/log" 2>&1 && exit 1
grep -q "hwloc 1.11.13 is too old" "$work/log"

expect "The tests are left out" -DDOCTEST_INCLUDE_DIR=OFF
[ "$(tests)" = 0 ]
if command -v nvcc >/dev/null; then
  CUDAARCHS=86 expect "Build files have been written" -DBUILD_TESTING=OFF -DGOSSAMER_CUDA=ON -DGOSSAMER_BUILD_EXAMPLES=ON
  grep -q "compute_86" "$work/build/build.ninja"
fi
