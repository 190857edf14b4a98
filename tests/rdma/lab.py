"""Ranks on the hosts of scripts/labs/rdmalab.sh, and what their ports have sent."""

import itertools
import os
import re
import subprocess
import sys
import threading
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

ROOT = Path(__file__).resolve().parents[2]
BUILD = Path(os.environ.get("GOSSAMER_BUILD", ROOT / "build/release"))
GOSSAMER = str(BUILD / "tools/gossamer")
HANG_SECONDS = 240
MIB = 1 << 20


def lab(*words):
    return subprocess.run(["lab", *map(str, words)], check=True, stdout=subprocess.PIPE, text=True).stdout


def worker(mode, size, config=""):
    return [str(BUILD / "tests/rdma_worker"), mode, str(size), config]


def as_user(kib, command):
    """Root may lock any amount of memory. The user may still read root's files, among which the build may be."""
    keep = "+dac_read_search"
    user = ["setpriv", "--reuid=1000", "--regid=1000", "--clear-groups", "--inh-caps", keep, "--ambient-caps", keep]
    return ["prlimit", f"--memlock={kib * 1024}", *user, *command]


class Traffic:
    """What each port has sent since this object was made."""

    def __init__(self):
        self._before = self._read()

    @staticmethod
    def _read():
        names, *rows = (line.split() for line in lab("counters").splitlines())
        return {port: dict(zip(names[1:], map(int, counts))) for port, *counts in rows}

    def of(self, host, rail=1):
        port = f"rxe{host}_{rail}:1"
        return {name: count - self._before[port][name] for name, count in self._read()[port].items()}


class Rank(launch.WatchedProcess):
    def __init__(self, command, environment):
        self.text = ""
        self.has_started = threading.Event()
        super().__init__(command, environment, HANG_SECONDS, stdin=subprocess.PIPE, stderr=subprocess.STDOUT)

    def hear(self, line):
        self.text += line
        if line == "ready\n":
            self.has_started.set()

    def read(self):
        super().read()
        self.has_started.set()

    def end(self):
        super().end()
        self.popen.stdin.close()

    def port(self):
        return re.search(r"devices (rxe\S*)", self.text).group(1)

    def lanes_to(self, rank):
        return re.search(rf"^#? *  rank {rank}: (.*)$", self.text, re.MULTILINE).group(1)


class PromptResult(unittest.TextTestResult):
    """Prints the failures and the time of each test at once, since the lab may run out of time."""

    def startTest(self, test):
        self._begun = time.monotonic()
        self._printed = len(self.errors), len(self.failures)
        super().startTest(test)

    def stopTest(self, test):
        self.stream.writeln(f"   {time.monotonic() - self._begun:.0f} s")
        self.printErrorList("ERROR", self.errors[self._printed[0] :])
        self.printErrorList("FAIL", self.failures[self._printed[1] :])
        super().stopTest(test)

    def printErrors(self):
        pass


class LabTest(unittest.TestCase):
    """The tests of a class share a lab of this size."""

    hosts = 3
    rails = 1

    @classmethod
    def prepare(cls, folder):
        """Runs outside the lab, before the lab boots in this folder."""

    def change(self, what, host, state, rail=1):
        lab(what, host, state, rail)
        self.addCleanup(lab, what, host, {"cable": "mend", "port": "up", "devices": "all"}[what], rail)

    def join_rails(self):
        """All ports lead to one network."""

        def ip(*words):
            subprocess.run(["ip", *map(str, words)], check=True)

        for host, rail in itertools.product(range(1, self.hosts + 1), range(1, self.rails + 1)):
            route = "10.77.0.0/16", "dev", f"eth{host}_{rail}", "table", rail * 256 + host
            ip("link", "set", f"r{host}_{rail}", "master", "roce1")
            ip("route", "add", *route)
            self.addCleanup(ip, "route", "delete", *route)
            self.addCleanup(lab, "cable", host, "mend", rail)

    def start(self, hosts, command, **environment):
        """A rank on each of these hosts. In the command and the environment, {host} is the rank's host."""
        job = launch.Job(len(hosts), f"h{hosts[0]}")
        self.addCleanup(job.close)
        self.ranks = []
        for number, host in enumerate(hosts):
            own = {name: value.format(host=host) for name, value in environment.items()}
            words = [word.format(host=host) for word in command]
            self.ranks.append(Rank(["lab", "on", str(host), "--", *words], {**job.variables(number), **own}))
            self.addCleanup(self.ranks[-1].end)
        return self.ranks

    def said(self):
        return "".join(f"\n---- rank {number}\n{rank.text[-3000:]}" for number, rank in enumerate(self.ranks))

    def await_first_call(self):
        for rank in self.ranks:
            self.assertTrue(rank.has_started.wait(HANG_SECONDS) and "ready\n" in rank.text, self.said())

    def codes(self):
        """Lets the workers end, and waits for them."""
        for rank in self.ranks:
            rank.popen.stdin.close()
        try:
            return [rank.wait() for rank in self.ranks]
        except subprocess.TimeoutExpired:
            raise AssertionError("a rank hangs" + self.said()) from None

    def assert_codes(self, codes):
        self.assertEqual(self.codes(), codes, self.said())

    def assert_says(self, rank, pattern):
        self.assertTrue(re.search(pattern, rank.text), f"nothing like {pattern!r}" + self.said())

    def succeed(self, hosts, command, **environment):
        self.start(hosts, command, **environment)
        self.assert_codes([0] * len(hosts))
        return self.ranks

    def assert_warning(self, pattern):
        """All ranks together print one warning, or none for no pattern, and UCX prints nothing."""
        lines = re.findall("^(?:UCX |gossamer.*warn).*", "".join(rank.text for rank in self.ranks), re.MULTILINE)
        self.assertEqual(len(lines), 1 if pattern else 0, self.said())
        if pattern:
            self.assertRegex(lines[0], pattern)

    def assert_by_verbs(self, traffic, host, least_bytes, rail=1):
        sent = traffic.of(host, rail)
        self.assertGreaterEqual(sent["roce_bytes"], least_bytes, self.said())
        self.assertGreaterEqual(sent["packets"], least_bytes / 4200)  # of the largest size
        self.assertLess(sent["tcp_bytes"], 100_000, self.said())

    def assert_by_tcp(self, traffic, host, least_bytes):
        sent = traffic.of(host)
        self.assertGreaterEqual(sent["tcp_bytes"], least_bytes, self.said())
        self.assertLess(sent["roce_bytes"], 100_000, self.said())
