#!/usr/bin/env bash
# check.sh BUILD_DIR: installs that build to a temporary prefix, moves the prefix, and builds and runs a program
# outside the tree against it: once through find_package, once through pkg-config and a plain C99 compiler.
set -euo pipefail
build=$1
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cmake --install "$build" --prefix "$work/installed" >"$work/install.log" || { cat "$work/install.log"; exit 1; }
mv "$work/installed" "$work/moved"
prefix=$work/moved

echo "== find_package"
cmake -S "$here" -B "$work/build" -DCMAKE_PREFIX_PATH="$prefix" -DCMAKE_BUILD_TYPE=Release
cmake --build "$work/build"
"$work/build/consumer"
"$work/build/consumer_cpp"
"$here/../run_env.sh" 3 29708 "$work/build/consumer_cpp17"
env RANK=0 WORLD_SIZE=1 MASTER_ADDR=127.0.0.1 MASTER_PORT=29796 "$work/build/consumer_fortran"

echo "== Fortran projects"
"$here/fortran/check.sh" "$prefix"

echo "== every header is installed"
diff -r "$here/../../../include/gossamer" "$prefix/include/gossamer"

echo "== pkg-config"
pc=$(find "$prefix" -name gossamer.pc)
export PKG_CONFIG_PATH=${pc%/*}
libdir=$(pkg-config --variable=libdir gossamer)
# shellcheck disable=SC2046  # the flags are words
cc -std=c99 -pedantic -Wall -Wextra -Werror "$here/consumer.c" -o "$work/consumer" \
  $(pkg-config --cflags --libs gossamer) "-Wl,-rpath,$libdir"
"$work/consumer"

echo "== no symbol that a program might have as well"
{
  find "$prefix" -name "*.so*" -type f -exec nm -D --defined-only {} +
  find "$work/build" -name "gossamer*90.o" -exec nm -g --defined-only {} +  # the Fortran modules
} | awk 'NF == 3 && $2 != "A" {print $3}' >"$work/symbols"
[ -s "$work/symbols" ]
# The preload replaces these functions of MPI on purpose.
if grep -viE "^_*goss|^p?mpi_allreduce|^p?mpi_init(_thread)?$" "$work/symbols"; then
  echo "the symbols above do not begin with goss"
  exit 1
fi

echo "== a manual page for every subcommand"
grep -o 'add_subcommand("[a-z]*"' "$here/../../../tools/main.cpp" | cut -d '"' -f 2 | while read -r subcommand; do
  ls "$prefix/share/man/man1/gossamer-$subcommand.1"
done

echo "== nothing of the build tree in what is installed"
if grep -rlI "$build" "$prefix"; then
  echo "the files above name $build"
  exit 1
fi
