#!/usr/bin/env bash
# scripts/checks/busy.sh [ROUNDS]
# Repeats the tests of deaths, departures and deadlocks so often [3], beside two busy loops for each core. A rank then
# falls behind at places where it never does on an idle host.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
rounds=${1:-3}
[[ $# -le 1 && $rounds =~ ^[0-9]+$ ]] || { usage >&2; exit 2; }
build release ""

loops=()
trap 'kill "${loops[@]}"' EXIT
for ((each = 0; each < 2 * $(nproc); ++each)); do
  while :; do :; done &
  loops+=($!)
done

"$root/scripts/test.sh" release --repeat "until-fail:$rounds" \
  -R '^((calls_|gossip_)?failure|failure_detector|gossip_survivors|members|members_mix|abandon|deadlock)_test$|^members.phases'
/usr/bin/python3 -B "$root/tests/pairs/departures.py" $((20 * rounds))
