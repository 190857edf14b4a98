#!/usr/bin/env bash
# simulation.sh MPIRUN SURROGATE: the program of docs/tutorials/simulation.md learns, and resumes to the bit.
set -euo pipefail
mpirun=$1 program=$2
here=$(cd "$(dirname "$0")" && pwd)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

fail() {
  echo "$1"
  tail -n 20 -- *.log
  exit 1
}

"$mpirun" -n 3 "$program" whole 250 >whole.log
awk '$2 == "250:" && $4 < 15 { learnt = 1 } END { exit !learnt }' whole.log || fail "the error is not below 15 %"
awk '$1 == "solver:" && $3 < 15 { has_it = 1 } END { exit !has_it }' whole.log || fail "the solver lacks the model"

"$mpirun" -n 3 "$program" resumed 130 >first.log
echo "half a checkpoint" >resumed/200.0  # A job that is killed while it saves leaves such a file.
"$mpirun" -n 3 "$program" resumed 250 >second.log
grep -qx "resumed after step 130" second.log || fail "the second job has not resumed"
cmp whole/weights resumed/weights || fail "the resumed training has other weights"
[ "$(echo resumed/*.?)" = "resumed/250.0 resumed/250.1 resumed/250.2" ] || fail "older checkpoints are left: $(echo resumed/*)"

if "$mpirun" -n 1 "$program" resumed 300 >fewer.log 2>&1; then fail "one rank has taken the checkpoint of three"; fi
grep -q "the checkpoint is of 3 ranks" fewer.log || fail "the refusal does not name the number of ranks"

GOSSAMER_CODEC=int4 "$mpirun" -n 3 "$program" resumed 300 >codec.log
grep -q "^resumed after step" codec.log || fail "int4 has not resumed the run of int8"

tar -xJf "$here/checkpoint-946abea.tar.xz"
"$mpirun" -n 3 "$program" released 250 >released.log
grep -qx "resumed after step 130" released.log || fail "the stored checkpoint has not been resumed"
awk '$2 == "250:" && $4 < 15 { learnt = 1 } END { exit !learnt }' released.log || fail "its error is not below 15 %"
