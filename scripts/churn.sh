#!/usr/bin/env bash
# scripts/churn.sh [MINUTES [SLOWER]]
# Eight hosts with links of 100 Mbit/s and 10 ms train for so many minutes [60], while every four seconds a rank is
# killed, stopped or cut off, the network splits, a rank returns or a new one comes. Fails if they hang, differ in a bit
# or train a batch twice, and prints what the events have cost. With SLOWER [1] links, sleep and events take so many
# times as long, and the figures are scaled back: then the cores, which all hosts share, matter less. Needs root.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
[[ $# -le 2 && ${1:-60}${2:-1} =~ ^[0-9.]+$ ]] || { usage >&2; exit 2; }
build release members_worker
/usr/bin/python3 -B "$root/tests/members/churn.py" --floor --minutes "${1:-60}" --slower "${2:-1}"
