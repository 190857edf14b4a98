#!/usr/bin/env bash
# scripts/test.sh [quick|core|rest|long|rdma|unit|full|release|debug|asan|tsan] [ctest arguments…]
# Installs missing packages, builds, and runs tests:
#   release     all tests of the optimised build (the default)
#   quick       the same without those that are slow, run under MPI, need PyTorch or much memory, or train
#   core        those that every .ci/run adds to quick: PyTorch's classes, released checkpoints, pairs of features,
#               members under simulated faults, a Fortran solver that feeds PyTorch
#   rest        those that quick and core leave out, but for the long ones and those over RDMA
#   long        those that take a minute and more, or train
#   rdma        those over emulated RDMA
#   unit        builds gossamer_tests alone, and runs its tests: scripts/test.sh unit -R topk
#   full        the same with every codec under every topology and size
#   debug       all tests of the unoptimised build
#   asan, tsan  the library's tests, with threads and with processes, under the address and undefined-behaviour, or the
#               thread sanitizer; scripts/test.sh asan 2/6 runs only the second sixth of them
# Prints a summary, and for failed tests their output and how to run them again. A skipped test counts as a failure,
# but for the few quick tests that need root.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

what=${1:-release}
[ $# -eq 0 ] || shift
preset=$what
selection=()
target=
case $what in
  quick) preset=release target=quick needs=--quick selection=(-LE 'slow|mpi|large|long|convergence|rdma') ;;
  core) preset=release target=quick selection=(-L core -L slow) ;;
  rest) preset=release selection=(-L 'slow|mpi|large' -LE 'core|long|convergence') ;;
  long) preset=release selection=(-L 'long|convergence') ;;
  rdma) preset=release selection=(-L rdma) ;;
  unit) preset=release target=gossamer_tests selection=(-L unit) ;;
  full) preset=release ;;
  asan|tsan)
    if [[ ${1:-} =~ ^[0-9]+/[0-9]+$ ]]; then selection=(-I "${1/\//,,}") && shift; fi
    ;;
  release|debug) ;;
  --help|-h) usage; exit ;;
  *) usage >&2; exit 2 ;;
esac
[ "$what" != tsan ] || "$root/scripts/install_deps.sh" clang-22 libclang-rt-22-dev llvm-22
build "$preset" "$target"

# Every test sets its own configuration: the user's must not change it.
# shellcheck disable=SC2086  # a list of names
unset ${!GOSSAMER_@}
[ "$what" != full ] || export GOSSAMER_FULL=1

log=$logs/test-$preset.log
# Two slots for each core: see tests/schedule.cmake.
arguments=(--preset "$preset" --no-label-summary -j $((2 * $(nproc))) "${selection[@]}")
[ ! -t 1 ] || echo "Testing (log: build/logs/test-$preset.log) …"
rm -f "$logs/$preset".report.*
code=0
ctest "${arguments[@]}" "$@" >"$log" 2>&1 || code=1

# A sanitizer's report fails the run even if no test has noticed.
for report in "$logs/$preset".report.*; do
  grep -qsv "doesn't fully support makecontext" "$report" || continue  # The fibers tell the sanitizer of their stacks.
  echo "== A sanitizer has written ${report#"$root"/}"
  head -n 40 "$report"
  code=1
done
if [ $code != 0 ]; then
  # The output of what failed comes after its "***" line and before the next "Start" or result line.
  sed -n '/\*\*\*/,/^ *\(Start *[0-9]*:\|[0-9]*\/[0-9]* Test\)/p' "$log" | tail -n 200
  echo "== $preset: some tests failed; all output is in ${log#"$root"/}"
  echo "Again, only those: ctest --preset $preset --rerun-failed --output-on-failure"
fi
sed -n '/tests passed,/,$p' "$log" | grep -v '^Errors while\|^$\|did not run:$\|(Skipped)$' || tail -n 4 "$log"

# The quick tests are also for users who are not root, and for containers.
expected=
if [ "$what" = quick ] && ! unshare --net --mount --uts true 2>/dev/null; then
  expected='netlab|without_ucx|unbound|(released|job_identity|users_process|seeds)_test'
fi
[ "$(nproc)" -gt 1 ] || expected+='|unbound'
report_skips "$log" "$expected" || code=1
exit $code
