#!/usr/bin/env bash
# Emulates several hosts on one machine: network namespaces whose links have a rate, and a delay, jitter and loss if
# wanted. Processes on two hosts share no memory, no process ids and no loopback device.
#
#   scripts/labs/netlab.sh [-l LAB] [-s SUBNET] COMMAND
#     up N [RATE [RACKS UPLINK]] [LINK…]
#                          make N hosts SUBNET.1 … SUBNET.N; RATE as tc writes it (1gbit) or none [1gbit]; host i in
#                          rack i mod RACKS, and one link of the rate UPLINK out of each rack
#     set LINK…            change links, also while programs run
#     nat I [PORT…]        put host I behind a router with NAT, which takes its address and forwards only these TCP
#                          ports; every such host has the address 192.168.1.2
#     run N -- CMD…        one rank per host: RANK, WORLD_SIZE, MASTER_ADDR, MASTER_PORT set; waits for all and
#                          returns the exit code of the first that failed
#     mpirun N -- CMD…     the same under mpirun.mpich
#     openmpi N -- CMD…    the same under mpirun.openmpi
#     on I -- CMD…         one process on host I, of 0 … N-1, with MASTER_ADDR and MASTER_PORT set
#     measure              every host sends to the next, all at once: Gbit/s per host
#     status               hosts, addresses, shaping, processes
#     down                 end the lab's processes and remove its namespaces
#   LINK, between two hosts with the same values:
#     --rtt 100ms          a packet and its answer take so long, and
#     --jitter 20ms        each of them up to so much more; packets keep their order
#     --loss 0.1           percent of the packets are lost, each way; 100 cuts a host off
#     --queue 50ms         packets wait so long for a full link, then they are dropped
#     --rate 100mbit       each way
#     --tcp bbr            congestion control [reno if there is a delay or loss, else the machine's]
#     --host 2             the options behind it hold for this host only, of 0 … N-1
#   LAB [0] and SUBNET [10.77.0] let several labs coexist. Exit code 77: this machine cannot do it.
set -euo pipefail

lab=0 subnet=10.77.0
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)

