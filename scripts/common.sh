# Shared by the scripts: sourced, never run.
# shellcheck shell=bash
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
running_script=$(realpath -- "$0")  # Scripts change their folder.
logs=$root/build/logs
mkdir -p "$logs"
# What takes long to make and is the same for all checkouts. Deleting the folder loses nothing but time.
# shellcheck disable=SC2034  # for the scripts that source this file
cache=${XDG_CACHE_HOME:-$HOME/.cache}/gossamer

# Open MPI refuses root, and more ranks than cores, unless these are set. Idle ranks yield because they share cores.
export OMPI_MCA_rmaps_base_oversubscribe=1 OMPI_MCA_mpi_yield_when_idle=1 OMPI_MCA_btl_base_warn_component_unused=0
if [ "$(id -u)" = 0 ]; then
  export OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1
fi

# use_ccache: lets builds use it, if it is installed.
use_ccache() {
  command -v ccache >/dev/null || return 0
  export CMAKE_{C,CXX,CUDA}_COMPILER_LAUNCHER="$root/scripts/ccache.sh"
}
use_ccache

# quietly LOG WHAT COMMAND…: runs the command with its output in build/logs/LOG. On failure says that WHAT failed, shows
# the end of the log, and exits.
quietly() {
  local log=$logs/$1 what=$2
  shift 2
  if ! "$@" >"$log" 2>&1; then
    echo "$what failed. The end of $log:"
    tail -n 40 "$log"
    echo "To see it happen: $*"
    exit 1
  fi
}

# usage: prints the comment at the top of the script that calls it.
usage() { sed -n '2,/^[^#]/{/^# shellcheck/d; s/^# //p}' "$running_script"; }

# cannot_run WHY: a script that this machine cannot run ends with 77. That is a skip for ctest, and never a pass.
cannot_run() {
  echo "Skipped: $1" >&2
  exit 77
}

unexpected_skip() { echo "Skipped, which counts as a failure: $1" >&2; }

# skips_in LOG: a line for each skipped test, with ctest's name, or with the name and reason of `unittest --verbose`.
skips_in() { sed -nE "s/^\s*[0-9]+ - (\S+) \(Skipped\).*/\1/p; s/^(.* )?skipped (['\"].*)/\1\2/p" "$1"; }

# report_skips LOG [EXPECTED]: names the skipped tests. Fails unless the regular expression EXPECTED matches each.
report_skips() {
  local skipped code=0
  while read -r skipped; do
    if [[ $skipped =~ ^(${2:-})$ ]]; then
      echo "Skipped, as expected here: $skipped" >&2
    else
      unexpected_skip "$skipped"
      code=1
    fi
  done < <(skips_in "$1")
  return $code
}

# require_tool TOOL: installs all packages that the scripts need if TOOL is missing.
require_tool() { command -v "$1" >/dev/null || "$root/scripts/install_deps.sh"; }

# put_table PAGE NAME: puts what comes in between the page's marks of that name, which stay.
put_table() {
  local begin="<!-- $2: begin -->" end="<!-- $2: end -->" text
  if ! grep -qxF -e "$begin" "$1" || ! grep -qxF -e "$end" "$1"; then
    echo "$1 has no place for the table '$2': it needs the lines $begin and $end" >&2
    exit 1
  fi
  text=$(sed "/^$begin\$/q" "$1" && cat && sed -n "/^$end\$/,\$p" "$1")
  echo "$text" > "$1"
}

# processor: prints its name, for figures that depend on it.
processor() { sed -n '/^model name/{s/^.*: //p;q}' /proc/cpuinfo; }

# configure PRESET [OPTION…]: installs missing packages and configures the preset. `needs` may name fewer packages, by
# an option of install_deps.sh.
configure() {
  "$root/scripts/install_deps.sh" ${needs:+"$needs"}
  use_ccache  # which a fresh machine has only now
  cd "$root"
  quietly "configure-$1.log" "Configuring" cmake --preset "$@"
}

# build PRESET [TARGET [OPTION…]]: installs missing packages, configures the preset and builds it.
build() {
  configure "$1" "${@:3}"
  # Building takes minutes: tells a user at a terminal what is going on.
  [ ! -t 1 ] || echo "Building (log: build/logs/build-$1.log) …"
  quietly "build-$1.log" "Building" cmake --build --preset "$1" ${2:+--target "$2"}
}
