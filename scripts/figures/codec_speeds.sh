#!/usr/bin/env bash
# scripts/figures/codec_speeds.sh hosts | threads | growth | ddp
# Times the release build under the main codecs, in turn, and writes the table into docs/performance.md. Needs root.
#   hosts    ResNet-50's gradients between emulated hosts, beside Open MPI
#   threads  the same gradients on a single rank, with one thread and with two
#   growth   one tensor of 100 MiB, and one of ten times that size; needs 16 GiB of memory
#   ddp      training steps under DistributedDataParallel, beside PyTorch's own hooks
# shellcheck source=scripts/environments.sh
source "$(dirname "${BASH_SOURCE[0]}")/../environments.sh"

case ${1:-} in hosts|threads|growth|ddp) ;; --help|-h) usage; exit ;; *) usage >&2; exit 2 ;; esac
for target in gossamer gossamer_command gossamer-perf-openmpi; do build release $target; done
export LD_LIBRARY_PATH=$root/build/release PYTHONPATH=$root/bindings/python
perf=("$root/build/release/tools/gossamer" perf --json)
codecs=(identity int8 int4 topk:ratio=0.01 powersgd:rank=4)
lab=(chrt -r 1 "$root/scripts/labs/netlab.sh" -l speeds -s 10.77.42)
work=$(mktemp -d)
trap 'rm -rf "$work"; "${lab[@]}" down' EXIT

# milliseconds [PREFIX]: prints the median of the JSON that comes in.
milliseconds() { awk -v key="\"${1:-}median_seconds\":" '$1 == key { printf "%.0f\n", 1e3 * $2 }'; }

# header FIRST_CELL FURTHER_CELL…
header() {
  echo "| $1 |$(printf ' `%s` |' "${codecs[@]}")$([ $# -eq 1 ] || printf ' %s |' "${@:2}")"
  echo "|---|$(printf -- '---:|%.0s' "${codecs[@]}" "${@:2}")"
}

# cells COMMAND…: runs the command under each codec in turn, three times, and prints the medians.
cells() {
  local codec
  rm -f "$work"/times.*
  for codec in "${codecs[@]}" "${codecs[@]}" "${codecs[@]}"; do
    "$@" -c "$codec" | milliseconds >>"$work/times.$codec" || return
  done
  for codec in "${codecs[@]}"; do printf ' %s |' "$(sort -n "$work/times.$codec" | sed -n 2p)"; done
}

# on_hosts HOSTS RATE WORDS
on_hosts() {
  local model=("${perf[@]}" --tensors resnet50) mpi floor times
  "${lab[@]}" up "$1" "$2"
  mpi=$("${lab[@]}" openmpi "$1" -- "${model[@]}" -n 3 -w 1 --against mpi | milliseconds rival_)
  floor=$("${lab[@]}" run "$1" -- /usr/bin/python3 -B "$root/scripts/labs/netlab/timings.py" memory |
    awk '{ print 1e3 * $1 }')
  times=$(cells "${lab[@]}" run "$1" -- "${model[@]}" -n 5 -w 2)
  echo "| $3 |$times $mpi | $floor |"
  "${lab[@]}" down
}

hosts_table() {
  header ms "Open MPI" memory
  on_hosts 4 1gbit "four hosts, 1 Gbit/s"
  on_hosts 2 10gbit "two hosts, 10 Gbit/s"
}

# alone CODEC THREADS
alone() { chrt -r 1 "${perf[@]}" --ranks 1 --tensors resnet50 -n 15 -w 2 -c "$1" --config "threads=$2" | milliseconds; }

threads_table() {
  local codec way
  printf '| ms | `threads=1` | `threads=2` | two processes with `threads=1` |\n|---|---:|---:|---:|\n'
  for codec in "${codecs[@]:1}"; do
    rm -f "$work"/times.*
    for _ in 1 2 3 4 5; do
      for way in 1 2; do alone "$codec" $way >>"$work/times.$way"; done
      { alone "$codec" 1 & alone "$codec" 1; wait; } | sort -n | tail -n 1 >>"$work/times.both"
    done
    echo "| \`$codec\` |$(for way in 1 2 both; do printf ' %s |' "$(sort -n "$work/times.$way" | sed -n 3p)"; done)"
  done
}

growth_table() {
  local size codec times peaks
  header "two hosts, 10 Gbit/s"
  "${lab[@]}" up 2 10gbit
  for size in 100 1000; do
    times='' peaks=''
    for codec in "${codecs[@]}"; do
      times+=" $("${lab[@]}" run 2 -- /usr/bin/time -o "$work/peak" -f %M "${perf[@]}" -b ${size}M -e ${size}M -n 3 -w 2 \
        -c "$codec" | milliseconds) |"
      peaks+=" $(($(head -n 1 "$work/peak") / 1024)) |"
    done
    printf '| %s MiB: time, ms |%s\n| %s MiB: memory of a process, MiB |%s\n' $size "$times" $size "$peaks"
  done
}

ddp_table() {
  local python rate
  python=$(with_torch torch==2.11.0)/bin/python
  for rate in 1gbit 10gbit; do
    "${lab[@]}" up 2 $rate
    timeout 300 "${lab[@]}" run 2 -- "$python" -B "$root/scripts/labs/netlab/ddp_steps.py" >"$work/$rate"
    "${lab[@]}" down
  done
  printf '| ms for a step | 1 Gbit/s | 10 Gbit/s |\n|---|---:|---:|\n'
  paste "$work"/{1,10}gbit | awk -F '\t' '{ print "| " $1 " | " $2 " | " $4 " |" }'
}

"$1_table" | tee "$work/table"
put_table "$root/docs/performance.md" "$1" <"$work/table"
