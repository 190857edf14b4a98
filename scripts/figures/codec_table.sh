#!/usr/bin/env bash
# scripts/figures/codec_table.sh
# Records gradients of a short training of the surrogate example, and measures codecs on them. Fills the table of all
# codecs in docs/measurements.md, and prints the ratios beside those of the papers. Takes about a minute once built.
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/../common.sh"

case ${1:-} in '') ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac

# Each entry is a codec, and the ratio that its paper reports.
papers=(
  "natural 3.56" "terngrad 20" "qsgd:bits=3 10.7" "qsgd:bits=5 6.4" "qsgd:bits=7 4.6" "thc 8" "signsgd 32" "efsign 32"
  "onebit 32" "dettmers8 4" "fp8 4" "3lc 39" "3lc:sparsity=1.9 107" "inceptionn 15" "aji 100" "dgc 270–600" "stc 1150"
  "strom 1000" "gtopk –" "oktopk –" "sketchml –" "sketch 40" "powersgd:rank=1 243" "powersgd:rank=2 136"
  "powersgd:rank=4 72" "gradiveq –"
)

empty_table_of_papers() {
  local entry
  echo '# Codecs against their papers'
  echo '<!-- headlines: begin -->'
  printf '| codec | paper | ratio, large layers | ring of 8, large layers |\n|---|---:|---:|---:|\n'
  for entry in "${papers[@]}"; do echo "| \`${entry% *}\` | ${entry#* } | ? | ? |"; done
  echo '<!-- headlines: end -->'
}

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
quietly codec-table.log "Recording gradients" mpirun.openmpi -n 8 "$bin/examples/lammps_surrogate/lammps_surrogate" \
  --epochs 10 --codecs identity --record gradients

measure=("$bin/tools/gossamer" codecs --markdown)
for rank in {0..7}; do measure+=(--input "gradients.rank$rank"); done
fill "$root/docs/measurements.md" measured
empty_table_of_papers > papers.md
fill papers.md headlines --at-least 1024
grep '^|' papers.md
echo "The table of all codecs is in docs/measurements.md"
