"""Processes that wait for long: Ctrl-C ends the wait, and a line says for whom they wait."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
import threading
import unittest
import uuid

import launch

from tests.ranks import HANG_SECONDS, own_modules

PRELUDE = """
import array, os, signal, sys, threading, gossamer
signal.signal(signal.SIGINT, signal.default_int_handler)
rank, data = int(os.environ.get("RANK", -1)), array.array("f", [1] * 8)
config = "timeout=1000 patience=1000 on_failure=shrink meet=127.0.0.1 job=" + os.environ["JOB"]
def soon(number=signal.SIGINT):
    threading.Timer(0.3, os.kill, [os.getpid(), number]).start()
def idle():
    print("idle", flush=True)
    sys.stdin.read()
    os._exit(0)
"""
PLAIN = "comm = gossamer.Comm('timeout=1000'); tensor = comm.tensor('w', shape=8)\n"
MEMBER = "comm = gossamer.Comm(config); tensor = comm.tensor('w', shape=8)\n"


class Job(launch.Job):
    """A process that does not do what is expected is killed long before its timeout."""

    def __init__(self, test: unittest.TestCase, size: int) -> None:
        super().__init__(size)
        self.test, self.name = test, uuid.uuid4().hex
        test.addCleanup(self.close)

    def start(self, rank: int | None, program: str) -> subprocess.Popen[str]:
        variables = {"JOB": self.name, **own_modules(), **({} if rank is None else self.variables(rank))}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = launch.start([sys.executable, "-c", PRELUDE + program], variables, text=True, **pipes)
        guard = threading.Timer(HANG_SECONDS, process.kill)
        guard.start()
        for cleanup in process.communicate, process.kill, guard.cancel:
            self.test.addCleanup(cleanup)
        return process

    def start_all(self, program: str) -> list[subprocess.Popen[str]]:
        return [self.start(rank, program) for rank in range(self.size)]


class CtrlC(unittest.TestCase):
    def expect_interrupted(self, process: subprocess.Popen[str]) -> None:
        said = process.stderr.read()
        self.assertEqual(process.wait(), -signal.SIGINT, said)
        self.assertTrue(said.endswith("KeyboardInterrupt\n"), said)

    def test_ends_the_wait_for_a_communicator(self) -> None:
        cases = [(0, PLAIN), (1, PLAIN), (0, MEMBER), (1, MEMBER), (None, MEMBER)]
        for process in [Job(self, 2).start(rank, "soon(); " + program) for rank, program in cases]:
            self.expect_interrupted(process)

    def test_ends_calls_and_steps(self) -> None:
        for start, call in (
            (PLAIN, "tensor.allreduce(data)"),
            (PLAIN, "tensor.iallreduce(data).wait()"),
            (
                f"{PLAIN}threading.excepthook = lambda _: None\n",  # Two threads would print at once.
                "threading.Thread(target=tensor.allreduce, args=[data], daemon=True).start(); comm.barrier()",
            ),
            (MEMBER, "comm.step_begin(); tensor.allreduce(data)"),
            (MEMBER, "comm.step_begin(); comm.step_end()"),
        ):
            with self.subTest(call):
                self.expect_interrupted(Job(self, 2).start_all(f"{start}if rank: idle()\nsoon(); {call}")[0])

    def test_ends_the_wait_of_a_newcomer_whose_rank_is_minus_one(self) -> None:
        job = Job(self, 1)
        job.start(0, MEMBER + "idle()").stdout.readline()
        newcomer = job.start(None, MEMBER + "print(comm.rank, comm.size, flush=True); soon(); comm.step_begin()")
        self.assertEqual(newcomer.stdout.readline(), "-1 1\n")
        self.expect_interrupted(newcomer)

    def test_a_handler_of_the_program_runs_after_the_call_and_may_use_the_communicator(self) -> None:
        first, _ = Job(self, 2).start_all(
            f"{PLAIN}import time\n"
            "signal.signal(signal.SIGINT, lambda *_: print(comm.allreduce(data)[0], flush=True))\n"
            "time.sleep(1.5) if rank else soon()\n"
            "tensor.allreduce(data)\n"
            "comm.allreduce(data) if rank else idle()"
        )
        self.assertEqual(first.stdout.readline(), "4.0\n")

    def test_arrives_once_at_the_descriptor_by_which_asyncio_runs_its_handlers(self) -> None:
        first, _ = Job(self, 2).start_all(
            f"{PLAIN}import select, time\n"
            "heard, told = os.pipe2(os.O_NONBLOCK)\n"
            "signal.set_wakeup_fd(told)\n"
            "signal.signal(signal.SIGINT, lambda *_: None)\n"
            "time.sleep(1.5) if rank else soon()\n"
            "comm.barrier()\n"
            "rank or select.select([heard], [], [])\n"
            "rank or print(list(os.read(heard, 100)), flush=True)"
        )
        self.assertEqual(first.stdout.readline(), f"[{signal.SIGINT.value}]\n")

    def test_twice_in_a_backward_pass_on_another_thread_is_one_interruption(self) -> None:
        process = Job(self, 1).start(
            None,
            "from gossamer._torch import ctrl_c\n"
            "ctrl_c._holds_up_main_thread = lambda: True\n"
            "watch = ctrl_c._CtrlC()\n"
            "assert not watch.has_come()\n"
            "signal.raise_signal(signal.SIGINT); signal.raise_signal(signal.SIGINT)\n"
            "assert watch.has_come()\n"
            "watch.end()",
        )
        self.expect_interrupted(process)


class Endings(unittest.TestCase):
    def test_the_end_of_a_program_waits_for_a_rank_that_is_later_than_an_exception_allows(self) -> None:
        _, late = Job(self, 2).start_all(
            f"{PLAIN}import time\n"
            "time.sleep(6 * rank)\n"
            "request = tensor.iallreduce(data)\n"
            "rank and print(request.wait()[0], flush=True)"
        )
        self.assertEqual(late.stdout.readline(), "2.0\n")


class Lines(unittest.TestCase):
    def test_each_long_wait_says_for_whom_it_waits(self) -> None:
        """The cases share their ten seconds."""
        late = f"rank 1 (host {socket.gethostname()})"
        waiter = "if rank: idle()\ncomm.set_step(77); "
        founder = Job(self, 1)
        founder.start(0, MEMBER + "idle()").stdout.readline()
        step, call = "comm.step_begin(); comm.step_end()", "tensor.allreduce(data)"
        by_own_means = "gossamer.Comm('timeout=1000', (0, 2, lambda _: idle()))"
        cases = {
            "all 2 ranks to make the communicator, in the program's own": Job(self, 2).start(None, by_own_means),
            "ranks 1, 2 of 3 to arrive at 127.0.0.1:": Job(self, 3).start(0, PLAIN),
            "rank 0 at 127.0.0.1:": Job(self, 3).start(1, MEMBER),
            "a member of this job to answer at meet=127.0.0.1": Job(self, 1).start(None, MEMBER),
            "an answer of every member": founder.start(None, MEMBER + step),
            f"{late} in all-reduce of 'w', step 77": Job(self, 2).start_all(PLAIN + waiter + call)[0],
            f"{late} to end step 77": Job(self, 2).start_all(MEMBER + waiter + step)[0],
        }
        for whom, process in cases.items():
            line = next((each for each in process.stderr if "has waited" in each), "")
            self.assertIn(f" s (timeout=1000) for {whom}", line)

    def test_under_a_launcher_one_rank_warns_of_what_all_ranks_find(self) -> None:
        program = "from gossamer._core.news import warn_for_job; warn_for_job(comm, 'alike'); comm.barrier()"
        ranks = Job(self, 3).start_all(f"os.environ['LOCAL_RANK'] = str(rank)\n{PLAIN}{program}")
        self.assertEqual(["UserWarning: alike" in each.stderr.read() for each in ranks], [True, False, False])
