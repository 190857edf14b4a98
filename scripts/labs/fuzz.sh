#!/usr/bin/env bash
# scripts/labs/fuzz.sh [SECONDS [PARSER…]]
# Fuzzes the parsers of what other processes send, tests/fuzz/parsers.cpp, by libFuzzer under the address and
# undefined-behaviour sanitizers: each for so many seconds [60], without a network. Needs root. Logs, inputs and findings
# are in build/fuzz/. Exit status 1 if there is a finding.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
seconds=${1:-60}
[[ $seconds =~ ^[1-9][0-9]*$ ]] || { usage >&2; exit 2; }
compgen -G "$(clang++-22 -print-resource-dir 2>/dev/null)/lib/*/libclang_rt.fuzzer*" >/dev/null ||
  "$root/scripts/install_deps.sh" clang-22 libclang-rt-22-dev
folder=$root/build/fuzz
mkdir -p "$folder"
cd "$root"

# unit NAME SOURCE…
unit() {
  printf '#include "%s"\n' "${@:2}" >"$folder/$1.cpp"
  "$root/scripts/ccache.sh" "${compile[@]}" -MD -c "$folder/$1.cpp" -o "$folder/$1.o"
}
compile=(clang++-22 -std=c++20 -O1 -g1 -I . -I include -D_GLIBCXX_ASSERTIONS "-fsanitize=fuzzer,address,undefined"
  -fno-sanitize-recover=all)
unit members lib/membership/control_messages.cpp transport/tcp/{inbox,outbox,stream,stream_pool}.cpp \
  lib/membership/group/{ballots,chunk_inbox,connection_pair,control_{inboxes,link,links},data_connections}.cpp \
  lib/membership/group/{handshake,liveness,local_node,long_frames,{member,newcomer}_half,seed_prober}.cpp &
members=$!
mapfile -t sources < <(find net -name '*.cpp' ! -name round_trip.cpp ! -name spare_memory.cpp | sort)
unit others base/{blob,byte_planes,bytes,error,log,sentence,token}.cpp "${sources[@]}" lib/bootstrap/rendezvous*.cpp
unit round_trip net/round_trip.cpp  # whose header excludes its neighbours'
unit parsers tests/fuzz/{parsers,libfuzzer}.cpp
wait $members
"${compile[@]}" "$folder"/{members,others,round_trip,parsers}.o -o "$folder/fuzz"

names=("${@:2}")
[ $# -gt 1 ] || mapfile -t names < <(env -u PARSER "$folder/fuzz")
cd "$folder"
export ASAN_OPTIONS=detect_stack_use_after_return=0  # which would take most of the time, at each exception
# shellcheck disable=SC2016  # the inner shell expands
printf '%s\n' "${names[@]}" | xargs -P "$(nproc)" -I @ unshare --net sh -c '
  ip link set lo up && mkdir -p "inputs/$0"
  if PARSER=$0 ./fuzz -max_total_time="$1" -max_len=4096 -timeout=20 -malloc_limit_mb=65 \
    -artifact_prefix="$0-" "inputs/$0" >"$0.log" 2>&1; then
    echo "$0: nothing found; $(tail -n 1 "$0.log")"
  else
    echo "$0: a finding, see build/fuzz/$0.log" && exit 1
  fi' @ "$seconds" || exit 1
