#!/usr/bin/env bash
# scripts/labs/check_simulator.sh hosts | simgrid
# Compares `gossamer simulate` of the release build with other runs of the same calls, and prints a table.
# docs/measurements.md quotes the largest difference. Exit status 1 if a time differs by more than 10 %.
#   hosts     with TCP between 4 to 32 emulated hosts, whose links are so slow that two cores suffice; needs root
#   simgrid   with SimGrid's SMPI, which simulates 256 hosts under transport=mpi
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

built=$root/build/release
gossamer=$built/tools/gossamer
lab=("$root/scripts/labs/netlab.sh" -l simulator -s 10.77.41)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# number_of KEY: prints the last number of that name in the JSON that comes in.
number_of() { sed -n "s/^ *\"$1\": \([0-9][^,]*\),\{0,1\}\$/\1/p" | tail -n 1; }

# compare CELLS OTHER_SECONDS OPTION…: simulates, and prints a row of the table.
compare() {
  local simulated
  simulated=$("$gossamer" simulate --json "${@:3}" | number_of seconds)
  awk -v cells="$1" -v other="$2" -v own="$simulated" 'BEGIN {
    off = 100 * (own / other - 1)
    printf "| %s | %g | %g | %+.1f %% |\n", cells, sprintf("%.4g", 1e3 * other), sprintf("%.4g", 1e3 * own), off
    exit off < -10 || off > 10
  }' || touch "$work/failed"
}

# as_in_a_cluster MEGABITS BURST: lets the wire decide instead of TCP. No queue overflows, and no connection starts
# slowly again after a pause. After a pause a link lets BURST bytes through at once, which no wire does.
as_in_a_cluster() {
  local namespace device
  for namespace in $(ip netns list | awk '/^gosslab-simulator-/ { print $1 }'); do
    ip netns exec "$namespace" sh -c 'echo 0 >/proc/sys/net/ipv4/tcp_slow_start_after_idle'
    for device in $(tc -n "$namespace" qdisc show | awk '$2 == "tbf" { print $5 }'); do
      tc -n "$namespace" qdisc replace dev "$device" root tbf rate "$1mbit" burst "$2" latency 2s
    done
  done
}

# on_hosts HOSTS MEGABITS RACKS OP TOPOLOGY CODEC BYTES: each rack's uplink has the rate of a host's link.
on_hosts() {
  local hosts=$1 megabits=$2 racks=$3 seconds rate in_racks=()
  "${lab[@]}" up "$hosts" "${megabits}mbit" "$racks" "${megabits}mbit"
  # Bursts matter between racks, where links take turns. Small bursts take more of the processor than 32 hosts leave.
  as_in_a_cluster "$megabits" "$((racks > 0 ? 16 : 256))kb"
  # netlab.sh deals hosts out to the racks in turn, but the simulator fills one rack after the other.
  # shellcheck disable=SC2016  # each host's shell expands
  seconds=$(timeout 300 chrt -r 1 "${lab[@]}" run "$hosts" -- \
    sh -c 'RANK=$((RANK % $0 * WORLD_SIZE / $0 + RANK / $0)) exec "$@"' \
    $((racks > 0 ? racks : 1)) "$gossamer" perf --json --transport tcp:congestion=reno -o "${4/allreduce/mean}" \
    -t "$5" -c "$6" -b "$7" -e "$7" -w 0 -n 3 | number_of median_seconds)
  "${lab[@]}" down
  rate=$((megabits * 1000 * 1448 / 1514))kbit  # TCP's share of a frame
  [ "$racks" = 0 ] || in_racks=(--racks "$racks" --uplink "$rate")
  compare "$hosts${in_racks:+ in $racks racks} | $megabits | $4 | \`$5\` | \`$6\` | $7" "$seconds" \
    --ranks "$hosts" --bandwidth "$rate" --latency 50 "${in_racks[@]}" -o "$4" -t "$5" -c "$6" -b "$7"
}

hosts_table() {
  echo "| hosts | Mbit/s | call | topology | codec | bytes | real, ms | simulated, ms | off by |"
  echo "|---|---:|---|---|---|---:|---:|---:|---:|"
  on_hosts 4 100 0 allreduce ring identity 4M
  on_hosts 4 100 0 allreduce complete identity 4M
  on_hosts 8 50 0 allreduce hypercube int8 8M
  on_hosts 8 50 2 allreduce hypercube identity 2M
  on_hosts 16 50 0 allreduce torus:4x4 bf16 4M
  on_hosts 16 50 0 mix ring identity 2M
  on_hosts 32 25 0 allreduce ring identity 2M
  on_hosts 32 50 0 allreduce hypercube identity 4M
  on_hosts 32 25 0 allreduce hypercube identity 16M
}

# under_simgrid GIGABITS OP TOPOLOGY CODEC BYTES: a message passes two links of 1 µs.
under_simgrid() {
  local seconds
  cat >"$work/platform.xml" <<PLATFORM
<?xml version='1.0'?>
<!DOCTYPE platform SYSTEM "https://simgrid.org/simgrid.dtd">
<platform version="4.1">
  <cluster id="c" prefix="h" suffix="" radical="0-255" speed="1Gf" bw="$1Gbps" lat="1us" sharing_policy="SPLITDUPLEX"/>
</platform>
PLATFORM
  # These options take out what SMPI adds to latency and rate: the effects of TCP, and the time of the processor.
  seconds=$(cd "$work" && timeout --foreground 600 smpirun -no-privatize -np 256 -platform platform.xml -hostfile hosts \
    --log=root.thresh:error --cfg=smpi/{bw,lat}-factor:0:1 --cfg=network/crosstraffic:0 \
    --cfg=smpi/simulate-computation:no --cfg=smpi/{test,wtime}:0 --cfg=smpi/coll-selector:mpich \
    ./smpi_call "$3" "$4" "$5" "$2")
  compare "$1 | $2 | \`$3\` | \`$4\` | $5" "$seconds" \
    --ranks 256 --bandwidth "$1gbit" --latency 2 -o "$2" -t "$3" -c "$4" -b "$5" -w 0
}

simgrid_table() {
  smpicc -O1 "-I$root/include" "$root/tests/simulate/smpi_call.c" -o "$work/smpi_call" "-L$built" -lgossamer \
    "-Wl,-rpath,$built"
  seq -f h%g 0 255 >"$work/hosts"
  echo "| Gbit/s | call | topology | codec | bytes | SMPI, ms | simulated, ms | off by |"
  echo "|---:|---|---|---|---:|---:|---:|---:|"
  under_simgrid 100 allreduce hypercube identity 8
  under_simgrid 100 allreduce torus:16x16 identity 100000
  under_simgrid 10 allreduce hypercube identity 4000000
  under_simgrid 10 allreduce hypercube identity 1048576
  under_simgrid 10 allreduce hypercube int8 4000000
}

case ${1:-} in
  hosts) trap 'rm -rf "$work"; "${lab[@]}" down' EXIT ;;
  simgrid) command -v smpirun >/dev/null || "$root/scripts/install_deps.sh" libsimgrid-dev ;;
  *) usage >&2; exit 2 ;;
esac
if [ ! -x "$gossamer" ] || [ ! -e "$built/libgossamer.so" ]; then
  echo "Build first: cmake --preset release && cmake --build --preset release --target gossamer gossamer_command" >&2
  exit 2
fi
"$1_table"
[ ! -e "$work/failed" ]