die() { echo "netlab: $1" >&2; exit "${2:-2}"; }
usage() { sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//p}' "$0"; }
misuse() { usage >&2; exit 2; }

# shellcheck source=scripts/labs/netlab/links.sh
source "$here/netlab/links.sh"
# shellcheck source=scripts/labs/netlab/network.sh
source "$here/netlab/network.sh"

require_tools() {
  local missing=() tool
  for tool in ip tc unshare nsenter; do
    command -v $tool >/dev/null || missing+=("$tool")
  done
  [ ${#missing[@]} -eq 0 ] || die "needs ${missing[*]} (Debian: iproute2, util-linux)" 77
  [ "$(id -u)" = 0 ] || die "needs root, to make network namespaces" 77
}

host() { echo "gosslab-$lab-h$1"; }
router() { echo "gosslab-$lab-r$1"; }
switch() { echo "gosslab-$lab-switch"; }
# The namespaces of this lab; the pattern matches none of another lab.
namespaces() { ip netns list | awk -v p="^gosslab-$lab-([hr][0-9]+|switch)\$" '$1 ~ p {print $1}'; }
host_count() { namespaces | grep -c -- '-h[0-9]*$' || true; }
has_router() { [ -e "/run/netns/$(router "$1")" ]; }
# The address at which other hosts see this host, with the length of its prefix.
outer_address() {
  ip -n "$(if has_router "$1"; then router "$1"; else host "$1"; fi)" -o -4 address show dev eth0 | awk '{print $4}'
}

up() {
  local count=$1 arguments=() rate racks uplink i
  shift
  while [ $# -gt 0 ] && [[ $1 != --* ]]; do arguments+=("$1"); shift; done
  rate=${arguments[0]:-1gbit} racks=${arguments[1]:-0} uplink=${arguments[2]:-none}
  [[ $count =~ ^[1-9][0-9]?$ ]] || die "up: N is '$count', should be 1 to 99"
  [ ${#arguments[@]} -le 3 ] || die "up: what is '${arguments[3]}'?"
  [[ $racks =~ ^[0-9]+$ && $racks -le $count ]] || die "up: RACKS is '$racks', should be 0 to $count"
  bits_per_second "$uplink" >/dev/null || die "up: UPLINK is '$uplink', should be a rate such as 200mbit, or none"
  read_links "$count" --rate "$rate" "$@"
  [ "$racks" = 0 ] || ! wants_switch || die "up: hosts in racks have no delay, jitter or loss"
  [ -z "$(namespaces)" ] || die "lab $lab is up already; netlab.sh -l $lab down ends it"
  local refusal
  if ! refusal=$(LC_ALL=C ip netns add "$(switch)" 2>&1); then
    [[ $refusal != *"File exists"* ]] || die "another run is starting the lab $lab; choose another name by -l"
    ip netns delete "$(switch)" 2>/dev/null || true  # The failure may leave the name behind.
    die "this machine does not allow network namespaces" 77
  fi
  trap down EXIT
  rm -rf "$folder"
  mkdir -m 700 "$folder"
  for ((i = 0; i < count; ++i)); do ip netns add "$(host $i)"; done
  if wants_switch; then add_switch "$count"; else add_bridge "$count" "$racks" "$uplink"; fi
  for ((i = 0; i < count; ++i)); do
    ip -n "$(host $i)" link set lo up
    ip -n "$(host $i)" address add "$subnet.$((i + 1))/24" dev eth0
    ip -n "$(host $i)" link set eth0 up
  done
  apply_links "$count"
  trap - EXIT
}

# The name `set` would hide the shell's.
change() {
  local count
  count=$(host_count)
  [ "$count" -gt 0 ] || die "lab $lab is down; netlab.sh -l $lab up N makes it"
  load_links
  read_links "$count" "$@"
  has_switch || ! wants_switch ||
    die "the links of lab $lab only have a rate; netlab.sh up $count --rtt 0ms makes others"
  apply_links "$count"
}

nat() {
  local port
  [[ $1 =~ ^(0|[1-9][0-9]?)$ ]] || die "nat: I is '$1', should be 0 to 98"
  for port in "${@:2}"; do
    [[ $port =~ ^[1-9][0-9]{0,4}$ && $port -le 65535 ]] || die "nat: PORT is '$port', should be 1 to 65535"
  done
  command -v nft >/dev/null || die "nat needs nft (Debian: nftables)" 77
  require_hosts $(($1 + 1))
  ! has_router "$1" || die "host $1 is behind NAT already"
  add_router "$@"
  load_links
  apply_links "$(host_count)"
}

# Replaces this shell by CMD on a host: own network, System V and POSIX shared memory, process ids and host name.
enter() {
  local rank=$1 name
  shift
  name=$(host "$rank")
  # The inner shell stays, as process 1, so that the command is an ordinary process that signals can end.
  # shellcheck disable=SC2016  # the inner shell expands
  exec ip netns exec "$name" unshare --ipc --uts --pid --fork --kill-child --mount --mount-proc \
    sh -c 'hostname "$0"; mount -t tmpfs tmpfs /dev/shm; "$@"; exit $?' "$name" "$@"
}

require_hosts() {
  [ "$(host_count)" -ge "$1" ] || die "lab $lab has $(host_count) hosts, not $1; netlab.sh -l $lab up $1 makes them"
  export MASTER_ADDR MASTER_PORT=${MASTER_PORT:-29500}
  MASTER_ADDR=$(outer_address 0 | cut -d / -f 1)
}

run() {
  local count=$1 i first=0 code
  shift
  require_hosts "$count"
  local pids=()
  trap 'kill "${pids[@]}" 2>/dev/null || true' INT TERM
  for ((i = 0; i < count; ++i)); do
    (RANK=$i WORLD_SIZE=$count enter $i "$@") &
    pids+=($!)
  done
  for ((i = 0; i < count; ++i)); do
    code=0
    wait -n || code=$?
    [ $first -ne 0 ] || first=$code
  done
  # 127 may mean that bash forgot a child which ended before `wait -n`; `wait` with the child's id still has its code.
  if [ $first -eq 127 ]; then
    first=0
    for i in "${pids[@]}"; do
      code=0
      wait "$i" || code=$?
      [ $first -ne 0 ] || first=$code
    done
  fi
  return "$first"
}

on() {
  [[ $1 =~ ^(0|[1-9][0-9]?)$ ]] || die "on: I is '$1', should be 0 to 98"
  require_hosts $(($1 + 1))
  enter "$@"
}

# MPICH takes all ranks of one launcher to be on one host, unless MPIR_CVAR_NOLOCAL is set. MPICH 4.0.2 sometimes hangs
# in MPI_Finalize over UCX's tcp (one rank flushes towards a peer that already waits in its launcher's barrier):
# programs need a deadline of their own.
mpirun() {
  local count=$1
  shift
  command -v mpirun.mpich >/dev/null || die "mpirun needs mpirun.mpich (Debian: mpich)" 77
  require_hosts "$count"
  MPIR_CVAR_NOLOCAL=1 mpirun.mpich -n "$count" "$here/netlab.sh" -l "$lab" enter-pmi -- "$@"
}

# Open MPI's mpirun starts its daemons through `netlab.sh rsh`, in place of a remote shell. mpirun itself runs on the
# first host, to be on a network with the daemons. These stay in the foreground (--leave-session-attached), since a host
# ends with the command that it was started with.
openmpi() {
  local count=$1 hosts
  shift
  command -v mpirun.openmpi >/dev/null || die "openmpi needs mpirun.openmpi (Debian: openmpi-bin)" 77
  require_hosts "$count"
  hosts=$(seq -s , -f "${MASTER_ADDR%.*}.%g" "$count")
  export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 OMPI_MCA_mpi_yield_when_idle=1
  # Without --bind-to, two ranks would both be bound to the first core of their hosts, which is the same core.
  enter 0 mpirun.openmpi --mca plm_rsh_agent "$here/netlab.sh -l $lab rsh" --leave-session-attached \
    --mca plm_rsh_no_tree_spawn 1 --bind-to none \
    --mca oob_tcp_if_include eth0 --mca btl_tcp_if_include eth0 --mca pml ob1 --mca btl self,tcp \
    --host "$hosts" -n "$count" "$@"
}

# rsh HOST CMD…: runs CMD on the host with this address, as Open MPI expects of a remote shell.
rsh() {
  local address=$1
  shift
  enter $((${address##*.} - 1)) sh -c "$*"
}

status() {
  local name
  [ -n "$(namespaces)" ] || { echo "lab $lab is down"; return; }
  load_links
  for name in $(namespaces | grep -- '-h[0-9]*$' | sort -V); do
    printf '%-20s %-16s %-14s %d processes%s\n' "$name" \
      "$(outer_address "${name##*-h}")" \
      "$(tc -n "$name" qdisc show dev eth0 | sed -n 's/.*tbf.* rate \([^ ]*\).*/\1/p')" \
      "$(ip netns pids "$name" | wc -l)" "$(link_words "${name##*-h}")"
  done
}

down() {
  local name
  for name in $(namespaces); do
    # shellcheck disable=SC2046  # a list of process ids
    kill -KILL $(ip netns pids "$name") 2>/dev/null || true
    ip netns del "$name"
  done
  rm -rf "$folder"
}

case ${1:-} in --help|-h|help) usage; exit ;; esac
while getopts l:s: option; do
  case $option in
    l) lab=$OPTARG ;;
    s) subnet=$OPTARG ;;
    *) misuse ;;
  esac
done
shift $((OPTIND - 1))
[[ $lab =~ ^[a-zA-Z0-9]+$ ]] || die "lab is '$lab', should be letters and digits"
[[ $subnet =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || die "subnet is '$subnet', should be three numbers such as 10.77.0"
[ $# -ge 1 ] || misuse
case ${2:-} in --help|-h) usage; exit ;; esac
command=$1
shift
folder=/tmp/gosslab-$lab
require_tools

case $command in
  up) [ $# -ge 1 ] || misuse; up "$@" ;;
  set) [ $# -ge 1 ] || misuse; change "$@" ;;
  nat) [ $# -ge 1 ] || misuse; nat "$@" ;;
  run|mpirun|openmpi|on) if [ $# -lt 3 ] || [ "$2" != -- ]; then misuse; fi; $command "$1" "${@:3}" ;;
  enter-pmi) [ "${1:-}" = -- ] || misuse; enter "$PMI_RANK" "${@:2}" ;;
  rsh) [ $# -ge 2 ] || misuse; rsh "$@" ;;
  measure) run "$(host_count)" python3 "$here/netlab/measure.py" ;;
  status) status ;;
  down) down ;;
  *) echo "netlab: unknown command '$command'" >&2; misuse ;;
esac
