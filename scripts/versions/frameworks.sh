#!/usr/bin/env bash
# scripts/versions/frameworks.sh [quick]
# Tests sharded models, Keras, JAX and Horovod's calls, and the examples of their pages, with the versions that
# docs/install.md names, which it installs into build/versions. quick: Keras under PyTorch compiles nothing. Prints a row
# of a Markdown table for each. Exit status 1 if one has failed.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

frameworks=(keras==3.16.0 tensorflow-cpu==2.22.0 jax==0.10.2)
oldest=torch==2.8.0
case ${1:-} in
  quick) ;;
  "") export GOSSAMER_FULL=1 ;;
  *) sed -n '2,5s/^# //p' "$0"; exit 2 ;;
esac

# row WHAT COMMAND…
row() {
  local log=frameworks-${1//[^a-zA-Z0-9.]/-}.log outcome=passed
  "${@:2}" >"$logs/$log" 2>&1 || { outcome="failed (build/logs/$log)" failed=1; tail -n 40 "$logs/$log" >&2; }
  echo "| $1 | $outcome |"
}

with_torch torch
with_torch $oldest
python=$environments/torch/bin/python
quietly install-frameworks.log "Installing ${frameworks[*]}" "$python" -m pip install "${frameworks[@]}"
configure release
quietly configure-xla.log "Configuring" cmake --preset release \
  "-DGOSSAMER_XLA_INCLUDE_DIR=$("$python" -c 'import jax; print(jax.ffi.include_dir())')"
build release

export GOSSAMER_LIBRARY=$root/build/release/libgossamer.so
failed=0
cd "$root/bindings/python"
on_ranks=(-B -m tests.frameworks)
for name in $oldest torch; do
  version=$("$environments/$name/bin/python" -c 'import importlib.metadata as m; print(m.version("torch"))')
  row "FSDP, PyTorch $version" "$environments/$name/bin/python" "${on_ranks[@]}" 4 sharded
  row "Horovod's calls, PyTorch $version" "$environments/$name/bin/python" "${on_ranks[@]}" 3 horovod_torch
done
row "JAX" "$python" "${on_ranks[@]}" 2 jax_steps
row "JAX without the custom call" env GOSSAMER_XLA=off "$python" "${on_ranks[@]}" 2 jax_steps
for backend in tensorflow jax torch; do
  row "Keras, $backend" env KERAS_BACKEND=$backend "$python" "${on_ranks[@]}" 2 keras_fit horovod_keras
done
cd "$root"
export GOSSAMER_PYTHON=$python
row "their pages" /usr/bin/python3 -B tests/docs/check_pages.py docs/{sharded,keras,horovod}.md
row "their rows in docs/start.md" /usr/bin/python3 -B tests/docs/tables.py
exit "$failed"
