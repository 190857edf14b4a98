#!/usr/bin/env bash
# unbound_check.sh PROGRAM: 17 ranks run on a made-up host on which each core has a cache of its own. They hear once
# that they are not bound, unless they are bound or have set caches=off.
set -euo pipefail
[ "$(nproc)" -gt 1 ] && unshare --mount true 2>/dev/null || exit 77
if [ "${2:-}" != inside ]; then exec unshare --mount "$0" "$1" inside; fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for list in /sys/devices/system/cpu/cpu*/cache/index*/shared_cpu_list; do
  [ -e "$list" ] || exit 77
  core=${list#/sys/devices/system/cpu/cpu}
  echo "${core%%/*}" >"$work/${core%%/*}"
  mount --bind "$work/${core%%/*}" "$list"
done

# warnings COMMAND…: prints how often the ranks warn.
warnings() {
  "$(dirname "$0")/../../support/launch.py" 17 "$@" 2>"$work/said" || { cat "$work/said" >&2; exit 1; }
  grep -c 'not all bound to cores' "$work/said" || true
}
first_core=$(taskset -pc $$ | sed -E 's/.*: ([0-9]+).*/\1/')
said="$(warnings "$1") $(warnings taskset -c "$first_core" "$1") $(warnings env GOSSAMER_CACHES=off "$1")"
[ "$said" = "1 0 0" ] || { echo "Unbound, bound and under caches=off the ranks warn $said times"; exit 1; }
