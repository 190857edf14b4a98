#!/usr/bin/env bash
# scripts/labs/churn.sh [MINUTES [SLOWER]]
# Eight hosts with links of 100 Mbit/s and 10 ms train for so many minutes [60], while every four seconds a rank is
# killed, stopped or cut off, the network splits, a rank returns or a new one comes. Fails if they hang, differ in a bit
# or train a batch twice, or if an event costs the members more than 0.5 s at the median. With SLOWER [1] links, sleep
# and events take so many times as long, and the figures are scaled back: then the cores, which all hosts share, matter
# less. MEMBERS_WORKER may name a copy of members_worker, beside a copy of the library. Needs root.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
[[ $# -le 2 && ${1:-60}${2:-1} =~ ^[0-9.]+$ ]] || { usage >&2; exit 2; }
if [ -n "${MEMBERS_WORKER:-}" ]; then
  LD_LIBRARY_PATH=$(dirname "$MEMBERS_WORKER")
  export LD_LIBRARY_PATH
else
  build release members_worker
fi
/usr/bin/python3 -B "$root/tests/members/churn.py" --floor --goal 0.5 --minutes "${1:-60}" --slower "${2:-1}"
