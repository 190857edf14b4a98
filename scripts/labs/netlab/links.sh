# What the links of hosts are like: reads the options that say it, and remembers them in the lab's folder. Sourced by
# netlab.sh.
# shellcheck shell=bash disable=SC2154  # the lab's folder

declare -A link  # HOST:OPTION, as the user wrote it
link_options=(rate rtt jitter loss queue tcp)

# Whether links are wanted that a bridge cannot have.
wants_switch() { [[ " ${!link[*]} " =~ :(rtt|jitter|loss|queue)\  ]]; }

# Prints a number in the unit of the first factor: scaled NUMBERUNIT UNIT=FACTOR…
scaled() {
  local number=${1%%[!0-9.]*} unit pair
  unit=${1#"$number"}
  [[ $number =~ ^([0-9]+\.?[0-9]*|\.[0-9]+)$ ]] || return 1
  for pair in "${@:2}"; do
    [ "${pair%%=*}" != "${unit,,}" ] || { awk "BEGIN { printf \"%.0f\", $number * ${pair#*=} }"; return; }
  done
  return 1
}

# bits_per_second RATE: the rates that tc knows; 0 stands for none.
bits_per_second() {
  [ "$1" != none ] || { echo 0; return; }
  scaled "$1" =1 bit=1 kbit=1e3 mbit=1e6 gbit=1e9 tbit=1e12 kibit=1024 mibit=1048576 gibit=1073741824 \
    bps=8 kbps=8e3 mbps=8e6 gbps=8e9
}
nanoseconds() {
  [ "$1" != 0 ] || { echo 0; return; }
  scaled "$1" us=1e3 ms=1e6 s=1e9
}

above_zero() { [ "$("$@" || echo 0)" -gt 0 ]; }

check_link_option() { # OPTION VALUE
  local known
  case $1 in
    rate) [ "$2" = none ] || above_zero bits_per_second "$2" ||
      die "--rate is '$2', should be a rate such as 100mbit, or none" ;;
    rtt|jitter) nanoseconds "$2" >/dev/null || die "--$1 is '$2', should be a time such as 20ms" ;;
    queue) above_zero nanoseconds "$2" || die "--queue is '$2', should be a time such as 50ms" ;;
    loss)
      if [[ ! $2 =~ ^[0-9]*\.?[0-9]+%?$ ]] || awk "BEGIN { exit !(${2%\%} > 100) }"; then
        die "--loss is '$2', should be 0 to 100, in percent"
      fi ;;
    tcp)
      known=$(</proc/sys/net/ipv4/tcp_allowed_congestion_control)
      [[ " $known " = *" $2 "* ]] || die "--tcp is '$2', should be one of: $known" ;;
    *) die "unknown option --$1; there are --host$(printf ', --%s' "${link_options[@]}")" ;;
  esac
}

# read_links COUNT OPTION…: puts into `link` what the options say.
read_links() {
  local count=$1 from=0 to=$(($1 - 1)) name value i
  shift
  while [ $# -gt 0 ]; do
    [[ $1 = --* ]] || die "what is '$1'? Options of links begin with --"
    name=${1#--}
    if [[ $name = *=* ]]; then
      value=${name#*=} name=${name%%=*}
    else
      [ $# -ge 2 ] || die "$1 needs a value"
      value=$2
      shift
    fi
    shift
    if [ "$name" = host ]; then
      [[ $value =~ ^[0-9]+$ && $value -lt $count ]] || die "--host is '$value', should be 0 to $((count - 1))"
      from=$value to=$value
      continue
    fi
    check_link_option "$name" "$value"
    for ((i = from; i <= to; ++i)); do link[$i:$name]=$value; done
  done
}

load_links() {
  local key value
  while read -r key value; do link[$key]=$value; done <"$folder/links"
}

save_links() {
  local key
  for key in "${!link[@]}"; do echo "$key ${link[$key]}"; done >"$folder/links"
}

# link_words HOST: what is not usual about its link, as options.
link_words() {
  local option
  for option in rtt jitter loss queue tcp; do
    [ -z "${link[$1:$option]:-}" ] || printf ' --%s %s' "$option" "${link[$1:$option]}"
  done
}
