#!/usr/bin/env bash
# netlab_check.sh GOSSAMER: all-reduces between the hosts of scripts/labs/netlab.sh, and a check that these hosts share
# nothing but a network. Exit code 77 if there are no network namespaces.
# shellcheck disable=SC2016  # variables are expanded on the hosts
set -euo pipefail
gossamer=$1
netlab() { "$(dirname "$0")/../../scripts/labs/netlab.sh" -l "$lab" -s 10.78.0 "$@"; }
lab=ctest$$

netlab up 3 1gbit || exit $?
trap 'netlab down' EXIT

echo "== what is wrong is named, and nothing is made"
refused() { # TEXT COMMAND…
  local code=0 said
  said=$(netlab "${@:2}" 2>&1) || code=$?
  if [ $code != 2 ] || [[ $said != *"$1"* ]]; then
    echo "${*:2}: exit code $code: $said"
    exit 1
  fi
}
refused "--rtt is '100'" set --rtt 100
refused "--loss is '101'" set --loss 101
refused "--rate is '5parsec'" set --host 1 --rate 5parsec
refused "--host is '3', should be 0 to 2" set --host 3 --rate 1mbit
refused "unknown option --delay; there are --host, --rate, --rtt" set --delay 1ms
refused "only have a rate" set --rtt 1ms

echo "== laws between hosts"
for codec in identity int8 topk:ratio=0.05 powersgd:rank=2; do
  netlab run 3 -- "$gossamer" perf --check --codec "$codec" -b 64 -e 1M -f 128 -n 2 -w 1
done

echo "== hosts share no memory and no process ids"
netlab run 2 -- sh -c 'touch /dev/shm/mine$RANK; sleep 0.2; test "$(ls /dev/shm)" = mine$RANK'
netlab run 2 -- sh -c 'test "$(ps -e | wc -l)" -lt 20'

echo "== netlab run returns the exit code of the rank that fails first"
code=0
netlab run 3 -- sh -c 'exit $((RANK == 1 ? 7 : 0))' || code=$?
test "$code" = 7
code=0
netlab run 3 -- sh -c 'test $RANK != 2 || kill -KILL $$' || code=$?
test "$code" = 137

echo "== ranks alternate between two hosts: a ring by measured links crosses between them twice"
# Ranks 0 and 2 are on the first host, 1 and 3 on the second. In any ring that crosses twice 0 and 2 are neighbours.
# The links are so slow that a rank which waits for a core does not look farther away than the other host.
netlab down
netlab up 2 30mbit
text=$(netlab run 2 -- sh -c '
  export WORLD_SIZE=4
  "$0" info --topology ring:order=measured & first=$!
  RANK=$((RANK + 2)) "$0" info --topology ring:order=measured
  wait $first' "$gossamer")
echo "$text"
grep -q '^neighbours:.* 2 (same host)' <<< "$text"

echo "== hosts alternate between two racks: the ring crosses between racks twice, which only measuring can tell"
netlab down
netlab up 4 1gbit 2 50mbit
text=$(netlab run 4 -- "$gossamer" info --topology ring:order=measured)
echo "$text"
grep -q '^neighbours:.* 2 (other host)' <<< "$text"
text=$(netlab run 4 -- "$gossamer" info --topology auto)
echo "$text"
grep -q 'racks of 2, 2 hosts' <<< "$text"
grep -q '^chosen: ring:order=measured' <<< "$text"

echo "== near hosts count as near, although the rendezvous fills the link of rank 0 while they connect"
netlab down
netlab up 24 20mbit
text=$(netlab run 24 -- "$gossamer" info --topology complete)
grep '^shortcuts:' <<< "$text"
grep -q '^shortcuts:.* uncompressed tensors' <<< "$text"

echo "== nothing is left"
netlab down
netlab status | grep -q 'is down'
if ip netns list | grep "gosslab-$lab-"; then exit 1; fi
