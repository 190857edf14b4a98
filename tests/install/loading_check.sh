#!/usr/bin/env bash
# loading_check.sh LIBRARY: the library leaves its process as it was, and loads UCX late and from one folder.
set -euo pipefail
library=$1
here=$(cd "$(dirname "$0")" && pwd)
work=$(realpath "$(mktemp -d)")
trap 'rm -rf "$work"' EXIT
# shellcheck disable=SC2086  # a list of names
unset ${!UCX_@} LD_LIBRARY_PATH
cd "$work"
export HOME=$work
by_ucx=transport=ucx:tls=self

compile() { cc -I "$here/../../include" "$here/loading.c" -ldl -o "$@"; }
# expect PATTERN COMMAND…: the command's different lines, joined by semicolons, match the pattern.
expect() {
  local said
  said=$("${@:2}" | uniq | paste -sd ';')
  # shellcheck disable=SC2053  # a pattern
  [[ $said == $1 ]] || { printf 'Expected: %s\nGot:      %s\nFrom:     %s\n' "$1" "$said" "${*:2}" && exit 1; }
}

compile plain
system=$(./plain "$library" $by_ucx | sed -n '1s/^created: UCX from //p')
expect "created: UCX from $system" ./plain "$library" $by_ucx
expect "created: UCX from $system" env UCX_MEM_EVENTS=yes ./plain "$library" $by_ucx

echo "== only settings for UCX make other transports load it"
if [ ! -e /etc/ucx/ucx.conf ]; then
  expect '' ./plain "$library" transport=tcp
  expect '' ./plain "$library" transport=inproc
fi
echo UCX_TCP_PORT_RANGE=20000-29000 >ucx.conf
expect "created: UCX from $system" ./plain "$library" transport=tcp
rm ucx.conf

echo "== a program with a UCX of its own, such as conda's Python"
mkdir own half
cp -L "$system"/libuc{m,s,t,p}.so.0 own
cp -L "$system"/libucp.so.0 half
for tags in --disable-new-dtags --enable-new-dtags; do
  compile with_path "-Wl,$tags,-rpath,$work/own"
  expect "created: UCX from $work/own" ./with_path "$library" $by_ucx
done

echo "== a process that has parts of UCX already"
expect "loaded: UCX from $work/own;created: UCX from $work/own" \
  env LD_PRELOAD="$work/own/libucm.so.0 $work/own/libucs.so.0" ./plain "$library" $by_ucx
expect "*mixes two installations of UCX, $work/half/libucp.so.0 and $system/*" \
  env LD_PRELOAD="$work/half/libucp.so.0" ./plain "$library" $by_ucx

echo "== a variable that is set while UCX is being loaded"
mkdir setting
cp own/libuc{m,s,t}.so.0 setting
echo 'int setenv(const char*, const char*, int);
  __attribute__((constructor)) void set(void) { setenv("SET_WHILE_LOADING", "1", 1); }' |
  cc -shared -fPIC -x c - -x none -Wl,--no-as-needed own/libucp.so.0 -o setting/libucp.so.0
expect "*kept: yes $work" env LD_LIBRARY_PATH="$work/setting" UCX_MEM_EVENTS=yes ./plain "$library" transport=tcp
