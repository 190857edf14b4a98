#!/usr/bin/env bash
# torchrun_check.sh GOSSAMER PROGRAM: the real torchrun starts programs that meet by the environment. It takes the port
# in MASTER_PORT. Exit code 77 where there is no torchrun.
set -euo pipefail
gossamer=$1 program=$2 port=$MASTER_PORT
unset MASTER_PORT
command -v torchrun >/dev/null || { echo "needs torchrun (Debian: python3-torch)"; exit 77; }

# Under Python 3.11 the torchrun of Debian 12 stumbles over its own defaults for --redirects and --tee: ask them for a
# rank that is not there.
start() { torchrun --redirects 9:1 --tee 9:1 --nproc_per_node 3 "$@"; }

echo "== torchrun listens on MASTER_PORT itself"
# shellcheck disable=SC2016  # the ranks expand
start --master_port "$port" --no_python sh -c '"$0" && "$1" perf --check -b 64 -e 64K -f 128 -n 2 -w 1' \
  "$program" "$gossamer"

echo "== torchrun leaves MASTER_PORT to its workers"
# As --standalone, which has one port for all jobs.
start --rdzv_backend c10d --rdzv_endpoint "localhost:$port" --rdzv_id "$$" --no_python "$program"
