#!/usr/bin/env bash
# scripts/figures/scale_tables.sh [topologies | codecs]
# Writes the simulated tables of docs/measurements.md, by `gossamer simulate` of the release build. Without a name both.
#   topologies   is the same on every machine, and takes some minutes
#   codecs       goes by the speed of this machine's cores, which must be idle, and by the page's speed of TCP
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case $* in ''|topologies|codecs) ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
for table in ${1:-topologies codecs}; do
  /usr/bin/python3 -B "$root/scripts/figures/timing_tables.py" "simulated_$table" | tee "$logs/table-$table.md"
  put_table "$root/docs/measurements.md" "$table" <"$logs/table-$table.md"
done
