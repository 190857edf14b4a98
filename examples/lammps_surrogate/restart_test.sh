#!/usr/bin/env bash
# restart_test.sh <lammps_surrogate> <mpirun> [options of mpirun…]
# Checks that three runs end with the same weights, to the bit, for every codec and by gossip: a run without a
# checkpoint, a run that saves a checkpoint, and a run that continues from it.
set -euo pipefail

program=$1
shift
mpirun=("$@")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

small=(--cells 4 --hidden "96,64" --epochs 4 --steps 12 --batch 128 --steps-per-snapshot 10 --snapshots 2 --replay 5)
small+=(--config mixing=choco --codecs identity bf16 topk:ratio=0.01 powersgd:rank=4 mix+topk:ratio=0.1)
small+=(--outer "every=8 fragments=2 late=3")  # the checkpoint comes in the middle of an exchange

# fail <sentence> <log>…
fail() {
  echo "$1"
  shift
  cat "$@"
  exit 1
}

# train <name> [options]: the last words of the final table's rows are the hashes of the weights.
train() {
  local name=$1
  shift
  "${mpirun[@]}" "$program" "${small[@]}" --output "$name" "$@" > "$name.out" 2>&1 ||
    fail "the $name run failed" "$name.out"
  grep -oE '[0-9a-f]{16}$' "$name.out" > "$name.hashes" || fail "the $name run printed no hashes" "$name.out"
}

train uninterrupted
train saving --checkpoint half --checkpoint-epoch 2
train restarted --restart half

[ "$(sort -u uninterrupted.hashes | wc -l)" -eq 6 ] || fail "expected six codecs with a hash each" uninterrupted.out
for run in saving restarted; do
  cmp -s uninterrupted.hashes "$run.hashes" || fail "the $run run ended with other weights" uninterrupted.out "$run.out"
done

# Rank 1 cannot write its file, so this run ends in the middle of a save under the same name.
mkdir half.rank1.unfinished
if "${mpirun[@]}" "$program" "${small[@]}" --restart half --checkpoint half --checkpoint-epoch 3 > broken.out 2>&1; then
  fail "the save that was to fail has succeeded" broken.out
fi
rmdir half.rank1.unfinished
train recovered --restart half
cmp -s uninterrupted.hashes recovered.hashes || fail "a broken save has cost the checkpoint" broken.out recovered.out

train pooled --pool 100 --checkpoint half --checkpoint-epoch 2
train pooled_again --pool 100 --restart half
if cmp -s uninterrupted.hashes pooled.hashes; then fail "the pool has changed nothing" pooled.out; fi
cmp -s pooled.hashes pooled_again.hashes || fail "the restart with a pool ended with other weights" pooled*.out
echo "uninterrupted, saving and restarted runs end with the same weights: $(tr '\n' ' ' < restarted.hashes)"
