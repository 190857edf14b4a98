#!/usr/bin/env bash
# scripts/lint.sh [FILE… | --changed [COMMIT] | --part I N]
# Runs clang-tidy with the checks of .clang-tidy. Prints nothing unless clang-tidy finds something, and then exits with 1.
#   (nothing)   every source
#   FILE…       these sources and headers, and the other sources of their units
#   --changed   all that changed since COMMIT; by default in the day before the last commit, or in the last 10 commits
#   --part      every N-th unit, from unit I on, where I is below N
# A unit that has passed is checked again only when its text, a header or the rules have changed.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
(configure release)
/usr/bin/python3 -B "$root/scripts/lint.py" "$cache/verdicts" "$@"
