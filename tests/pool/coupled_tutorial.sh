#!/usr/bin/env bash
# coupled_tutorial.sh LIBRARY: the surrogate of docs/tutorials/coupled.md predicts the field in Fortran. That fails if a
# row or the model has another layout in the two languages. The page's own test runs the restart and the picture.
set -euo pipefail
library=$(realpath "$1")
sources=$(cd "$(dirname "$0")/../.." && pwd)
if ! command -v mpifort.openmpi >/dev/null || ! /usr/bin/python3 -c "import mpi4py, torch"; then
  echo "needs mpifort.openmpi, mpi4py and PyTorch"
  exit 77
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

mpifort.openmpi -O2 -Wall -Werror -fcheck=bounds "$sources"/bindings/fortran/gossamer{.f90,_mpi.F90} \
  "$sources"/examples/coupled/{flow,network,solver}.f90 \
  -L"$(dirname "$library")" -lgossamer "-Wl,-rpath,$(dirname "$library")" -o solver
export GOSSAMER_LIBRARY=$library PYTHONPATH=$sources/bindings/python
mpirun.openmpi --oversubscribe -n 2 ./solver run : -n 2 /usr/bin/python3 -B "$sources/examples/coupled/train.py" run 500 |
  tee log
awk '$1 == "solver:" && $5 == "6," && $(NF - 1) < 50 { learnt = 1 } END { exit !learnt }' log

# A trainer is killed in the middle of its next save, and the job still resumes from the first checkpoint.
dies='
import os, runpy, sys, time, torch
def save(state, path):
    path.write_text("half")
    time.sleep(1)  # The other ranks finish their files.
    os.kill(os.getpid(), 9)
if os.environ["OMPI_COMM_WORLD_RANK"] == "3":
    torch.save = save
runpy.run_path(sys.argv.pop(1), run_name="__main__")'
job=(mpirun.openmpi --oversubscribe -n 2 ./solver run : -n 2 /usr/bin/python3 -B)
if "${job[@]}" -c "$dies" "$sources/examples/coupled/train.py" run 520 >log 2>&1; then exit 1; fi
grep -q "resumed after step 500" log
for steps in 500 520; do
  "${job[@]}" "$sources/examples/coupled/train.py" run $((steps + 20)) | tee log
  grep -q "resumed after step $steps" log
done
