#!/usr/bin/env bash
# scripts/packaging/wheel.sh [FOLDER]
# Builds the source package and, from that, the Python wheel into FOLDER (default: build/wheels), installs the wheel into
# a new virtual environment, and tries it there. The wheel contains the library, and the libraries that it needs with
# their licences. It uses the system's UCX if there is one. It runs on systems as new as the one where it was built: its
# name says from which glibc on.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in --help|-h) usage; exit ;; esac
folder=$(realpath -m "${1:-$root/build/wheels}")
python=/usr/bin/python3
raw=$root/build/raw-wheel

[ ! -t 1 ] || echo "Building …"
# install_tools FOLDER REQUIREMENT…: of the last package only XLA's headers are needed.
install_tools() { install_packages "${@:1:$#-1}" && "$1/bin/pip" install --no-deps --no-compile "${*: -1}"; }
tools=$(cached install_tools auditwheel build patchelf wheel jaxlib==0.10.2)
rm -rf "$raw"
mkdir -p "$raw/source" "$folder"
quietly wheel-source.log "Packing the sources" "$tools/bin/python" -m build --sdist -o "$folder" "$root/bindings/python"
source=$(ls -t "$folder"/gossamer-*.tar.gz | head -n 1)
tar -xzf "$source" -C "$raw/source" --strip-components 1
# The compiler and its options are those of the release build, whose objects ccache may have.
quietly wheel-build.log "Building" env CC=cc CXX=c++ CCACHE_BASEDIR="$raw/source" "$tools/bin/pip" wheel --no-deps \
  -w "$raw" --config-settings=cmake.define.GOSSAMER_WERROR=ON --config-settings=cmake.define.GOSSAMER_XLA=ON \
  --config-settings=cmake.define.GOSSAMER_UCX=ON "$raw/source"

quietly wheel-repair.log "auditwheel" env PATH="$tools/bin:$PATH" "$tools/bin/auditwheel" repair --exclude 'libcud*' \
  -w "$raw/repaired" "$raw"/gossamer-*.whl

# add_licences WHEEL: writes the wheel to the folder, with the licences of the libraries that auditwheel has packed, as
# Debian's packages have them.
add_licences() {
  local packed file package
  "$tools/bin/python" -m wheel unpack -d "$raw/unpacked" "$1" || return
  for packed in "$raw"/unpacked/*/gossamer.libs/*; do
    packed=${packed##*/}
    file=$(ldconfig -p | awk -v name="${packed%%-*}.so" 'index($1, name) == 1 { print $NF; exit }')
    package=$(dpkg-query -S "$(realpath "$file")" | cut -d : -f 1)
    cp "/usr/share/doc/$package/copyright" "$(echo "$raw"/unpacked/*/*.dist-info/licenses)/$package" || return
  done
  "$tools/bin/python" -m wheel pack -d "$folder" "$raw"/unpacked/*
}
quietly wheel-licences.log "Adding licences" add_licences "$raw"/repaired/*.whl
wheel=$(ls -t "$folder"/gossamer-*.whl | head -n 1)

clean=$(mktemp -d)
trap 'rm -rf "$clean"' EXIT
quietly wheel-install.log "Making a virtual environment" "$python" -m venv "$clean"
quietly wheel-install.log "Installing the wheel" "$clean/bin/pip" install "$wheel"
cd "$clean"
# sum_over TRANSPORT: two ranks make a sum, and `auto` has chosen this transport.
sum_over() {
  local ranks=() rank
  for rank in 0 1; do
    env -u PYTHONPATH -u GOSSAMER_LIBRARY RANK=$rank WORLD_SIZE=2 MASTER_ADDR=127.0.0.1 MASTER_PORT=29790 \
      "$clean/bin/python" -c '
import array, sys, gossamer, gossamer._training.xla
assert gossamer._training.xla.custom_call() is not None
with gossamer.Comm("timeout=20") as comm:
    assert comm.allreduce(array.array("f", [comm.rank + 1.0]))[0] == 3
    assert f"transport {sys.argv[1]}:" in comm.describe(), comm.describe()
' "$1" &
    ranks+=($!)
  done
  for rank in "${ranks[@]}"; do wait "$rank"; done
}
sum_over ucx
# The loader gives up on an empty file, as on a machine without UCX.
touch libucp.so.0
LD_LIBRARY_PATH=$clean sum_over tcp
echo "$wheel: $(du -h "$wheel" | cut -f 1), works in a clean virtual environment, with and without UCX"
