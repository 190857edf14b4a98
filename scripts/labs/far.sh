#!/usr/bin/env bash
# scripts/labs/far.sh [MINUTES [LINK…]]
# Calls of all codecs between four hosts with a bad network, for so many minutes [60]: nobody may be taken for dead, and
# results must be right. LINK… are links as scripts/labs/netlab.sh has them
# [--rate 100mbit --rtt 100ms --jitter 50ms --loss 1]. Needs root. Prints a line for each round.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
minutes=${1:-60}
[[ $minutes =~ ^[0-9]+$ ]] || { usage >&2; exit 2; }
links=("${@:2}")
[ ${#links[@]} -gt 0 ] || links=(--rate 100mbit --rtt 100ms --jitter 50ms --loss 1)
netlab=("$root/scripts/labs/netlab.sh" -l "far$$")

build release laws_far
"${netlab[@]}" up 4 "${links[@]}"
shared=$(mktemp)
trap '"${netlab[@]}" down; rm "$shared"' EXIT
"${netlab[@]}" run 4 -- "$root/build/release/tests/laws_far" "$shared" $((60 * minutes))
