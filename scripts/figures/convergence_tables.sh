#!/usr/bin/env bash
# scripts/figures/convergence_tables.sh [TABLE…]
# Trains, and prints the results as tables. Without names all tables, in an hour and a half on two cores.
# With names: digits (half a minute), gossip (two minutes), text, surrogate (a quarter of an hour each),
# surrogate_gossip (three quarters of an hour, as root). Some rows of gossip also go into docs/measurements.md.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
release=build/release
surrogate=$release/examples/lammps_surrogate/lammps_surrogate
declare -A commands=(
  [digits]="$release/tests/convergence/convergence_digits --markdown"
  [gossip]="$release/tests/convergence/convergence_gossip --markdown"
  [text]="$release/tests/convergence/convergence_text --table --markdown"
  [surrogate]="tests/convergence/surrogate.sh --all --epochs 30 --markdown $surrogate mpirun.openmpi --oversubscribe -n 4"
  [surrogate_gossip]="scripts/figures/surrogate_gossip.sh"
)
tables=("$@")
[ $# -gt 0 ] || tables=(digits gossip text surrogate surrogate_gossip)
for table in "${tables[@]}"; do
  [ -n "${commands[$table]:-}" ] || { echo "There is no table '$table': ${!commands[*]}" >&2; exit 2; }
done

page=$root/docs/measurements.md

# rows_of_manual FILE: prints the rows whose method and codec stand in the manual's table of gossip.
rows_of_manual() {
  sed -n '/^<!-- gossip: begin -->$/,/^<!-- gossip: end -->$/p' "$page" |
    awk -F '|' 'FNR == NR { wanted[$2, $3]; next } NF > 1 && ($2, $3) in wanted' - "$1"
}

build release
for table in "${tables[@]}"; do
  log=$logs/$table.md
  read -ra command <<< "${commands[$table]}"
  [ ! -t 1 ] || echo "Training: $table …"
  if ! "${command[@]}" > "$log"; then
    echo "${commands[$table]} failed; its output is in $log"
    exit 1
  fi
  cat "$log"
  if [ "$table" = gossip ]; then
    rows=$(rows_of_manual "$log")
    put_table "$page" gossip <<< "$rows"
  fi
done
