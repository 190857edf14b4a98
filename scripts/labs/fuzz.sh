#!/usr/bin/env bash
# scripts/labs/fuzz.sh [SECONDS [PARSER…]]
# Fuzzes the parsers of tests/fuzz/parsers.cpp, which read messages, configurations, graph files and saved states. Each
# runs for so many seconds [60] under libFuzzer and the address and undefined-behaviour sanitizers, without a network.
# Needs root. Logs, inputs and findings are in build/fuzz/runs/. Exit status 1 if there is a finding.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
seconds=${1:-60}
[[ $seconds =~ ^[1-9][0-9]*$ ]] || { usage >&2; exit 2; }
"$root/scripts/install_deps.sh" clang-22 libclang-rt-22-dev
build fuzz
fuzzer=$root/build/fuzz/tests/gossamer_fuzzer

names=("${@:2}")
[ $# -gt 1 ] || mapfile -t names < <(env -u PARSER "$fuzzer")
mkdir -p build/fuzz/runs
cd build/fuzz/runs
export ASAN_OPTIONS=detect_stack_use_after_return=0  # which would take most of the time, at each exception
# shellcheck disable=SC2016  # the inner shell expands
printf '%s\n' "${names[@]}" | xargs -P "$(nproc)" -I @ unshare --net sh -c '
  ip link set lo up && mkdir -p "inputs/$0"
  if PARSER=$0 "$2" -max_total_time="$1" -max_len=8192 -timeout=60 -malloc_limit_mb=65 \
    -artifact_prefix="$0-" "inputs/$0" >"$0.log" 2>&1; then
    echo "$0: nothing found; $(tail -n 1 "$0.log")"
  else
    echo "$0: a finding, see build/fuzz/runs/$0.log" && exit 1
  fi' @ "$seconds" "$fuzzer" || exit 1
