#!/usr/bin/env bash
# surrogate.sh [--all] [--epochs N] [--markdown] <lammps_surrogate> <mpirun> [options of mpirun…]
# Checks that the surrogate potential of a LAMMPS simulation learns under codecs as well as without. Trains it for three
# seeds, and prints the error of the energy on held-out snapshots, mean over the seeds, beside that of dense training.
# Fails when a codec's error exceeds that of dense training by more than its limit. --all: prints every codec of the
# library, and judges none. --markdown: prints the results as a table.
set -euo pipefail

seeds=(1 2 3)
epochs=12
style=text
every=0
while [ $# -gt 0 ]; do
  case $1 in
    --all) every=1; shift ;;
    --epochs) epochs=$2; shift 2 ;;
    --markdown) style=markdown; shift ;;
    *) break ;;
  esac
done
program=$(realpath "$1")  # the runs have a folder of their own
shift
mpirun=("$@")

# Each line: Adam's momentum; codec; by how many percent its error may exceed that of dense training with momentum.
# Codecs that round far below the noise of batches: 5. Codecs that claim no loss: 15, while dense training for two
# thirds of the time is 24 % worse. Codecs whose papers allow a classifier to lose 2 % of accuracy: 25. These limits were
# set after two seeds had been seen: they guard the results as they are, and follow from no theory.
judged="
0.9 identity 0
0.9 bf16 5
0.9 int8 5
0.9 natural 5
0.9 qsgd 15
0.9 terngrad 25
0.9 powersgd:rank=4 15
0.9 topk:ratio=0.01 15
"
# Momentum is 0 where codecs have their own, or where error feedback holds an entry back for long.
every_codec="
0.9 identity -
0 identity -
0.9 fp16 -
0.9 bf16 -
0.9 fp8 -
0.9 int8 -
0.9 int4 -
0.9 dettmers8 -
0.9 inceptionn -
0.9 natural -
0.9 efsign -
0 efsign -
0 onebit -
0.9 3lc -
0 3lc -
0.9 terngrad -
0.9 qsgd -
0.9 natural_dithering -
0.9 lpc -
0.9 thc -
0.9 signsgd -
0 signum -
0 topk:ratio=0.01 -
0.9 threshold:v=0.001 -
0 aji:ratio=0.01 -
0 dgc:ratio=0.01,warmup=100 -
0.9 sgc:ratio=0.01 -
0 variance -
0 stc:ratio=0.01 -
0 qsparse:ratio=0.01 -
0.9 wangni:ratio=0.1 -
0 gtopk:ratio=0.01 -
0 oktopk:ratio=0.01 -
0 strom:tau=0.001 -
0 dryden:ratio=0.01 -
0 sketchml:ratio=0.01 -
0 randomk:ratio=0.1 -
0 randomblock:ratio=0.1 -
0 sketch -
0.9 powersgd:rank=4 -
0.9 lowrank:rank=4 -
0.9 gradzip:rank=4 -
0.9 gradiveq:refresh=20 -
0.9 gradiveq:refresh=20,ef=on -
0.9 atomo:budget=0.1 -
0.9 atomo:budget=0.1,basis=svd -
"
table=$judged
[ "$every" = 0 ] || table=$every_codec

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
grep . <<< "$table" > methods
mapfile -t momenta < <(cut -d ' ' -f 1 methods | sort -u)

# node=off: bytes as on a host for each rank.
for seed in "${seeds[@]}"; do
  for momentum in "${momenta[@]}"; do
    mapfile -t codecs < <(awk -v momentum="$momentum" '$1 == momentum { print $2 }' methods)
    if ! "${mpirun[@]}" "$program" --hidden 256,128 --epochs "$epochs" --momentum "$momentum" --seed "$seed" \
      --config node=off --codecs "${codecs[@]}" > run.out 2>&1; then
      cat run.out
      echo "Training with seed $seed and momentum $momentum failed"
      exit 1
    fi
    # The table at the end: codec, RMSE, MB sent, ratio, …
    awk -v momentum="$momentum" '/^codec / { table = 1 } /^ratio:/ { table = 0 }
      table && $2 ~ /^[0-9.naif-]+$/ { print momentum, $1, $2, $4 }' run.out >> results
  done
done

awk -v seeds="${#seeds[@]}" -v style="$style" '
  function rmse(key) { return runs[key] ? sprintf("%.1f", sum[key] / seeds) : "" }
  FNR == NR { order[++count] = $1 " " $2; allowed[$1 " " $2] = $3; next }
  { key = $1 " " $2; sum[key] += $3; list[key] = list[key] (key in ratio ? ", " : "") $3; ratio[key] = $4; runs[key]++ }
  END {
    text = "%-32s %8s %6s %8s %9s %8s  %s\n"
    if (style == "markdown") {
      print "| codec | fewer bytes | RMSE (meV/atom), Adam with momentum | without |"
      print "|---|---:|---:|---:|"
    } else {
      printf text, "codec", "momentum", "ratio", "RMSE", "to dense", "allowed", "of each seed"
    }
    dense = sum["0.9 identity"]
    for (i = 1; i <= count; ++i) {
      key = order[i]
      split(key, part, " ")
      if (runs[key] != seeds) { print "surrogate: no result of " key > "/dev/stderr"; failed = 1; continue }
      loss = 100 * (sum[key] / dense - 1)
      limit = allowed[key]
      if (style != "markdown") {
        printf text, part[2], part[1], ratio[key], sprintf("%.2f", sum[key] / seeds), sprintf("%+.1f %%", loss),
          limit == "-" ? "-" : limit " %", list[key]
      } else if (!shown[part[2]]++) {
        printf "| `%s` | %s | %s | %s |\n", part[2], ratio[key], rmse("0.9 " part[2]), rmse("0 " part[2])
      }
      if (limit != "-" && !(loss <= limit)) {
        printf "surrogate: %s ends %.1f %% above dense; it may end %s %%\n", part[2], loss, limit > "/dev/stderr"
        failed = 1
      }
    }
    exit failed
  }' methods results
