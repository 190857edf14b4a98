# Sourced by the checks of an installation, whose first argument is a build folder. Installs that build to a temporary
# folder, and moves the installation to `prefix`.
# shellcheck shell=bash
set -euo pipefail
build=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/moved

cmake --install "$build" --prefix "$work/installed" >"$work/install.log" || { cat "$work/install.log"; exit 1; }
mv "$work/installed" "$prefix"
PKG_CONFIG_PATH=$(dirname "$(find "$prefix" -name gossamer.pc)")
export PKG_CONFIG_PATH CMAKE_PREFIX_PATH=$prefix
libdir=$(pkg-config --variable=libdir gossamer)
# shellcheck disable=SC2034  # for the scripts that source this file
read -ra link <<<"$(pkg-config --libs gossamer) -Wl,-rpath,$libdir"

# on_ranks COUNT COMMAND…
on_ranks() { "$(dirname "${BASH_SOURCE[0]}")/../../support/launch.py" "$@"; }

# expect_own_symbols [PATTERN]: all symbols in the output of nm, which comes in, begin with goss or match the pattern.
expect_own_symbols() {
  awk 'NF == 3 && $2 != "A" {print $3}' >"$work/symbols"
  [ -s "$work/symbols" ]
  if grep -viE "^_*goss${1:+|$1}" "$work/symbols"; then
    echo "a program might have the symbols above as well"
    exit 1
  fi
}
