#!/usr/bin/env bash
# tree_hosts_check.sh CROWD: 68 ranks on four hosts of scripts/labs/netlab.sh meet in a tree. Exit code 77 if there are
# no network namespaces.
set -euo pipefail
crowd=$1
netlab() { "$(dirname "$0")/../../../scripts/labs/netlab.sh" -l "tree$$" -s 10.87.0 "$@"; }

netlab up 4 none || { code=$?; echo "SKIPPED: nothing between hosts was tested"; exit $code; }
work=$(mktemp -d)
log=$work/log
trap 'netlab down; rm -rf "$work"' EXIT

# On rank 0's host MASTER_ADDR stands for the loopback address, as a host's own name does on Debian. These ranks start
# first, and so become the parents of the others.
meet() {
  local host address processes=()
  for host in 0 1 2 3; do
    address=10.87.0.1
    [ $host -ne 0 ] || address=127.0.1.1
    echo "$address first" > "$work/hosts$host"
    # shellcheck disable=SC2016  # The inner shell expands these words.
    netlab on $host -- unshare --mount env WORLD_SIZE=68 MASTER_ADDR=first MASTER_PORT=29500 bash -c '
      mount --bind "$4" /etc/hosts || exit
      for ((rank = 17 * $1; rank < 17 * $1 + 17; ++rank)); do RANK=$rank "$2" "$3" & ranks+=($!); done
      for rank in "${ranks[@]}"; do wait "$rank" || exit; done' bash $host "$crowd" "$1" "$work/hosts$host" 2>>"$log" &
    processes+=($!)
  done
  for process in "${processes[@]}"; do wait "$process" || { cat "$log"; exit 1; }; done
}

meet "transport=tcp log=info"
if grep "stays with rank 0" "$log"; then exit 1; fi

echo "Most ranks now have no neighbour on another host, and must still get their shortcuts."
meet "transport=tcp node=off"
if grep "small calls follow the topology" "$log"; then exit 1; fi

echo "Hosts 1 and 3, which are no neighbours, now have no route to each other."
netlab on 3 -- ip route add blackhole 10.87.0.2/32
netlab on 1 -- ip route add blackhole 10.87.0.4/32
meet "transport=tcp log=info topology=ring shortcuts=off node=off"
echo "$(grep -c "stays with rank 0" "$log") ranks stayed with rank 0"
