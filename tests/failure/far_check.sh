#!/usr/bin/env bash
# far_check.sh LAWS FAILURES: the laws of calls between far hosts, with all codecs, then failures there. Exit code 77 if
# this machine cannot have such hosts.
set -euo pipefail
laws=$1 failures=$2
lab=far$$
netlab() { "$(dirname "$0")/../../scripts/labs/netlab.sh" -l "$lab" -s 10.79.0 "$@"; }

# takes_at_least SECONDS: a connection that is refused takes one round trip.
takes_at_least() {
  netlab run 2 -- python3 -c '
import errno, os, socket, sys, time
begin = time.monotonic()
if os.environ["RANK"] == "1":
    assert socket.socket().connect_ex((os.environ["MASTER_ADDR"], 9)) == errno.ECONNREFUSED
    seconds = time.monotonic() - begin
    assert seconds >= float(sys.argv[1]), f"a round trip takes {seconds} s instead of {sys.argv[1]}"' "$1"
}

netlab up 4 100mbit --rtt 50ms --jitter 10ms --loss 0.2 || exit $?
shared=$(mktemp)
trap 'netlab down; rm "$shared"' EXIT

echo "== links have the delay that was asked for, and change"
takes_at_least 0.05
netlab set --rtt 300ms
takes_at_least 0.3
netlab set --rtt 50ms

echo "== laws with all codecs, by processes that have to raise their limit of open files"
netlab run 4 -- prlimit --nofile=32: "$laws" "$shared"

echo "== failures"
GOSSAMER_LAB=$lab nice -n -15 "$failures" --test-suite=far
