#!/usr/bin/env bash
# check.sh BUILD_DIR: installs that build to a temporary prefix, moves the prefix, and builds and runs a program
# outside the tree against it: once through find_package, once through pkg-config and a plain C99 compiler.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/install/consumer/common.sh
source "$here/common.sh"

echo "== find_package"
cmake -S "$here" -B "$work/build" -G Ninja
cmake --build "$work/build"
"$work/build/consumer"
"$work/build/consumer_cpp"
on_ranks 3 "$work/build/consumer_cpp17"

echo "== every header and every licence is installed"
diff -r "$here/../../../include/gossamer" "$prefix/include/gossamer"
diff -r --exclude LICENSE "$here/../../../licenses" "$prefix/share/licenses/gossamer"
diff "$here/../../../LICENSE" "$prefix/share/licenses/gossamer"

echo "== pkg-config"
# shellcheck disable=SC2046  # the flags are words
cc -std=c99 -pedantic -Wall -Wextra -Werror $(pkg-config --cflags gossamer) "$here/consumer.c" "${link[@]}" \
  -o "$work/consumer"
"$work/consumer"

echo "== no symbol that a program might have as well"
# The preload replaces these functions of MPI on purpose. The compiler's DW.ref are pointers to types for exceptions.
find "$prefix" -type f \( -name "*.so*" -exec nm -D --defined-only {} + -o -name "*.a" -exec nm -g --defined-only {} + \) |
  expect_own_symbols '^p?mpi_allreduce|^p?mpi_init(_thread)?$|[.]goss$|^DW[.]ref[.]'

echo "== a manual page for every subcommand"
grep -o 'add_subcommand("[a-z]*"' "$here/../../../tools/main.cpp" | cut -d '"' -f 2 | while read -r subcommand; do
  ls "$prefix/share/man/man1/gossamer-$subcommand.1"
done

echo "== nothing of the build tree in what is installed"
if grep -rlI "$build" "$prefix"; then
  echo "the files above name $build"
  exit 1
fi
