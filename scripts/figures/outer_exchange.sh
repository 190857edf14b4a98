#!/usr/bin/env bash
# scripts/figures/outer_exchange.sh [rivals | threads | sizes]…
# Measures the time and the host memory of an outer exchange under PyTorch, and prints a table. It needs root.
#   rivals   Outer, Group and a plain DiLoCo over Gloo: two ranks on one host, and on two hosts at 1 Gbit/s
#   threads  one rank with one and with two threads
#   sizes    30 and 300 million weights, which take 17 GB
# The default is all parts. GOSSAMER_LIBRARY may name the library.
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

[ $# -gt 0 ] || set -- rivals threads sizes
for part in "$@"; do
  case $part in rivals | threads | sizes) ;; --help | -h) usage; exit ;; *) usage >&2; exit 2 ;; esac
done
[ -n "${GOSSAMER_LIBRARY:-}" ] || build release gossamer >&2
export GOSSAMER_LIBRARY=${GOSSAMER_LIBRARY:-$root/build/release/libgossamer.so} PYTHONPATH=$root/bindings/python
python=$(with_torch torch==2.16.0)/bin/python
lab=("$root/scripts/labs/netlab.sh" -l outer -s 10.77.41)
trap '"${lab[@]}" down' EXIT
"${lab[@]}" up 2 1gbit >/dev/null

# row HOSTS RANKS THREADS MILLIONS WAY [KEY]
row() {
  local rank=(env "OMP_NUM_THREADS=$3" GLOO_SOCKET_IFNAME=eth0 TORCH_CPP_LOG_LEVEL=ERROR timeout 600 chrt -r 1
    "$python" -B "$root/scripts/figures/outer_exchange.py" "$4e6" "$5" "threads=$3 log=error ${6:-}")
  printf '| %s | %s | %s | %s | %s | ' "$5${6:+, \`$6\`}" "$4" "$1" "$2" "$3"
  if [ "$1" = "$2" ]; then
    "${lab[@]}" run "$1" -- "${rank[@]}"
  else
    # shellcheck disable=SC2016  # for the inner shell
    "${lab[@]}" on 0 -- bash -c 'export WORLD_SIZE=2; RANK=1 "$@" & RANK=0 "$@" && wait $!' ranks "${rank[@]}"
  fi
}

echo "| way | million weights | hosts | ranks | threads of a rank | s | bytes per parameter | more while saving |"
echo "|---|---:|---:|---:|---:|---:|---:|---:|"
for part in "$@"; do
  case $part in
    rivals)
      for hosts in 1 2; do
        row $hosts 2 1 100 DiLoCo
        row $hosts 2 1 100 Outer outer=nesterov
        row $hosts 2 1 100 Outer
      done
      row 2 2 1 100 Group
      ;;
    threads) for threads in 1 2; do row 1 1 $threads 100 Outer; done ;;
    sizes) for millions in 30 300; do row 1 2 1 $millions Outer; done ;;
  esac
done
