#!/usr/bin/env bash
# without_ucx_check.sh GOSSAMER GOSSAMER_BUILT_WITHOUT_UCX: sums and messages of a build without UCX, of a usual build on a
# machine without UCX, and of jobs in which only some ranks have UCX. Exit code 77 if there are no network namespaces.
set -euo pipefail
gossamer=$1 built_without=$2
here=$(cd "$(dirname "$0")" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
sum=(perf --check -b 64 -e 256K -f 64 -n 1 -w 0)

# The loader takes the first file of that name, and gives up on an empty file.
touch "$work/libucp.so.0"
printf '#!/usr/bin/env bash\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$work" "$gossamer" >"$work/finds_none"
chmod +x "$work/finds_none"

# expect passes|fails WORDS COMMAND…: the command ends so, and prints the words.
expect() {
  local outcome=passes
  timeout 60 "${@:3}" >"$work/said" 2>&1 || outcome=fails
  [ $outcome != "$1" ] || ! grep -q -- "$2" "$work/said" || return 0
  cat "$work/said"
  echo "Expected that this $1, and says '$2': ${*:3}"
  exit 1
}

# alone PROGRAM CURE
alone() {
  expect passes 'transport auto: tcp, without UCX' "$1" "${sum[@]}" --ranks 3
  expect passes 'transport tcp' "$1" "${sum[@]}" --ranks 3 --codec int8 --config node=off
  expect passes 'transport tcp' env UCX_TLS=tcp,sm "$1" "${sum[@]}" --ranks 2 --op mix
  expect fails "transport ucx: .*$2.*transport=tcp" "$1" "${sum[@]}" --ranks 2 --transport ucx
  expect passes "not usable here: .*$2" "$1" info
}
alone "$built_without" 'build Gossamer again'
alone "$work/finds_none" LD_LIBRARY_PATH

echo "== one rank of a host has no UCX"
# shellcheck disable=SC2016  # the inner shell expands
mixed=(sh -c '[ "$RANK" != "$WITHOUT" ] || exec "$OTHER" "$@"; exec "$0" "$@"' "$gossamer" "${sum[@]}" --config node=off)
export OTHER=$built_without
job=("$here/../support/launch.py" 3 "${mixed[@]}")
WITHOUT=none expect passes 'transport ucx: UCX' "${job[@]}"
WITHOUT=0 expect passes 'transport tcp' "${job[@]}"
WITHOUT=2 expect passes 'transport tcp' "${job[@]}"
WITHOUT=2 expect fails 'has no UCX' "${job[@]}" --transport ucx
WITHOUT=2 UCX_TLS=tcp,sm expect fails 'another rank asks for UCX.* on rank 2 .*transport=tcp' "${job[@]}"

echo "== two hosts"
lab=("$here/../../scripts/labs/netlab.sh" -l "noucx$$" -s 10.76.41)
"${lab[@]}" up 2 none || exit $?
trap '"${lab[@]}" down; rm -rf "$work"' EXIT
hosts=("${lab[@]}" run 2 -- env MASTER_ADDR=10.76.41.1)
WITHOUT=1 expect passes 'transport tcp' "${hosts[@]}" "${mixed[@]}"

# What the kernel would show of adapters.
mkdir -p "$work/rdma/infiniband/mlx5_0/ports/1" "$work/slingshot/cxi/cxi0"
echo '4: ACTIVE' >"$work/rdma/infiniband/mlx5_0/ports/1/state"
# shellcheck disable=SC2016
hosts+=(unshare --mount sh -c 'mount --bind "$0" /sys/class && exec "$@"')
expect passes 'port mlx5_0:1 has a link, but .*no UCX.*All ranks use TCP' "${hosts[@]}" "$work/rdma" "$built_without" "${sum[@]}"
UCX_TLS=rc expect fails 'UCX_TLS=rc asks for RDMA, but .*no UCX' "${hosts[@]}" "$work/rdma" "$built_without" "${sum[@]}"
expect passes 'Slingshot (cxi0).*transport=mpi.*All ranks use TCP' "${hosts[@]}" "$work/slingshot" "$gossamer" "${sum[@]}"
