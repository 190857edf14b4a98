#!/usr/bin/env bash
# scripts/versions/torch.sh [quick | VERSION…]
# Tests the Python module with versions of PyTorch from PyPI, which it installs into ~/.cache/gossamer. A version is a
# number or `newest`; the default is all that docs/install.md names. quick: fewer tests, with the newest. Debian's
# PyTorch is tested by scripts/test.sh. Prints a row of a Markdown table for each. Exit status 1 if one has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

versions=(2.0.1 newest)
tests=(tests.test_{torch,ddp,members,founding,flushes,training,weights,scripts,outer_scripts,outer_memory,gossip,changes})
case ${1:-} in
  quick)
    versions=(newest)
    tests=(tests.test_torch.{Parameters,States,OuterSteps,Backend,Reconfigure} # with one training only
      tests.test_ddp tests.test_scripts tests.test_weights.States
      tests.test_members.Groups.test_a_newcomer_has_the_model_the_moments_and_the_schedule)
    ;;
  "") ;;
  -*) sed -n '2,5s/^# //p' "$0"; exit 2 ;;
  *) versions=("$@") ;;
esac

# row PYTHON LOG SKIPS: runs the tests with this Python, and prints its row. SKIPS are the expected skips.
row() {
  local log=$logs/$2 version outcome=passed
  version=$("$1" -c 'import torch; print("PyTorch", torch.__version__.partition("+")[0])' 2>"$log") ||
    version="PyTorch of $1"
  (cd "$root/bindings/python" && "$1" -B -m unittest --verbose "${tests[@]}") >>"$log" 2>&1 ||
    outcome="failed: $(sed -nE 's/^(ERROR|FAIL): ([a-z_A-Z]*).*/\2/p' "$log" | sort -u | paste -sd ' ') (build/logs/$2)"
  report_skips "$log" "$3" || outcome="failed: tests were skipped (build/logs/$2)"
  echo "| $version | $outcome |"
  [ "$outcome" = passed ]
}

build release gossamer
export GOSSAMER_LIBRARY=$root/build/release/libgossamer.so
failed=0
for version in "${versions[@]}"; do
  requirement=torch==$version skips='.* has no _reconfigure.*'
  [ "$version" != newest ] || { skips= && requirement=$(newest torch); }
  environment=$(with_torch "$requirement")
  row "$environment/bin/python" "$requirement.log" "$skips" || failed=1
done
exit "$failed"
