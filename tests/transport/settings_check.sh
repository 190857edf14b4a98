#!/usr/bin/env bash
# settings_check.sh GOSSAMER: what the user sets for UCX, in a variable or in a site's ucx.conf, the library does not
# choose.
set -euo pipefail
gossamer=$1
folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
# shellcheck disable=SC2086  # a list of names
unset ${!UCX_@}

# What `gossamer info` tells of UCX within a host and between hosts.
say() { "$@" "$gossamer" info | sed -n '/^  ucx$/,/^  tcp$/p' | grep -A 1 'transport ucx:'; }

# expect SETTING PATTERN COUNT: in ucx.conf or a variable, it leaves COUNT lines with PATTERN.
expect() {
  local said way
  echo "$1" >"$folder/ucx.conf"
  for way in "UCX_CONFIG_DIR=$folder" "$1"; do
    said=$(say env "$way")
    [ "$(grep -c -- "$2" <<<"$said")" = "$3" ] || { echo "$way, $1: '$2' is not there $3 times in: $said" && exit 1; }
  done
}

chosen=$(say env)
echo "$chosen"
expect UCX_TLS=self,tcp 'TLS self,tcp' 2
device=$(ip -o -4 address show up scope global | awk 'NR == 1 {print $2}')
expect "UCX_NET_DEVICES=${device:-lo}" "devices ${device:-lo}" 2
for setting in $(sed -n 's/.*settings: //p' <<<"$chosen"); do
  key=${setting%=*} kept=0
  # A rendezvous between hosts could crash these versions.
  if [[ $key = RNDV_THRESH && $chosen =~ UCX\ 1[.](1[6-9]|2[01])[.] ]]; then kept=1; fi
  # A file with UCX's own default looks like none.
  [ "$key" = TCP_CONN_NB ] || expect "UCX_$key=4096" " $key=" $kept
done

# between_hosts SETTING PATTERN: what the default transport makes of a setting, in ucx.conf or a variable.
between_hosts() {
  local said way
  echo "$1" >"$folder/ucx.conf"
  for way in "UCX_CONFIG_DIR=$folder" "$1"; do
    said=$(env "$way" "$gossamer" info | sed -n '/^  auto$/,/other host/p' | sed '1,/same host/d')
    grep -q -- "$2" <<<"$said" || { echo "$way, $1: '$2' is not in: $said" && exit 1; }
  done
}
between_hosts UCX_TLS=self,tcp 'transport ucx:.* TLS self,tcp'
between_hosts "UCX_NET_DEVICES=${device:-lo}" 'transport tcp:'
export UCX_NET_DEVICES=${device:-lo}  # and no RDMA, if this machine has any
between_hosts UCX_TCP_PORT_RANGE=28630-28639 'transport tcp: port 2863'
between_hosts UCX_TCP_SNDBUF=2m 'of 2048 KiB for sending'
between_hosts UCX_TCP_RCVBUF=300kb 'and 300 KiB for receiving'
