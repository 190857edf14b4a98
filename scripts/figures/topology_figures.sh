#!/usr/bin/env bash
# topology_figures.sh [GOSSAMER]
# Draws docs/img/topology_*.svg, and writes the table on the page of gossip graphs. GOSSAMER is the gossamer
# command, by default that of the release preset. Needs Graphviz (apt: graphviz). Takes seconds.
set -euo pipefail
cd "$(dirname "$0")/../.."
gossamer=${1:-build/release/tools/gossamer}

# draw NAME ARGUMENT…: draws the picture NAME by `gossamer topology ARGUMENT…`.
draw() {
  local name=$1
  shift
  "$gossamer" topology "$@" --svg "docs/img/topology_$name.svg" >/dev/null
}

for spec in ring torus:4x2; do
  draw "${spec%%:*}" "$spec" --ranks 8 --hosts 2
done
draw exponential exponential --ranks 8
draw base base:k=1 --ranks 6
draw matching matching:rounds=3 --ranks 8

# row SPEC: prints the topology's row of the table.
row() {
  "$gossamer" topology "$1" --ranks 64 --json | awk -F '": ' -v spec="$1" '
    { sub(/^ *"/, "", $1); sub(/,$/, "", $2); value[$1] = $2 }
    END {
      peers = value["least_out_degree"]
      if (value["most_out_degree"] != peers) peers = peers " to " value["most_out_degree"]
      printf "| `%s` | %d | %s | %d | %.2g | %d%s |\n", spec, value["period"], peers, value["connections"],
        value["spectral_gap"], value["rounds"], value["exact"] == "true" ? ", exact" : ""
    }'
}

page=docs/reference/methods/gossip_graphs.md
{
  sed '/^<!-- table: begin -->$/q' "$page"
  echo '| 64 ranks | graphs in turn | peers | connections | gap | rounds |'
  echo '|---|---:|---|---:|---:|---|'
  for spec in ring torus:8x8 hypercube complete exponential one-peer-exponential base:k=1 base:k=4 moshpit:8x8 \
    equitopo equitopo:variant=U equitopo:variant=OU matching random-regular small-world grid; do
    row "$spec"
  done
  sed -n '/^<!-- table: end -->$/,$p' "$page"
} > "$page.new"
mv "$page.new" "$page"
