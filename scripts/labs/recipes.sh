#!/usr/bin/env bash
# scripts/labs/recipes.sh [lightning] [mace] [deepmd]
# Trains with the programs of examples/recipes on one host, and on four with links of 100 Mbit/s, with the same samples
# in a step. Prints their errors and seconds. Installs them into ~/.cache/gossamer. Needs root.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
[ $# -gt 0 ] || set -- lightning mace deepmd
for name in "$@"; do [[ $name =~ ^(lightning|mace|deepmd)$ ]] || { usage >&2; exit 2; }; done
recipes=$root/examples/recipes
lab=("$root/scripts/labs/netlab.sh" -l 83 -s 10.83.0)

# environment REQUIREMENT…: sets $python. DeePMD-kit is built for this PyTorch.
environment() { python=$(with_torch torch==2.11.0 "$@")/bin/python; }

[ -n "${GOSSAMER_LIBRARY:-}" ] || build release gossamer
export GOSSAMER_LIBRARY=${GOSSAMER_LIBRARY:-$root/build/release/libgossamer.so} PYTHONPATH=$root/bindings/python
export GLOO_SOCKET_IFNAME=eth0 OMP_NUM_THREADS=1 LOCAL_RANK=0

# on_hosts PROGRAM ARGUMENT…: one rank on each of $hosts hosts, as torchrun would start it. Sets $seconds.
on_hosts() {
  local begin=$SECONDS
  # shellcheck disable=SC2016  # the inner shell expands
  quietly "recipe-$name-$hosts.log" "$name on $hosts hosts" "${lab[@]}" run "$hosts" -- \
    sh -c 'GROUP_RANK=$RANK TORCHELASTIC_RUN_ID=recipe LOCAL_WORLD_SIZE=1 exec "$@"' sh "$python" "$recipes/$1" "${@:2}"
  seconds=$((SECONDS - begin))
}

# Each sets $error.
lightning() {
  on_hosts train_lightning.py
  error=$(grep -o '[0-9.]* meV/atom' "$logs/recipe-$name-$hosts.log" | tail -n 1)
}
mace() {
  on_hosts train_mace.py --name "hosts$hosts" --distributed --launcher torchrun --device cpu --default_dtype float32 \
    --train_file training.xyz --valid_file validation.xyz --E0s '{29: 0}' --hidden_irreps 32x0e --r_max 4 --max_ell 2 \
    --batch_size $((4 / hosts)) --valid_batch_size 4 --max_num_epochs 5 --eval_interval 4 --plot False
  error=$(awk -F '|' '/valid_Default *[|]/ { print $4 + 0 " meV/Å" }' "$logs/recipe-$name-$hosts.log" | tail -n 1)
}
deepmd() {
  sed "s/BATCH/$((4 / hosts))/" "$recipes/deepmd.json" >input.json
  on_hosts train_deepmd.py --pt train input.json --skip-neighbor-stat
  error=$("$python" -m deepmd --pt test -m model.ckpt.pt -s validation 2>&1 |
    awk '/Force +RMSE/ { printf "%.1f meV/Å\n", 1000 * $(NF - 1) }' | tail -n 1)
}

work=$(mktemp -d)
trap '"${lab[@]}" down; rm -rf "$work"' EXIT
"${lab[@]}" up 4 100mbit >/dev/null
cd "$work"
for name in "$@"; do
  if [ "$name" = deepmd ]; then  # which wants another e3nn than MACE
    environment 'deepmd-kit[torch]==3.2.0' ase
  else
    environment lightning==2.6.6 mace-torch==0.3.17
  fi
  "$python" "$recipes/copper.py"
  for hosts in 1 4; do
    "$name"
    echo "$name on $hosts host(s): error $error, $seconds s"
  done
done
