#!/usr/bin/env bash
# scripts/labs/homes.sh [STEPS [STEP_SECONDS]]
# Eight hosts with home connections train an attention model by encrypted outer steps in fragments, for so many steps
# [1800] of so many seconds [0.5]: once while each host dies and returns, and once undisturbed. Writes the table and the
# picture of docs/measurements.md, and the processes' output to build/logs/homes/. Needs root.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
[[ $# -le 2 && ${1:-1}${2:-1} =~ ^[0-9.]+$ ]] || { usage >&2; exit 2; }
require_tool gnuplot
build release gossamer
python=$(with_torch torch==2.11.0)/bin/python
export LD_LIBRARY_PATH=$root/build/release PYTHONPATH=$root/bindings/python
table=$(mktemp)
trap 'rm -f "$table"' EXIT
"$python" -B "$root/tests/members/homes.py" --steps "${1:-1800}" --step-seconds "${2:-0.5}" --logs "$logs/homes" \
  --picture "$root/docs/img/homes.svg" | tee "$table"
put_table "$root/docs/measurements.md" homes <"$table"
