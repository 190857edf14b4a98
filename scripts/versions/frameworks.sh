#!/usr/bin/env bash
# scripts/versions/frameworks.sh [quick] [PART…]
# Tests sharded models, trainers, Keras, JAX and Horovod's calls, and the examples of their pages, with the versions that
# docs/install.md names, which it installs into ~/.cache/gossamer. quick: Keras under PyTorch compiles nothing. The parts
# are sharded, horovod, oldest (both with the oldest PyTorch), trainers, jax, keras-tensorflow, keras-jax, keras-torch and
# pages; the default is all. Prints a row of a Markdown table for each test. Exit status 1 if one has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

frameworks=(keras==3.16.0 tensorflow-cpu==2.22.0 jax==0.10.2)
trainers=(transformers==5.27.1 accelerate==1.16.0 peft==0.22.0 lightning==2.6.6)
oldest=torch==2.8.0
all=(sharded horovod oldest trainers jax keras-tensorflow keras-jax keras-torch pages)
if [ "${1:-}" = quick ]; then shift; else export GOSSAMER_FULL=1; fi
[ $# -gt 0 ] || set -- "${all[@]}"
for part in "$@"; do
  [[ " ${all[*]} " == *" $part "* ]] || { sed -n '2,6s/^# //p' "$0"; exit 2; }
done

# row WHAT COMMAND…
row() {
  local log=frameworks-${1//[^a-zA-Z0-9.]/-}.log outcome=passed
  { "${@:2}" >"$logs/$log" 2>&1 && report_skips "$logs/$log"; } ||
    { outcome="failed (build/logs/$log)" failed=1; tail -n 40 "$logs/$log" >&2; }
  echo "| $1 | $outcome |"
}

# on_ranks ENVIRONMENT RANKS TEST…
on_ranks() (cd "$root/bindings/python" && "$1/bin/python" -B -m tests.frameworks "${@:2}")

torch=$(newest torch)
if [ "$*" = trainers ]; then  # This part needs neither XLA nor any program of the build.
  build release gossamer
else
  environment=$(with_torch "$torch" "${frameworks[@]}")
  configure release
  quietly configure-xla.log "Configuring" cmake --preset release \
    "-DGOSSAMER_XLA_INCLUDE_DIR=$(packages_of "$environment")/jaxlib/include"
  build release
fi

export GOSSAMER_LIBRARY=$root/build/release/libgossamer.so
failed=0
for part in "$@"; do
  case $part in
    sharded)
      row "FSDP, PyTorch ${torch#*==}" on_ranks "$environment" 4 sharded
      row "Islands, PyTorch ${torch#*==}" on_ranks "$environment" 4 islands
      ;;
    trainers) row "Transformers and Lightning" on_ranks "$(with_torch "$torch" "${trainers[@]}")" 2 trainers ;;
    horovod) row "Horovod's calls, PyTorch ${torch#*==}" on_ranks "$environment" 3 horovod_torch ;;
    oldest)
      old=$(with_torch $oldest)
      row "FSDP, PyTorch ${oldest#*==}" on_ranks "$old" 4 sharded
      row "Islands, PyTorch ${oldest#*==}" on_ranks "$old" 4 islands
      row "Horovod's calls, PyTorch ${oldest#*==}" on_ranks "$old" 3 horovod_torch
      ;;
    jax)
      row "JAX" on_ranks "$environment" 2 jax_steps
      GOSSAMER_XLA=off row "JAX without the custom call" on_ranks "$environment" 2 jax_steps
      ;;
    keras-*) KERAS_BACKEND=${part#*-} row "Keras, ${part#*-}" on_ranks "$environment" 2 keras_fit horovod_keras ;;
    pages)
      check=(env "GOSSAMER_PYTHON=$environment/bin/python" /usr/bin/python3 -B)
      row "their pages" "${check[@]}" tests/docs/check_pages.py docs/{fsdp,keras,horovod}.md
      row "their rows in docs/switching.md" "${check[@]}" tests/docs/tables.py
      ;;
  esac
done
exit "$failed"
