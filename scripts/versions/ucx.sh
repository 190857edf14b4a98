#!/usr/bin/env bash
# scripts/versions/ucx.sh [quick | VERSION…]
# Sums between processes and runs the tests of the transport with the system's UCX and with those of PyPI's wheels, and
# compiles the transport with the headers of each. Prints one row of a table for each version. quick: the system's and
# the newest, without the slow tests and the headers. A VERSION is that of a wheel, `newest` or `system`. Exit code 1 if
# any fails.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

quick=${1:-}
versions=(system 1.17.0.post1 1.18.1 1.19.0 1.20.1 1.21.0 newest)  # transport/ucx/ branches at each
selection=(--source-file='*/transport_ucx_test.cpp,*/settings_ucx_test.cpp')
if [ "$quick" = quick ]; then
  versions=(system newest)
  selection=(--test-case='ucx: *,ucx reads*')
elif [ $# -gt 0 ]; then
  versions=("$@")
fi
build release >&2
gossamer=$root/build/release/tools/gossamer
# Every test sets its own configuration: the user's must not change it.
# shellcheck disable=SC2086  # a list of names
unset ${!GOSSAMER_@} ${!UCX_@}

# unpack_wheel FOLDER REQUIREMENT
unpack_wheel() {
  "$(with_packages pip)/bin/pip" download --no-deps --dest "$1" "$2" &&
    /usr/bin/python3 -m zipfile -e "$1"/*.whl "$1" &&
    rm "$1"/*.whl
}

# fetch VERSION: downloads the wheel, unless the cache has it, and prints where its libraries are.
fetch() {
  local wheel=libucx-cu12==$1 folder
  [ "$1" != newest ] || wheel=$(newest libucx-cu12) || return
  folder=$(cached unpack_wheel "$wheel") || return
  echo "$folder/libucx"
}

# alone COMMAND…: runs it in a network namespace with a device of its own and no way out.
alone() {
  # shellcheck disable=SC2016  # the inner shell expands
  unshare --user --map-root-user --net sh -ec '
    ip link set lo up
    ip link add eth0 type veth peer name other
    ip address add 10.75.0.1/24 dev eth0
    ip link set other up
    ip link set eth0 up
    exec "$@"' sh "$@"
}

# try WHAT COMMAND…: adds WHAT to `failures` if the command fails, or if this machine cannot run it.
try() {
  local code=0
  "${@:2}" >"$logs/ucx-$version-$1.log" 2>&1 || code=$?
  [ $code != 77 ] || unexpected_skip "$1"
  [ $code = 0 ] || failures+=("$1")
}

code=0
# check [FOLDER]: prints the row of the UCX in this folder; none: of the system's.
check() {
  local failures=() version=unknown said="$logs/ucx-says" sum file
  export LD_LIBRARY_PATH=${1:+$1/lib}
  version=$(alone "$gossamer" info | sed -n '0,/transport ucx:/s/.*transport ucx: UCX \([0-9.]*\).*/\1/p')
  sum=("$gossamer" perf --ranks 2 --check -b 64 -e 1M -f 128 -n 1 -w 0)
  rm -f "$said"
  try memory alone env "UCX_LOG_FILE=$said" "${sum[@]}"
  try tcp alone env "UCX_LOG_FILE=$said" "${sum[@]}" --transport ucx:tls=self+tcp
  try silence test ! -s "$said"
  try settings alone "$root/tests/transport/settings_check.sh" "$gossamer"
  try networks "$root/tests/transport/networks_check.sh" "$gossamer"
  try survivors alone env "GOSSAMER_LIBRARY=$root/build/release/libgossamer.so" "PYTHONPATH=$root/bindings/python" \
    /usr/bin/python3 -B "$root/tests/transport/survivors_ucx_check.py"
  try tests alone "$root/build/release/tests/gossamer_tests" "${selection[@]}"
  if [ -n "${1:-}" ] && [ "$quick" != quick ]; then
    for file in "$root"/transport/ucx/*.cpp; do
      try "headers-$(basename "$file")" env LD_LIBRARY_PATH= "${CXX:-c++}" -std=c++20 -fsyntax-only \
        "-I$root" "-I$root/include" "-I$1/include" "$file"
    done
  fi
  if [ ${#failures[@]} = 0 ]; then
    echo "| UCX $version | passed |"
  else
    echo "| UCX $version | failed: ${failures[*]} (build/logs/ucx-$version-*.log) |"
    code=1
  fi
}

for wanted in "${versions[@]}"; do
  folder=
  [ "$wanted" = system ] || folder=$(fetch "$wanted")
  check "$folder"
done
exit $code
