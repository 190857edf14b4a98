# Environments of Python and of conda-forge, with PyTorch, other frameworks, MPIs or tools: sourced, never run. An
# environment's folder is named after what the environment holds and how it was made, so all checkouts share it, and it
# is never stale.
# shellcheck shell=bash
# shellcheck source=scripts/common.sh
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"

# cached RECIPE ARGUMENT…: prints the folder that `RECIPE FOLDER ARGUMENT…` has filled, now or in an earlier run.
cached() {
  local folder
  folder=$cache/environments/$(basename "${2//=/-}")-$({ declare -f "$1" without_cuda; echo "$*"; /usr/bin/python3 -V; } |
    sha256sum | cut -c 1-12)
  mkdir -p "${folder%/*}"
  (
    flock 9
    [ ! -e "$folder/complete" ] || exit 0
    rm -rf "$folder"
    quietly "install-${folder##*/}.log" "Installing ${*:2}" "$1" "$folder" "${@:2}"
    touch "$folder/complete"
  ) 9>"$folder.lock" >&2 || return
  echo "$folder"
}

packages_of() { "$1/bin/python" -c 'import sysconfig; print(sysconfig.get_path("platlib"))'; }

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

install_packages() { /usr/bin/python3 -m venv "$1" && "$1/bin/pip" install "${@:2}"; }

install_torch() {
  local numpy=numpy
  [[ $2 != torch==2.0* ]] || numpy='numpy<2'
  /usr/bin/python3 -m venv "$1" &&
    "$1/bin/pip" install --no-deps "$2" &&
    "$1/bin/pip" install "$numpy" filelock typing-extensions sympy networkx jinja2 fsspec &&
    without_cuda "$(packages_of "$1")/torch/lib"
}

# The last argument is the environment whose packages the new environment sees.
install_over() {
  /usr/bin/python3 -m venv "$1" &&
    packages_of "${*: -1}" >"$(packages_of "$1")/below.pth" &&
    "$1/bin/pip" install "${@:2:$#-2}"
}

# with_packages REQUIREMENT…: prints the folder of an environment with these packages.
with_packages() { cached install_packages "$@"; }

# with_torch torch==VERSION [REQUIREMENT…]: prints the folder of an environment with this PyTorch and these packages.
with_torch() {
  local below
  below=$(cached install_torch "$1") || return
  if [ $# -eq 1 ]; then echo "$below"; else cached install_over "${@:2}" "$below"; fi
}

# newest PACKAGE: prints PACKAGE==VERSION, with the newest version that PyPI has.
newest() {
  local tools
  tools=$(with_packages pip) || return
  "$tools/bin/pip" index versions "$1" 2>/dev/null | sed -nE "1s/^[^ ]* \((.*)\)$/$1==\1/p" | grep . ||
    { echo "pip finds no version of $1: is PyPI in reach?" >&2; return 1; }
}

# conda_tool: prints the program that installs packages of conda-forge.
conda_tool() {
  command -v micromamba || command -v mamba || command -v conda || {
    echo "Packages of conda-forge are needed, but neither micromamba, mamba nor conda is in PATH. Load your site's" \
      "module for conda, or install micromamba, which needs no root: https://mamba.readthedocs.io" >&2
    return 1
  }
}

# newest_of_conda PACKAGE[=VERSION]: prints PACKAGE==VERSION, with the newest such version that conda-forge has.
newest_of_conda() {
  command -v micromamba >/dev/null || { echo "Finding the newest $1 takes micromamba, which is not in PATH" >&2; return 1; }
  micromamba search --override-channels --channel conda-forge "$1" |
    awk -v name="${1%%=*}" '$1 == "Version" && !n++ { print name "==" $2 }' | grep . ||
    { echo "micromamba finds no version of $1: is conda-forge in reach?" >&2; return 1; }
}

from_conda_forge() { "$(conda_tool)" create --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}"; }

# with_conda PACKAGE…: prints the folder of an environment with these packages of conda-forge.
with_conda() {
  conda_tool >/dev/null || return
  cached from_conda_forge "$@"
}

# apt_in FOLDER ARCHITECTURE ARGUMENT…: apt-get for Debian 12 on any processor, with a state of its own in the folder.
apt_in() {
  mkdir -p "$1"/apt/{lists,archives}/partial
  touch "$1/apt/status"
  printf '%s [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian bookworm main\n' \
    deb deb-src >"$1/apt/sources.list"
  apt-get -y -o Dir::State="$1/apt" -o Dir::State::status="$1/apt/status" -o Dir::Cache="$1/apt" \
    -o Dir::Etc::SourceList="$1/apt/sources.list" -o Dir::Etc::SourceParts=- -o APT::Sandbox::User="$(id -un)" \
    -o APT::Architecture="$2" -o APT::Architectures="$2" "${@:3}"
}

unpack_debian() {
  local package
  apt_in "$1" "$2" update && apt_in "$1" "$2" install --download-only --no-install-recommends "${@:3}" || return
  for package in "$1"/apt/archives/*.deb; do dpkg-deb -x "$package" "$1" || return; done
  find "$1" -lname '/*' -exec sh -c 'ln -sfn "$0$(readlink "$1")" "$1"' "$1" {} ';'
  rm -rf "$1/apt"
}

# with_debian ARCHITECTURE PACKAGE…: prints a folder into which these packages are unpacked, with all that they need.
with_debian() { cached unpack_debian "$@"; }

unpack_sources() (
  mkdir -p "$1" && cd "$1" && apt_in "$1" amd64 update && apt_in "$1" amd64 source --download-only "${@:2}" || exit
  rm -f ./*.asc
  for package in "${@:2}"; do
    mkdir "$package" && tar -xf "$package"_*.orig.tar.* -C "$package" --strip-components 1 || exit
  done
  rm -rf apt ./*_*
)

# with_sources PACKAGE…: prints a folder with the makers' sources of these packages, in the versions of Debian 12.
with_sources() { cached unpack_sources "$@"; }
