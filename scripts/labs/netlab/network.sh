# The network between the hosts: a bridge, or a switch that delays and loses packets. Sourced by netlab.sh.
# shellcheck shell=bash disable=SC2154  # the lab's folder, and `link` of links.sh

has_switch() { [ -e "$folder/switch" ]; }

shape() { # NAMESPACE DEVICE RATE [BURST [QUEUE]]: packets beyond the rate wait as long as the queue, then are dropped
  if [ "$3" = none ]; then
    tc -n "$1" qdisc del dev "$2" root 2>/dev/null || true
  else
    tc -n "$1" qdisc replace dev "$2" root tbf rate "$3" burst "${4:-256kb}" latency "${5:-50ms}"
  fi
}

# A bridge of its own, from which one shaped link leads to the bridge of all racks.
add_rack() { # RACK UPLINK
  ip -n "$(switch)" link add "rack$1" type bridge
  ip -n "$(switch)" link set "rack$1" up
  ip -n "$(switch)" link add "up$1" type veth peer name "down$1"
  ip -n "$(switch)" link set "up$1" master "rack$1" up
  ip -n "$(switch)" link set "down$1" master bridge up
  shape "$(switch)" "up$1" "$2"
  shape "$(switch)" "down$1" "$2"
}

# Devices of hosts on a bridge.
add_bridge() { # COUNT RACKS UPLINK
  local i bridge=bridge
  ip -n "$(switch)" link add bridge type bridge
  ip -n "$(switch)" link set bridge up
  for ((i = 0; i < $2; ++i)); do add_rack $i "$3"; done
  for ((i = 0; i < $1; ++i)); do
    [ "$2" = 0 ] || bridge=rack$((i % $2))
    ip link add eth0 netns "$(host $i)" type veth peer name "port$i" netns "$(switch)"
    ip -n "$(switch)" link set "port$i" master "$bridge" up
  done
}

# Devices of hosts on a switch that delays and loses packets, as few kernels can.
add_switch() { # COUNT
  local i names=()
  command -v cc >/dev/null || die "delay, jitter and loss need a C compiler (Debian: gcc, libc6-dev)" 77
  for ((i = 0; i < $1; ++i)); do names+=("$(host $i)"); done
  cc -O2 -o "$folder/switch" "$here"/netlab/*.c
  write_table "$1"
  ip netns exec "$(switch)" "$folder/switch" "$folder/table" "${names[@]}" ||
    die "this machine does not allow TAP devices" 77
}

# The router takes the host's link and address. Like a home's router, it changes ports and ignores unknown callers.
add_router() { # HOST [PORT…]
  local inner outer address port forwards=
  inner=$(host "$1") outer=$(router "$1") address=$(outer_address "$1")
  for port in "${@:2}"; do forwards+="iifname eth0 tcp dport $port dnat to 192.168.1.2; "; done
  ip netns add "$outer"
  ip netns exec "$outer" nft -f - <<END || { ip netns del "$outer"; die "this machine does not allow NAT" 77; }
table ip nat {
  chain inwards { type nat hook prerouting priority -100; $forwards }
  chain outwards { type nat hook postrouting priority 100; oifname eth0 masquerade random; }
  chain strangers { type filter hook input priority 0; iifname eth0 drop; }
}
END
  ip -n "$inner" link set eth0 netns "$outer"
  ip link add eth0 netns "$inner" type veth peer name lan netns "$outer"
  ip -n "$outer" address add "$address" dev eth0
  ip -n "$outer" address add 192.168.1.1/24 dev lan
  ip -n "$inner" address add 192.168.1.2/24 dev eth0
  ip -n "$outer" link set eth0 up
  ip -n "$outer" link set lan up
  ip -n "$inner" link set eth0 up
  ip -n "$inner" route add default via 192.168.1.1
  ip netns exec "$outer" sh -c "echo 1 >/proc/sys/net/ipv4/ip_forward"
}

# The rate out of a host is that of a qdisc, which holds its sockets back; the rest is for the switch. A round trip takes
# the links of two hosts twice each, a packet takes them once.
write_table() { # COUNT
  local i
  for ((i = 0; i < $1; ++i)); do
    awk -v rate="$(bits_per_second "${link[$i:rate]}")" -v rtt="$(nanoseconds "${link[$i:rtt]:-0}")" \
      -v jitter="$(nanoseconds "${link[$i:jitter]:-0}")" -v loss="${link[$i:loss]:-0}" \
      -v queue="$(nanoseconds "${link[$i:queue]:-50ms}")" \
      'BEGIN { printf "%.0f %.0f %.0f %.9f %.0f\n", rate, rtt / 4, jitter / 2, 1 - sqrt(1 - loss / 100), queue }'
  done >"$folder/table.new"
  mv "$folder/table.new" "$folder/table"
}

apply_links() { # COUNT
  local i rate burst tcp
  for ((i = 0; i < $1; ++i)); do
    rate=${link[$i:rate]} tcp=${link[$i:tcp]:-}
    if has_switch; then
      burst=$(($(bits_per_second "$rate") / 8 / 500))  # 2 ms, but no less than the longest frame
      shape "$(host "$i")" eth0 "$rate" $((burst > 70000 ? burst : 70000)) "${link[$i:queue]:-50ms}"
      tcp=${tcp:-reno}
    else
      shape "$(host "$i")" eth0 "$rate"
      shape "$(switch)" "port$i" "$rate"
    fi
    [ -z "$tcp" ] || ip netns exec "$(host "$i")" sh -c "echo $tcp >/proc/sys/net/ipv4/tcp_congestion_control"
  done
  if has_switch; then
    write_table "$1"
    # shellcheck disable=SC2046  # a list of process ids
    kill -HUP $(ip netns pids "$(switch)") 2>/dev/null ||
      die "the switch of lab $lab has ended: netlab.sh -l $lab down, then up" 1
  fi
  save_links
}
