#!/usr/bin/env bash
# scripts/versions/rdma.sh [quick | UCX [TEST…]]
# Runs the tests over emulated RDMA, and prints a row of a table for each UCX. UCX is `system`, or a version of
# conda-forge, such as 1.18.1 or `newest`; PyPI's wheels of UCX have no verbs. The default is `system` and `newest`. A
# TEST is a name of ctest without "rdma."; the default is all, and for quick `essentials`. Exit code 1 if any fails.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

versions=(system newest) tests='.*'
case ${1:-} in
  '') ;;
  quick) tests=essentials ;;
  system | newest | 1.*) versions=("$1") && [ $# -eq 1 ] || tests=$(IFS='|' && echo "${*:2}") ;;
  *) sed -n '2,5s/^# //p' "$0" >&2; exit 2 ;;
esac
build release >&2

# conda_ucx VERSION: prints the folder with its libraries.
conda_ucx() {
  local package=ucx==$1 folder
  [ "$1" != newest ] || package=$(newest_of_conda ucx) || return
  folder=$(with_conda "$package") || return
  echo "$folder/lib"
}

code=0
for version in "${versions[@]}"; do
  libraries=
  [ "$version" = system ] || libraries=$(conda_ucx "$version")
  log=$logs/rdma-$version.log outcome=passed
  # Only the programs in the lab get these libraries, among which are other versions of the system's.
  GOSSAMER_UCX_LIBRARIES=$libraries ctest --preset release -R "^rdma[.]($tests)\$" >"$log" 2>&1 ||
    { outcome="failed (${log#"$root"/})" code=1; tail -n 100 "$log" >&2; }
  report_skips "$log" || { outcome="not run: see scripts/labs/rdmalab.sh --help" code=1; }
  echo "| RDMA, UCX $version | $outcome |"
done
exit $code
