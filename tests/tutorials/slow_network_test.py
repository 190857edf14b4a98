"""The program of docs/tutorials/slow_network.md does what the page says when machines die, return and resume.

The machines are forks of this process, so PyTorch is imported once.
"""

import os
import pathlib
import re
import signal
import sys
import tempfile
import time
import unittest

import torch

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "examples"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "support"))
import launch  # noqa: E402
import slow_network  # noqa: E402

MACHINES = 4
HANG_SECONDS = 100
ENDLESS = 10**9
PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/tutorials/slow_network.md"


def lines_of_page():
    """The lines that the page promises on four machines, as patterns for any hosts, addresses and numbers."""
    blocks = re.findall(r"finds these lines -->\n```text\n(.*?)```", PAGE.read_text(), re.S)
    lines = "".join(blocks).replace("\n    ", " ").splitlines()
    varying = r"\b(?:ada|bob|cleo|dan)\b|10\.0\.0\.\S+:\d+|\d+"
    return [r"\S+".join(map(re.escape, re.split(varying, line))) for line in lines]


class Machine:
    def __init__(self, folder, variables, steps):
        folder.mkdir(exist_ok=True)
        self.log = folder / "log"
        self.log.write_text("")
        self.process = launch.fork(self._run, folder, steps, variables=variables)

    def _run(self, folder, steps):
        with self.log.open("a") as log:
            os.dup2(log.fileno(), sys.stdout.fileno())
            os.dup2(log.fileno(), sys.stderr.fileno())
        slow_network.train(folder, steps)

    def reports(self):
        """Each step with a checkpoint, and the number of machines at that step."""
        return [tuple(map(int, x)) for x in re.findall(r"step (\d+): (\d+) machines", self.log.read_text())]

    def saved_step(self):
        return torch.load(self.log.with_name("checkpoint.pt"))["scheduler"]["last_epoch"]

    def wait_for(self, machines, after=0):
        deadline = time.monotonic() + HANG_SECONDS
        while not any(step > after and count == machines for step, count in self.reports()):
            assert self.process.is_alive() and time.monotonic() < deadline, self.log.read_text()
            time.sleep(0.01)

    def wait_for_words(self, words):
        deadline = time.monotonic() + HANG_SECONDS
        while words not in self.log.read_text():
            assert self.process.is_alive() and time.monotonic() < deadline, self.log.read_text()
            time.sleep(0.05)

    def send(self, number):
        os.kill(self.process.pid, number)

    def kill(self):
        self.process.kill()
        self.process.join()


class SlowNetwork(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.job = launch.Job(MACHINES)
        self.variables = {
            "GOSSAMER_JOB": self.folder.name,
            "GOSSAMER_PATIENCE": "60",  # A busy host must not look like a dead machine.
        }

    def start(self, rank, steps):
        machine = Machine(self.folder / str(rank), {**self.variables, **self.job.variables(rank)}, steps)
        self.addCleanup(machine.kill)
        return machine

    def test_machines_die_return_and_resume(self):
        machines = [self.start(rank, ENDLESS) for rank in range(MACHINES)]
        machines[0].wait_for(4)
        machines[0].kill()
        machines[1].wait_for(3, after=machines[0].saved_step())
        machines[0] = self.start(0, ENDLESS)
        machines[0].wait_for(4)

        # The whole job ends while machine 0 is down, so that machine has an older checkpoint than the others.
        machines[0].kill()
        machines[1].wait_for(3, after=machines[0].saved_step())
        for machine in machines:
            machine.kill()

        stop = max(machine.saved_step() for machine in machines) + 100
        machines = [self.start(rank, stop) for rank in range(MACHINES)]
        for machine in machines:
            machine.process.join(HANG_SECONDS)
            self.assertEqual(machine.process.exitcode, 0, machine.log.read_text())
            self.assertEqual(machine.reports(), [(stop, 4)])
            self.assertIn(f"resumes at step {stop - 100}, from the checkpoint of rank", machine.log.read_text())

        model = slow_network.make_model()
        first, *others = (torch.load(self.folder / f"{rank}/model.pt") for rank in range(MACHINES))
        for other in others:
            torch.testing.assert_close(other, first, rtol=0, atol=0)
        model.load_state_dict(first)
        self.assertLess(slow_network.error_of(model, *slow_network.make_data(2000, seed=3)), 25)

    def test_the_machines_say_what_the_page_shows(self):
        """A stopped process is as silent as one without a cable."""
        self.variables.update(GOSSAMER_PATIENCE="3", GOSSAMER_MEET="127.0.0.1")
        ada, bob, cleo = (self.start(rank, ENDLESS) for rank in range(3))
        ada.wait_for_words("has waited")
        dan = self.start(3, ENDLESS)
        ada.wait_for(4)
        for machine in ada, bob, dan:
            machine.send(signal.SIGSTOP)
        cleo.wait_for_words("more than half")
        cleo.send(signal.SIGSTOP)
        for machine in ada, bob, dan:
            machine.send(signal.SIGCONT)
        ada.wait_for_words("goes on with 3 of 4 members")
        cleo.send(signal.SIGCONT)
        cleo.wait_for_words("is back")
        bob.send(signal.SIGSTOP)  # Bob might else go on before the kernel has closed the last of ada's connections.
        ada.kill()
        bob.send(signal.SIGCONT)
        said = ada.log.read_text()
        bob.wait_for_words("has died")
        ada = self.start(0, ENDLESS)
        ada.wait_for_words("has joined the")
        bob.wait_for_words("has returned")
        said += "".join(machine.log.read_text() for machine in (ada, bob, cleo, dan))
        self.assertGreater(len(lines_of_page()), 8)
        for line in lines_of_page():
            self.assertRegex(said, line)

    def test_an_epoch_has_each_sample_once(self):
        batches = slow_network.SAMPLES // slow_network.BATCH
        second = torch.cat([slow_network.samples_of(batch) for batch in range(batches, 2 * batches)])
        self.assertEqual(second.sort().values.tolist(), list(range(slow_network.SAMPLES)))


if __name__ == "__main__":
    torch.set_num_threads(1)  # Threads do not survive a fork.
    torch.optim.Adam([torch.zeros(1)])  # The first optimiser imports modules for seconds, which the forks inherit.
    unittest.main()
