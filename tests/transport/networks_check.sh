#!/usr/bin/env bash
# networks_check.sh GOSSAMER: sums between hosts with more networks than the one on which the ranks meet. Exit code 77 if
# there are no network namespaces.
set -euo pipefail
gossamer=$1
lab=ucx$$
netlab() { "$(dirname "$0")/../../scripts/labs/netlab.sh" -l "$lab" -s 10.76.0 "$@"; }
on() { ip -n "gosslab-$lab-h$1" "${@:2}"; }
# start HOST DEVICE: UCX uses a device once the kernel calls it running, which takes up to a second.
start() {
  on "$1" link set "$2" up
  until on "$1" link show dev "$2" | grep -q 'state UP'; do sleep 0.05; done
}
sum() {
  netlab run 2 -- env MASTER_ADDR=10.76.0.1 "$gossamer" perf --check -b 64 -e 64K -f 1024 -n 1 -w 0 "$@" >/dev/null
}

netlab up 2 none || exit $?
trap 'netlab down' EXIT

echo "== containers run on both hosts: each has a bridge with the same address"
for host in 0 1; do
  on $host link add docker0 type bridge
  on $host address add 172.17.0.1/16 dev docker0
  on $host link add container type veth peer name inside
  on $host link set container master docker0 up
  on $host link set inside up
  start $host docker0
done
sum
sum --op mix --config on_failure=continue
sum --config topology=auto
sum --transport ucx

echo "== a port for each rank is enough, also where one rank's site has chosen UCX"
UCX_TCP_PORT_RANGE=30000-30000 sum
# shellcheck disable=SC2016  # the inner shell expands
UCX_TCP_PORT_RANGE=30001-30001 netlab run 2 -- sh -c '[ "$RANK" = 0 ] || export UCX_TLS=tcp; exec "$@"' sh \
  "$gossamer" perf --check -b 64 -e 64 -n 1 -w 0 | grep 'ucx, for another rank'

echo "== under on_failure=continue a firewall need pass only one port besides the rendezvous"
netlab run 2 -- nft 'add table inet lab; add chain inet lab input { type filter hook input priority 0; };
  add rule inet lab input tcp dport != { 30002, 30003 } tcp flags & (syn | ack) == syn reject with tcp reset'
for topology in ring auto; do
  # With --op mix the command opens ports of its own, for its plain messages.
  sum --op push --transport tcp:ports=30003-30003 --config "on_failure=continue port=30002 topology=$topology"
done
netlab run 2 -- nft delete table inet lab

echo "== a second network swallows packets: it is not taken, and who asks for it learns why nothing comes"
on 0 link add dark type veth peer name dark netns "gosslab-$lab-h1"
on 1 link set dark up
for host in 0 1; do
  on $host address add 192.168.5.$((host + 1))/24 dev dark
  start $host dark
  on $host neighbour replace 192.168.5.$((2 - host)) lladdr 02:00:00:00:00:99 dev dark
done
sum
begin=$SECONDS
if sum --config "interface=dark timeout=3" 2>"/tmp/$lab"; then code=0; else code=$?; fi
said=$(cat "/tmp/$lab")
rm "/tmp/$lab"
if [ $code = 0 ] || [ $((SECONDS - begin)) -gt 30 ] || ! grep -q 'interface=dark' <<<"$said"; then
  echo "exit code $code after $((SECONDS - begin)) s: $said"
  exit 1
fi

echo "== the address of a host is on a bridge"
for host in 0 1; do
  on $host link add br0 type bridge
  on $host address flush dev eth0
  on $host link set eth0 master br0
  on $host address add 10.76.0.$((host + 1))/24 dev br0
  start $host br0
done
sum
sum --transport ucx

echo "== each rank has a cable to each other rank, and no network joins them all"
netlab down
netlab up 3 none
cable() { # HOST HOST SUBNET
  on "$1" link add "to$2" type veth peer name "to$1" netns "gosslab-$lab-h$2"
  on "$1" address add "$3.1/24" dev "to$2"
  on "$2" address add "$3.2/24" dev "to$1"
  on "$1" link set "to$2" up
  start "$2" "to$1"
  start "$1" "to$2"
}
cable 0 1 10.73.0
cable 0 2 10.73.1
cable 1 2 10.73.2
on 1 address flush dev eth0
on 2 address flush dev eth0
on 1 route add 10.76.0.1 via 10.73.0.1
on 2 route add 10.76.0.1 via 10.73.1.1
for transport in auto ucx; do
  netlab run 3 -- env MASTER_ADDR=10.76.0.1 "$gossamer" perf --check -b 64 -e 64K -f 1024 -n 1 -w 0 \
    --transport $transport >/dev/null
done

echo "== two ranks of a host, each in a user namespace of its own"
# shellcheck disable=SC2016  # the inner shell expands
netlab run 1 -- sh -ec '
  export WORLD_SIZE=2
  RANK=1 unshare --user --map-root-user "$@" & other=$!
  unshare --user --map-root-user "$@"
  wait $other' sh "$gossamer" perf --check -b 64 -e 64K -f 1024 -n 1 -w 0 >/dev/null
