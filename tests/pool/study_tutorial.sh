#!/usr/bin/env bash
# study_tutorial.sh LIBRARY SOLVER: the study of docs/tutorials/study.md outlives a killed run, and its surrogate beats
# that of one run on new viscosities. The page's own test runs the commands as printed, but cannot compare errors.
set -euo pipefail
library=$(realpath "$1") solver=$(realpath "$2")
sources=$(cd "$(dirname "$0")/../.." && pwd)
example=$sources/examples/study
if ! /usr/bin/python3 -c "import matplotlib, mpi4py, torch"; then
  echo "needs Matplotlib, mpi4py and PyTorch"
  exit 77
fi
work=$(mktemp -d)
trap 'jobs -p | xargs -r kill || true; rm -rf "$work"' EXIT
cd "$work"
export GOSSAMER_LIBRARY=$library PYTHONPATH=$sources/bindings/python GOSSAMER_INTERFACE=lo HOME=$work
# Launchers of Open MPI 4 that start together may race to make the same folder, so each gets a TMPDIR of its own.
# shellcheck disable=SC2016  # The inner shell expands it.
two_ranks=(sh -c 'TMPDIR=$(mktemp -d -p "$0") exec mpirun.openmpi --oversubscribe --bind-to none -n 2 "$@"' "$work")

# solve STUDY: a run for each viscosity that comes in, four at a time.
solve() { xargs -P 4 -n 1 "${two_ranks[@]}" "$solver" "$1"; }

"${two_ranks[@]}" /usr/bin/python3 -B "$example/train.py" ./forty_runs 40 >forty_runs.log &
seq 0.005 0.001 0.024 | solve ./forty_runs
killed=0
"${two_ranks[@]}" "$solver" ./forty_runs 0.025 crash >crash.log 2>&1 || killed=$?
[ $killed = 137 ] || { cat crash.log; exit 1; }
seq 0.026 0.001 0.044 | solve ./forty_runs
wait $!
diff forty_runs.log - <<<"runs: 39 finished, 1 lost"

"${two_ranks[@]}" /usr/bin/python3 -B "$example/train.py" ./one_run 1 >one_run.log &
solve ./one_run <<<0.025
wait $!
diff one_run.log - <<<"runs: 1 finished, 0 lost"

/usr/bin/python3 -B "$example/compare.py" ./unseen 8 forty_runs.pt one_run.pt >errors &
seq 0.0075 0.005 0.043 | solve ./unseen
wait $!
cat errors
[ -s unseen.png ]
# The study's largest error is below the other's smallest.
awk '$1 == "forty_runs:" { study = $6 } $1 == "one_run:" { one = $4 } END { exit !(study < 6 && study < one) }' errors
