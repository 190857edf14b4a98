#!/usr/bin/env bash
# wheel_check.sh WHEEL PROCESSOR [TOOLCHAIN]: a wheel as users meet it, from Python, from the shell, from C and from
# Fortran. TOOLCHAIN is a folder with conda-forge's compiler and glibc 2.28, under whose loader programs then also run.
set -euo pipefail
wheel=$1 processor=$2 toolchain=${3:-}
root=$(cd "$(dirname "$0")/../.." && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
unset PYTHONPATH GOSSAMER_LIBRARY CC CXX
/usr/bin/python3 -m venv env

env/bin/python -m zipfile -e "$wheel" unpacked
diff -r "$root/licenses" unpacked/*.dist-info/licenses/licenses

# on_two_ranks COMMAND…
on_two_ranks() { "$root/tests/support/launch.py" 2 timeout 100 "$@"; }

# sum_over TRANSPORT: two ranks make a sum, and `auto` has chosen this transport.
sum_over() {
  on_two_ranks env/bin/python -c '
import array, sys, gossamer, gossamer._training.xla
assert gossamer._training.xla.custom_call() is not None
with gossamer.Comm("timeout=20") as comm:
    assert comm.allreduce(array.array("f", [comm.rank + 1.0]))[0] == 3
    assert f"transport {sys.argv[1]}:" in comm.describe(), comm.describe()
' "$1"
}

cat >sum.c <<'END'
#include <gossamer/gossamer.h>
int main(void) {
  goss_comm *comm;
  float value = 1.5f;
  if (goss_comm_create_env("timeout=60", &comm)) return 1;
  if (goss_comm_allreduce(comm, &value, &value, 1, GOSS_FLOAT32, GOSS_SUM, "identity")) return 1;
  goss_comm_destroy(comm);
  return value != 3;
}
END
check=(perf --ranks 2 --codec int8 --check -b 64 -e 64K -n 2 -w 1)

if [ "$processor" = "$(uname -m)" ]; then
  begin=$SECONDS
  PATH=$work/env/bin env/bin/pip install --no-index "$wheel"  # There is no compiler in this PATH.
  sum_over ucx
  echo "From pip install to a checked sum: $((SECONDS - begin)) s"
  # The loader gives up on an empty file, as on a machine without UCX.
  touch libucp.so.0
  LD_LIBRARY_PATH=$work sum_over tcp
  command=env/bin/gossamer prefix=$(env/bin/python -m gossamer.prefix) emulator=()
  "$command" "${check[@]}"

  printf 'program version\n  use gossamer\n  print *, goss_version()\nend program\n' >version.f90
  cat >CMakeLists.txt <<'END'
cmake_minimum_required(VERSION 3.25)
project(user C Fortran)
find_package(gossamer 0.1 REQUIRED)
add_executable(sum sum.c)
target_link_libraries(sum PRIVATE gossamer::gossamer)
add_executable(version version.f90)
target_link_libraries(version PRIVATE gossamer::fortran)
END
  cmake -B out -G Ninja -DCMAKE_PREFIX_PATH="$prefix" && cmake --build out
  on_two_ranks out/sum
  out/version
else
  env/bin/pip install --no-index --platform "manylinux_2_28_$processor" --only-binary :all: --target foreign "$wheel"
  command=foreign/bin/gossamer prefix=$work/foreign/gossamer emulator=("qemu-$processor" -cpu neoverse-n1)
fi
grep -q '[.]target sm_' "$prefix"/lib/libgossamer.so.* || { echo "The library has no kernels for GPUs"; exit 1; }

[ -n "$toolchain" ] || exit 0
system=$toolchain/$processor-conda-linux-gnu/sysroot/lib64
libgcc=$(dirname "$toolchain/lib/gcc/$processor-conda-linux-gnu"/*/libgcc_s.so.1)
old=("${emulator[@]}" "$system/ld-2.28.so" --inhibit-cache --library-path "$system:$libgcc")
# shellcheck disable=SC2046  # a list of options
"$toolchain/bin/$processor-conda-linux-gnu-gcc" sum.c -o sum -Wl,-rpath,"$prefix/lib" \
  $(PKG_CONFIG_PATH=$prefix/lib/pkgconfig pkg-config --cflags --libs gossamer)
on_two_ranks env GOSSAMER_SECRET_FILE=none "${old[@]}" ./sum  # This old system has no OpenSSL.
timeout 100 "${old[@]}" "$command" "${check[@]}"
