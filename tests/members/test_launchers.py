"""What docs/clusters.md says for each launcher: three ranks, of which one is killed, and the others end well."""

import os
import shutil
import subprocess
import unittest
import uuid
from pathlib import Path

from fleet import HANG_SECONDS, WORKER, Fleet, Process
from launch import Job

# Rank 1 is killed when it has said that step 5 has ended, long before the last one.
VICTIM = """
if [ "${RANK:-${PMI_RANK:-$OMPI_COMM_WORLD_RANK}}" != 1 ]; then exec "$@"; fi
exec > >(grep -m 1 -q ' end 5 '; kill -9 $$)
exec "$@"
"""


class Launchers(unittest.TestCase):
    def survives(self, *launcher):
        if not shutil.which(launcher[0]):
            self.fail(f"{launcher[0]} is not installed")
        config = f"config=job={uuid.uuid4().hex} meet=127.0.0.1 patience=2"
        command = [*launcher, "bash", "-c", VICTIM, "bash", WORKER, config, "steps=300"]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS, env=os.environ)
        last = [line.split()[3:5] for line in ended.stdout.splitlines() if " end 299 " in line]
        self.assertEqual(sorted(last), [["0", "2"], ["1", "2"]], ended.stderr)

    def test_open_mpi(self):
        self.survives("mpirun.openmpi", "--oversubscribe", "--enable-recovery", "-n", "3")

    def test_mpich(self):
        job = Job(3)
        os.environ.update(job.variables())
        self.addCleanup(lambda: [os.environ.pop(name) for name in ("MASTER_ADDR", "MASTER_PORT")])
        self.survives("mpirun.mpich", "-n", "3", "sh", "-c", '"$@"; exit 0', "sh")

    def test_torchrun(self):
        torchrun = str(Path(__file__).resolve().parents[1] / "docs/bin/torchrun")
        self.survives(torchrun, "--nproc_per_node", "3", "--no_python", "sh", "-c", '"$@"; exit 0', "sh")


class Sweeps(unittest.TestCase):
    def test_two_runs_of_mpirun_in_one_allocation_stay_apart(self):
        for launcher in ["mpirun.openmpi", "--oversubscribe"], ["mpirun.mpich"]:
            slurm = [f"SLURM_JOB_ID={uuid.uuid4().int}", "SLURM_JOB_NODELIST=localhost"]
            command = [*launcher, "-n", "2", "env", *slurm, WORKER, "config=patience=2", "sleep=0.2"]
            with self.subTest(launcher[0]):
                first = Process(command, os.environ)
                self.addCleanup(first.wait)
                self.addCleanup(first.popen.terminate)
                Fleet().until(lambda run=first: run.ended, "the first run makes no step")
                second = Process([*command, "steps=3"], os.environ)
                self.assertEqual(second.wait(), 0, second.said)
                self.assertEqual({(each.step, each.count) for each in second.ended}, {(0, 2), (1, 2), (2, 2)})


if __name__ == "__main__":
    unittest.main()
