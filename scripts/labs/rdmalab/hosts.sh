# hosts.sh COMMAND…: in the guest of scripts/labs/rdmalab.sh, makes the hosts and then runs `lab COMMAND…`.
# shellcheck shell=bash
set -euo pipefail
export PATH=/run/lab:$PATH TMPDIR=/run/tmp

# A host is a set of namespaces. All namespaces see all RDMA devices, so each host gets folders with its own devices
# in place of those in /sys and /dev. UCX and Gossamer tell hosts apart by the boot id.
make_host() {
  local own=/run/lab/h$1
  mkdir -p "$own/class" "$own/dev"
  echo "$(</proc/sys/kernel/random/uuid)" >"$own/boot_id"
  mkfifo "$own/ready"
  unshare --net --mount --uts --ipc busybox sh -ec "
    hostname h$1
    ip link set lo up
    mount -t sysfs sysfs /sys
    mount --bind $own/class /sys/class/infiniband
    mount --bind $own/dev /dev/infiniband
    mount --bind $own/boot_id /proc/sys/kernel/random/boot_id
    mount -t tmpfs tmpfs /dev/shm
    echo \$\$ >$own/ready
    exec sleep 1000000" &
  echo "$(<"$own/ready")" >"$own/pid"
  echo "10.77.1.$1 h$1" >>/run/lab/names
}

# Soft-RoCE works in the first network namespace only. So each port stands on a veth there, and rules send its packets
# over a bridge although all addresses are local. The host's namespace has a twin of that veth, with the same name and
# address, on a second bridge. TCP takes the twin, so RoCE and TCP can be counted and cut apart.
make_port() {
  local id=$1_$2 address=10.77.$2.$1 table=$(($2 * 256 + $1)) pid
  pid=$(<"/run/lab/h$1/pid")
  ip -batch - <<END
link add eth$id mtu 4200 type veth peer name r$id mtu 4200
link set r$id master roce$2 up
address add $address/24 dev eth$id
link set eth$id up
rule add pref 10 iif eth$id lookup local
rule add pref 20 from $address to $address lookup local
rule add pref 30 from $address iif lo lookup $table
route add 10.77.$2.0/24 dev eth$id table $table
link add t$id type veth peer name eth$id netns $pid
link set t$id master tcp$2 up
END
  nsenter --target "$pid" --net ip -batch - <<END
address add $address/24 dev eth$id
link set eth$id up
END
  rdma link add "rxe$id" type rxe netdev "eth$id"
}

mkdir -m 1777 $TMPDIR
echo "127.0.0.1 localhost" >/run/lab/names
mount --bind /run/lab/names /etc/hosts
for setting in accept_local=1 arp_ignore=1 arp_announce=2 rp_filter=0; do
  for devices in all default; do echo "${setting#*=}" >"/proc/sys/net/ipv4/conf/$devices/${setting%=*}"; done
done
{
  echo $'link set lo up\nrule add pref 100 lookup local\nrule del pref 0'
  for ((rail = 1; rail <= LAB_RAILS; ++rail)); do printf 'link add %s up type bridge\n' "roce$rail" "tcp$rail"; done
} | ip -batch -
for ((host = 1; host <= LAB_HOSTS; ++host)); do
  make_host $host
  for ((rail = 1; rail <= LAB_RAILS; ++rail)); do make_port $host $rail; done
  lab devices $host all
done
ulimit -l unlimited
# UCX reads a datagram's IP version from a field that only Mellanox's adapters fill, and would drop all datagrams.
export UCX_UD_VERBS_ETH_DGID_CHECK=${UCX_UD_VERBS_ETH_DGID_CHECK:-n} UCX_WARN_UNUSED_ENV_VARS=n
if [ "$1" = script ]; then "${@:3}"; else lab "$@"; fi
