#!/usr/bin/env bash
# scripts/figures/codec_speeds.sh hosts | threads | growth | ddp
# Times the release build under the main codecs. Needs root.
#   hosts, threads, ddp   these parts of measure.sh, which writes the tables into docs/measurements.md
#   growth                prints time and memory for tensors of 100 MiB and of 1000 MiB; needs 16 GiB of memory
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in
  hosts|threads|ddp) exec "$root/scripts/figures/measure.sh" "$1" ;;
  growth) build release gossamer_command; exec /usr/bin/python3 -B "$root/scripts/figures/timing_tables.py" growth ;;
  --help|-h) usage ;;
  *) usage >&2; exit 2 ;;
esac
