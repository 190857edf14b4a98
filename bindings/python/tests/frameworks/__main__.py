"""python -m tests.frameworks RANKS MODULE…: runs the tests of these modules, each on all ranks at once."""

import os
import sys

from tests.ranks import run_processes

os.environ.update(GOSSAMER_TIMEOUT="60", OMP_NUM_THREADS="1", TF_CPP_MIN_LOG_LEVEL="2")
names = [f"tests.frameworks.{name}" for name in sys.argv[2:]]
program = "import unittest; unittest.main(None, failfast=True, verbosity=2)"
ended = run_processes(int(sys.argv[1]), program, names, seconds=1200)
for rank, each in enumerate(ended):
    if rank == 0 or each.returncode != 0:
        print(f"== rank {rank}: exit code {each.returncode}\n{each.stderr}")
sys.exit(any(each.returncode != 0 for each in ended))
