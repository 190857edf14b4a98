"""What the manual says of srun, on a Slurm of one node. It runs in namespaces of its own, so that no network reaches it
and all of it ends with the test. Exit code 77 without Slurm or without such namespaces."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from fleet import HANG_SECONDS, WORKER, Fleet, Process

RECIPE = ["--mpi=pmi2", "--no-kill", "--kill-on-bad-exit=0", "--wait=0"]
UNSHARE = ["unshare", "--net", "--pid", "--uts", "--ipc", "--mount-proc", "--kill-child"]
PROGRAMS = ["munged", "mungekey", "slurmctld", "slurmd", "salloc", "scancel", "sinfo", "srun", "ip", "unshare"]

# The site ends a step in three ways: when a task fails, a second after the first has ended, and when PMIx loses one.
SITE = """
KillOnBadExit=1
WaitTime=1
MpiDefault=pmix
ClusterName=test
SlurmctldHost=node1
SlurmUser=root
AuthInfo=socket={folder}/munge.socket
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd.pid
TmpFS={folder}
MailProg=/bin/true
ProctrackType=proctrack/linuxproc
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SlurmdParameters=config_overrides
NodeName=node1 CPUs=16
PartitionName=all Nodes=node1 Default=YES
"""

TASK = ["sh", "-c", 'echo "task $SLURM_PROCID is $$"; exec "$@"', "sh"]

until = Fleet().until


def run(*command):
    ended = subprocess.run(command, capture_output=True, text=True, timeout=HANG_SECONDS)
    assert ended.returncode == 0, f"{command}: {ended.stderr}"
    return ended.stdout + ended.stderr


def enter_namespaces():
    """Starts this program again, as the first process of new namespaces."""
    if missing := [each for each in PROGRAMS if not shutil.which(each)]:
        print("not installed:", *missing)
        sys.exit(77)
    if os.getuid() != 0 or subprocess.run([*UNSHARE, "true"]).returncode != 0:
        print("needs root, and the right to make namespaces")
        sys.exit(77)
    os.execvp("unshare", [*UNSHARE, sys.executable, "-B", __file__, "--inside", *sys.argv[1:]])


def make_node(folder):
    (folder / "hosts").write_text("127.0.0.1 localhost\n127.0.0.2 node1\n")
    run("mount", "--bind", folder / "hosts", "/etc/hosts")
    run("mount", "-t", "tmpfs", "tmpfs", "/dev/shm")
    run("hostname", "node1")
    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", "127.0.0.2/8", "dev", "lo")  # with 127.0.0.1 alone Slurm resolves no name


@contextlib.contextmanager
def slurm(folder):
    for name in [each for each in os.environ if re.match("SLURM|SRUN_|SALLOC_|MASTER_|RANK$|WORLD_SIZE$", each)]:
        del os.environ[name]
    os.environ["SLURM_CONF"] = str(folder / "slurm.conf")
    (folder / "slurm.conf").write_text(SITE.format(folder=folder))
    (folder / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1\n")  # v2 would ask systemd for a scope
    folder.chmod(0o755)  # as munged demands
    run("mungekey", f"--keyfile={folder}/munge.key")
    files = [f"--{each}-file={folder}/munge.{each}" for each in ("key", "pid", "seed")]
    daemons = [Process(["munged", "--foreground", f"--socket={folder}/munge.socket", *files], os.environ)]

    def wait_for(condition, what):
        until(lambda: condition() or not all(each.lives for each in daemons), what)
        assert all(each.lives for each in daemons), "".join(each.said for each in daemons)

    try:
        wait_for((folder / "munge.socket").exists, "munged does not start")
        daemons += [Process([each, "-D"], os.environ) for each in ("slurmctld", "slurmd")]
        wait_for(lambda: "idle\n" in run("sinfo", "--format=%T"), "the node does not come up")
        yield
    finally:
        for daemon in daemons:
            daemon.end_all()


class Srun(unittest.TestCase):
    def setUp(self):
        """An allocation for three tasks."""
        self.job = re.search(r"Granted job allocation (\d+)", run("salloc", "--no-shell", "--ntasks=3"))[1]
        self.addCleanup(run, "scancel", self.job)

    def srun(self, tasks, options, *arguments):
        """One Process, which says what all its tasks say."""
        command = ["srun", f"--jobid={self.job}", f"--ntasks={tasks}", *options, *TASK, WORKER]
        step = Process([*command, "config=patience=2 timeout=60", *arguments], os.environ)
        self.addCleanup(step.end_all)
        return step

    def works(self, step, size):
        known = len(step.ended)

        def has_worked():
            self.assertTrue(step.lives, step.said)
            return any(each.rank >= 0 and each.count == size for each in step.ended[known:])

        until(has_worked, f"{size} members make no step")

    def lose_one_of_three(self, options, *arguments):
        step = self.srun(3, options, *arguments)
        self.works(step, 3)
        until(lambda: "task 1 is" in step.said, "task 1 says nothing")
        os.kill(int(re.search(r"task 1 is (\d+)", step.said)[1]), signal.SIGKILL)
        return step

    def all_end_without(self, option, words):
        step = self.lose_one_of_three([each for each in RECIPE if each != option])  # they have no last step
        step.wait()
        self.assertIn(words, step.said)
        return step

    def has_joined(self, newcomer, founders, size):
        self.works(newcomer, size)
        ended = newcomer.ended[-1]
        until(lambda: any(each.step == ended.step for each in founders.ended), "the founders make no step")
        self.assertEqual({each.bits for each in founders.ended if each.step == ended.step}, {ended.bits})

    def test_two_of_three_go_on(self):
        step = self.lose_one_of_three(RECIPE, "steps=200", "sleep=0.02")  # they outlast WaitTime
        step.wait()
        last = [each for each in step.ended if each.step == 199]
        self.assertEqual(sorted((each.rank, each.size) for each in last), [(0, 2), (1, 2)], step.said)
        self.assertEqual(last[0].bits, last[1].bits)

    def test_the_site_ends_all_when_one_fails(self):
        self.all_end_without("--kill-on-bad-exit=0", "Terminating StepId")

    def test_the_site_ends_all_a_while_after_the_first(self):
        self.all_end_without("--wait=0", "First task exited")

    def test_pmix_ends_all_when_it_loses_one(self):
        step = self.all_end_without("--mpi=pmi2", "Error handler invoked")
        self.assertIn("start it with --mpi=pmi2", step.said)

    def test_a_second_srun_joins_without_meet_and_job(self):
        founders = self.lose_one_of_three(RECIPE)
        self.works(founders, 2)
        newcomer = self.srun(1, ["--overlap", *RECIPE])  # the first step holds the processor of its dead task, too
        self.has_joined(newcomer, founders, 3)

    @mock.patch.dict(os.environ, GOSSAMER_JOB="train")
    def test_another_user_with_the_same_name_and_nodes_stays_out(self):
        founders = self.srun(3, RECIPE)
        self.works(founders, 3)
        home = self.enterContext(tempfile.TemporaryDirectory())
        os.chown(home, 65534, 65534)
        keep = "+dac_read_search"  # The build may be among root's files.
        user = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", "--inh-caps", keep]
        variables = {**os.environ, "HOME": home, "SLURM_JOB_ID": self.job, "SLURM_JOB_NODELIST": "node1"}
        stranger = Process([*user, "--ambient-caps", keep, WORKER, "config=patience=2 timeout=60"], variables)
        self.addCleanup(stranger.end_all)
        self.assertEqual((stranger.wait(), stranger.begun), (3, []))
        self.assertIn("has another secret", stranger.said)
        self.works(founders, 3)

    def test_a_single_task_waits_for_the_founders(self):
        newcomer = self.srun(1, ["--overlap", *RECIPE])
        until(lambda: "task" in newcomer.said, "the newcomer does not start")
        self.has_joined(newcomer, self.srun(3, ["--overlap", *RECIPE]), 4)


if __name__ == "__main__":
    if sys.argv[1:2] != ["--inside"]:
        enter_namespaces()
    del sys.argv[1]
    assert os.getpid() == 1, "not in namespaces of its own"
    with tempfile.TemporaryDirectory() as name:
        make_node(Path(name))
        with slurm(Path(name)):
            unittest.main()
