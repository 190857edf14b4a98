#!/usr/bin/env bash
# scripts/figures/codec_table.sh
# Records gradients of a short training of the surrogate example, measures on them the codecs that the tables of
# docs/measurements/checks.md name, and puts the results into these tables. Takes about a minute once built.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac

# fill PAGE NAME OPTION…: measures the codecs of the page's table of that name. The codec of a row is the first `word` in
# it. A column that has a heading of `gossamer codecs --markdown` gets what was measured, except for cells with a dash.
# A heading may end in ", large layers". All other columns stay.
fill() {
  local table=$2.md measured=$2.measured.md spec
  sed "1,/^<!-- $2: begin -->\$/d; /^<!-- $2: end -->\$/,\$d" "$1" > "$table"
  local codecs=()
  while read -r spec; do codecs+=(--codec "$spec"); done < <(sed -n 's/^|[^|`]*`\([^`]*\)`.*/\1/p' "$table")
  "${measure[@]}" "${@:3}" "${codecs[@]}" > "$measured"
  awk -F ' *[|] *' -v OFS=' | ' '
    /^\| codec/ { names = $0; gsub(/, large layers/, "", names); split(names, heading) }
    FNR == NR { for (i = 3; i < NF; ++i) value[$2, heading[i]] = $i; next }
    /^\|[^|`]*`/ {
      split($2, words, "`")
      spec = "`" words[2] "`"
      for (i = 3; i < NF; ++i) {
        if ($i != "–" && (spec, heading[i]) in value) $i = value[spec, heading[i]]
      }
      gsub(/^ | $/, "")
    }
    { print }' "$measured" "$table" | put_table "$1" "$2"
}

build release lammps_surrogate
build release gossamer_command
bin=$root/build/release
mkdir -p "$root/out/codec_table"
cd "$root/out/codec_table"
quietly codec-table.log "Recording gradients" mpirun.openmpi -n 4 "$bin/examples/lammps_surrogate/lammps_surrogate" \
  --epochs 10 --codecs identity --record gradients

measure=("$bin/tools/gossamer" codecs --markdown)
for rank in 0 1 2 3; do measure+=(--input "gradients.rank$rank"); done
fill "$root/docs/measurements/checks.md" measured
fill "$root/docs/measurements/checks.md" headlines --at-least 1024
echo "The tables are in docs/measurements/checks.md"
