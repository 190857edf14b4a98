#!/usr/bin/env bash
# surrogate_gossip.sh [-s "SEED…"] [-r RATE] [PROGRAM]
# Trains the LAMMPS surrogate by all-reduces and by every kind of gossip, once for each SEED [1 2 3]. The ranks are on
# four hosts that netlab.sh emulates (as root), with links of RATE [100mbit]. Prints a table of
# bytes and errors. Takes a quarter of an hour for each seed.
# PROGRAM is lammps_surrogate, by default that of the release preset.
set -euo pipefail
root=$(realpath "$(dirname "$0")/../..")

seeds=(1 2 3)
rate=100mbit
while getopts "s:r:h" option; do
  case $option in
    s) read -ra seeds <<< "$OPTARG" ;;
    r) rate=$OPTARG ;;
    *) sed -n '2,6s/^# //p' "$root/scripts/figures/surrogate_gossip.sh"; exit 2 ;;
  esac
done
shift $((OPTIND - 1))
program=$(realpath "${1:-$root/build/release/examples/lammps_surrogate/lammps_surrogate}")
cd "$root"
[ -x "$program" ] || { echo "surrogate_gossip: there is no $program" >&2; exit 2; }
netlab=(scripts/labs/netlab.sh -l surrogate -s 10.79.0)

# Each line: steps in an epoch; codecs, each of which makes a row of the table; configuration. The last two lines
# exchange nothing.
runs="
50 identity,topk:ratio=0.01
25 identity
10 identity
2 identity
50 mix+topk:ratio=0.01,mix+topk:ratio=0.1,mix+efsign mixing=choco
75 mix+topk:ratio=0.01 mixing=choco
50 mix+identity mixing=average
50 mix+identity mixing=average weights=lazy
50 mix+identity mixing=push-sum topology=exponential
50 mix+identity mixing=push-sum topology=exponential weights=lazy
50 mix+identity mixing=mean every=4
50 mix+identity mixing=mean every=20 outer=nesterov
50 push+identity topology=exponential
50 push+identity topology=exponential staleness=1
50 push+identity mixing=pairwise
150 push+identity topology=exponential
150 push+identity topology=exponential weights=lazy
50 mix+identity mixing=mean every=1000000
150 mix+identity mixing=mean every=1000000
"

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
"${netlab[@]}" up 4 "$rate"
trap '"${netlab[@]}" down; rm -rf "$folder"' EXIT

count=$(grep -c . <<< "$runs")
for seed in "${seeds[@]}"; do
  number=0
  while read -r steps codecs config; do
    [ -n "$steps" ] || continue
    number=$((number + 1))
    [ ! -t 2 ] || echo "seed $seed, run $number of $count: $codecs, $steps steps an epoch, $config" >&2
    # shellcheck disable=SC2086  # a list of codecs
    if ! "${netlab[@]}" openmpi 4 -- "$program" --hidden 256,128 --epochs 30 --seed "$seed" \
      --steps "$steps" --codecs ${codecs//,/ } --config "$config" --output "$folder/$seed.$number" \
      > "$folder/out" 2>&1 < /dev/null; then
      cat "$folder/out" >&2
      exit 1
    fi
    awk -v steps="$steps" -v config="$config" '/^codec / { table = 1 } /^ratio:/ { table = 0 }
      table && $2 ~ /^[0-9.naif-]+$/ { print steps * 30 "\t" $1 "\t" config "\t" $2 "\t" $3 }' \
      "$folder/out" >> "$folder/rows"
  done <<< "$runs"
done

awk -F '\t' '
  BEGIN {
    print "| codec | configuration | steps | fewer bytes | RMSE (meV/atom) |"
    print "|---|---|---:|---:|---:|"
  }
  {
    key = $1 FS $2 FS $3
    if (!(key in runs)) order[++rows] = key
    ++runs[key]
    rmse[key] += $4; sent[key] += $5
  }
  END {
    dense = sent[order[1]]
    for (i = 1; i <= rows; ++i) {
      key = order[i]
      split(key, part, FS)
      n = runs[key]
      printf "| `%s` | %s | %d | %s | %.1f |\n", part[2], part[3] == "" ? "" : "`" part[3] "`", part[1],
        part[3] ~ /every=1000000/ ? "-" : sprintf("%.1f", dense / sent[key]), rmse[key] / n
    }
  }' "$folder/rows"
