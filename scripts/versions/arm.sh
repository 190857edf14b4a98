#!/usr/bin/env bash
# scripts/versions/arm.sh [quick | PART…]
# Builds for aarch64 with Debian's cross compiler, and runs the tests under QEMU. That takes Linux 6.7 or later. Parts:
#   kernels  the tests of the codecs, under NEON and under SVE with 256 and 512 bits (this is quick)
#   mixed    jobs with ranks on x86-64 and on aarch64, which must agree
#   files    the test of files with gradients, under NumPy for aarch64
#   1 to 6   a sixth of the quick tests, but for those in Python, and those that compile or count instructions
# The default is all parts. Prints a row of a Markdown table for each. Exit status 1 if one has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in
  quick) set -- kernels ;;
  '') set -- kernels mixed files {1..6} ;;
  -*) usage; exit 2 ;;
esac

"$root/scripts/install_deps.sh" g++-aarch64-linux-gnu qemu-user
sysroot=$(with_debian arm64 libc6-dev libstdc++-12-dev lib{hwy,hwloc,pugixml,ssl,ucx,lapack,boost-graph,eigen3,cli11}-dev \
  libzip-dev doctest-dev nlohmann-json3-dev libssl3 python3)
libraries=$sysroot/usr/lib/aarch64-linux-gnu
# The packages' scripts would make these links.
ln -sf "$libraries"/lapack/liblapack.so* "$libraries"/blas/libblas.so* "$libraries"
out=$root/build/aarch64
quietly configure-aarch64.log "Configuring" cmake -S "$root" -B "$out" -G Ninja --toolchain "$root/cmake/aarch64.cmake" \
  -DCMAKE_SYSROOT="$sysroot" -DCMAKE_DISABLE_FIND_PACKAGE_MPI=ON -DGOSSAMER_BUILD_EXAMPLES=OFF -DGOSSAMER_XLA=OFF
quietly build-aarch64.log "Building" cmake --build "$out" -j "$(nproc)" --target quick -- -k 0

# emulated PROCESSOR COMMAND…: within a namespace of its own, the kernel hands programs for aarch64 to QEMU.
emulated() {
  local elf='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\xb7\x00'
  local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xfe\xff\xff\xff'
  QEMU_CPU=$1 QEMU_LD_PREFIX=$sysroot unshare --user --map-root-user --mount bash -c \
    'mount -t binfmt_misc none /proc/sys/fs/binfmt_misc && printf %s "$0" >/proc/sys/fs/binfmt_misc/register && "$@"' \
    ":aarch64:M::$elf:$mask:$(command -v qemu-aarch64):" "${@:2}"
}

run_tests() { emulated "$1" ctest --test-dir "$out" -j $((2 * $(nproc))) --output-on-failure --no-tests=error "${@:2}"; }

# These tests need what the emulation lacks: seccomp, a second user, TCP's counters, a compiler, a real speed, or named
# network namespaces.
not_emulated='(no_memfd|token|users|tree)_process_test|seeds_test|job_identity_test|loading|tools[.]advise'
not_emulated+='|netlab|without_ucx'

# The tests of the codecs take each instruction set that the processor has.
check() {
  local left_out='slow|mpi|large|long|convergence|rdma|python|docs|install' codecs bits numpy
  case $1 in
    kernels)
      codecs=$(find "$root/tests/compress" "$root/tests/compat" -name '*_test.cpp' -printf '%f\n' | sed 's/.cpp$//' | paste -sd '|')
      for bits in 256 512; do
        emulated "max,pauth=off,sve-default-vector-length=$((bits / 8))" "$out/tools/gossamer" info | grep SVE &&
          run_tests "max,pauth=off,sve-default-vector-length=$((bits / 8))" -LE "$left_out|device" -R "^($codecs)\$" || return
      done
      ;;
    mixed)
      build release gossamer
      emulated max,pauth=off,sve-default-vector-length=32 /usr/bin/python3 -B "$root/tests/compat/mixed_processors.py" \
        "$root/build/release/libgossamer.so" "$sysroot/usr/bin/python3" "$out/libgossamer.so"
      ;;
    files)  # Each processor has its own format of longdouble, and NumPy's files do not name the format.
      numpy=$(with_debian arm64 python3-numpy) &&
        emulated neoverse-n1 "$numpy/usr/bin/python3" -B "$root/tests/tools/gradient_files_check.py" "$out/tools/gossamer"
      ;;
    [1-6]) run_tests neoverse-n1 -LE "$left_out" -E "^($not_emulated|tools[.]codecs[.]files)\$" -I "$1,,6" ;;
    *) usage >&2; exit 2 ;;
  esac
}

# shellcheck disable=SC2086  # a list of names
unset ${!GOSSAMER_@}
failed=0
for part in "$@"; do
  log=$logs/aarch64-$part.log outcome=passed
  { check "$part" >"$log" 2>&1 && report_skips "$log"; } || { outcome="failed (${log#"$root"/})" failed=1; }
  echo "| aarch64, $part | $outcome |"
done
exit "$failed"
