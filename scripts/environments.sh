# Virtual environments with PyTorch and other frameworks, in build/versions: sourced, never run.
# shellcheck shell=bash
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

environments=$root/build/versions

# without_cuda FOLDER: PyTorch's wheels for Linux want CUDA's libraries, 3 GB for each version, in order to be loaded.
# Puts a library beside PyTorch's own that has all their names, and whose functions return cudaErrorNoDevice.
without_cuda() (
  cd "$1" || exit
  sed -i -E '/^Requires-Dist: (nvidia|cuda|triton)/d' ../../torch-*.dist-info/METADATA  # or pip fetches them later
  nm -D --undefined-only ./*.so | sed -nE 's/^ *U (_*(cu|nccl|nv)[A-Za-z0-9_]*(@.*)?)$/\1/p' | sort -u >no_cuda.names
  sed 's/@.*//; s/.*/int &(void) { return 100; }/' no_cuda.names | sort -u >no_cuda.c
  awk -F@ 'NF == 2 { names[$2] = names[$2] $1 "; " } END { for (v in names) print v " { " names[v] "};" }' \
    no_cuda.names >no_cuda.map
  cc -w -shared -fPIC -fno-builtin -Wl,--version-script=no_cuda.map -o no_cuda.library no_cuda.c
  objdump -p ./*.so | sed -nE 's/^ *NEEDED *(lib(cu|nccl|nv).*)/\1/p' | sort -u |
    while read -r name; do [ -e "$name" ] || ln -s no_cuda.library "$name"; done
)

# installed ENVIRONMENT REQUIREMENT: whether it has the newest version that is wanted.
installed() {
  [ -e "$1/complete" ] &&
    ! "$1/bin/pip" install --dry-run --no-deps --upgrade "$2" 2>/dev/null | grep -q '^Would install'
}

# install ENVIRONMENT REQUIREMENT
install() {
  local numpy=numpy
  [[ $2 != torch==2.0* ]] || numpy='numpy<2'
  rm -rf "$1" &&
    /usr/bin/python3 -m venv "$1" &&
    "$1/bin/pip" install --no-deps "$2" &&
    "$1/bin/pip" install "$numpy" filelock typing-extensions sympy networkx jinja2 fsspec &&
    without_cuda "$("$1/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))')/torch/lib" &&
    touch "$1/complete"
}

# with_torch REQUIREMENT: makes the environment of that name, unless it is there.
with_torch() {
  installed "$environments/$1" "$1" || quietly "install-$1.log" "Installing $1" install "$environments/$1" "$1"
}
