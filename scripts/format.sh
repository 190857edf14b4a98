#!/usr/bin/env bash
# scripts/format.sh [--check]
# Formats every C and C++ file by .clang-format. With --check changes nothing, but lists the files that are not
# formatted, and exits with 1 if there are any.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

files() {
  find base bindings/xla compress examples include lib net scripts tests tools topology transport \
    -name '*.[ch]' -o -name '*.[ch]pp'
}
format() { files | xargs -n 30 -P "$(nproc)" clang-format "$@"; }

cd "$root"
require_tool clang-format
case ${1:-} in
  '') format -i ;;
  --check)
    output=$(format --dry-run -Werror 2>&1) && exit 0
    # For each file the first line "file:line:column: error: code should be clang-formatted […]".
    wrong=$(awk -F: '/clang-format-violations/ && !seen[$1]++ { print "  " $1 ":" $2 }' <<<"$output" | sort)
    echo "Not formatted, from these lines on; scripts/format.sh does it:"
    echo "${wrong:-$output}"
    exit 1
    ;;
  --help|-h) usage ;;
  *) usage >&2; exit 2 ;;
esac
