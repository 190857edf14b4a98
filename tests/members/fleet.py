"""Processes of worker.cpp, on this host or on those of scripts/labs/netlab.sh, and the laws of what they say."""

from __future__ import annotations

import contextlib
import itertools
import os
import signal
import subprocess
import sys
import time
import uuid
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

NETLAB = Path(__file__).resolve().parents[2] / "scripts/labs/netlab.sh"
WORKER = os.environ.get("MEMBERS_WORKER", str(NETLAB.parents[2] / "build/release/tests/members_worker"))
HANG_SECONDS = 90


class Begun(NamedTuple):
    time: float
    step: int
    batch: int
    rank: int
    size: int


class Ended(NamedTuple):
    time: float
    step: int
    rank: int
    size: int
    bits: int
    count: int
    batches: int
    fate: str


class Process(launch.WatchedProcess):
    def __init__(self, command, environment, host=None):
        self.host = host
        self.begun, self.ended, self.words = [], [], []
        super().__init__(command, environment, HANG_SECONDS, stderr=subprocess.STDOUT, start_new_session=True)

    def hear(self, line):
        when, kind, *rest = line.split() if " " in line.strip() else ("", "")
        if kind == "begin":
            self.begun.append(Begun(float(when), *map(int, rest)))
        elif kind == "end":
            self.ended.append(Ended(float(when), *map(int, rest[:-1]), rest[-1]))
        else:
            self.words.append(line)

    @property
    def said(self):
        return "".join(self.words)

    @property
    def lives(self):
        return self.popen.poll() is None

    @property
    def listens(self):
        """For other members, which it does before it starts its second thread."""
        return len(os.listdir(f"/proc/{self.popen.pid}/task")) > 1

    def send(self, number):
        """To the worker itself, which on an emulated host is a descendant."""
        pid = self.popen.pid
        while self.host is not None and (children := Path(f"/proc/{pid}/task/{pid}/children").read_text().split()):
            pid = int(children[0])
        os.kill(pid, number)

    def kill(self):
        self.send(signal.SIGKILL)
        self.wait()

    def end_all(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.popen.pid, signal.SIGKILL)
        self.wait()


class Lab:
    """Emulated hosts. Exits with 77 where there can be none."""

    def __init__(self, hosts, *links, name="members"):
        self.hosts = hosts
        self.name = f"{name}{os.getpid()}"
        self.netlab = [str(NETLAB), "-l", self.name]
        code = subprocess.run([*self.netlab, "up", str(hosts), *links]).returncode
        if code != 0:
            sys.exit(code)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        subprocess.run([*self.netlab, "down"], check=True)

    @staticmethod
    def address(host):
        return f"10.77.0.{host + 1}"

    def set_firewalls(self, strangers, how="drop"):
        """By host: whose packets it refuses. The programs wait for the end of their input, and so act together."""
        programs = []
        for host, others in strangers.items():
            script = ["flush ruleset", "add table ip lab"]
            if others:
                script.append("add chain ip lab input { type filter hook input priority 0; }")
                script.append(f"add rule ip lab input ip saddr {{ {', '.join(map(self.address, others))} }} {how}")
            command = ["ip", "netns", "exec", f"gosslab-{self.name}-h{host}", "nft", "-f", "-"]
            programs.append(subprocess.Popen(command, stdin=subprocess.PIPE, text=True))
            programs[-1].stdin.write("\n".join(script))
        for program in programs:
            program.stdin.close()
        assert [program.wait() for program in programs] == [0] * len(programs)

    def run(self, host, *command):
        """Returns the command's output."""
        return subprocess.check_output(["ip", "netns", "exec", f"gosslab-{self.name}-h{host}", *command], text=True)

    def connections(self, host, state="established"):
        """Both ends of each."""
        return {tuple(line.split()[2:4]) for line in self.run(host, "ss", "-Htn", "state", state).splitlines()}

    def cut(self, some, others, how="drop"):
        """Until mend(), no packet gets from one side to the other."""
        self.set_firewalls({**dict.fromkeys(some, others), **dict.fromkeys(others, some)}, how)

    def shield(self, hosts, how="drop"):
        """Until mend(), these hosts can connect to others, but nobody can connect to them, as behind NAT."""
        strangers = {host: [each for each in range(self.hosts) if each != host] for host in hosts}
        self.set_firewalls(strangers, f"tcp flags & (syn | ack) == syn {how}")

    def put_behind_nat(self, host, *forwarded_ports):
        """For the rest of the lab's life. Exits with 77 where there can be no NAT."""
        code = subprocess.run([*self.netlab, "nat", str(host), *map(str, forwarded_ports)]).returncode
        if code != 0:
            sys.exit(code)

    def send_single_packets(self):
        """For the rest of the lab's life. Otherwise a firewall sees a host's bursts as long packets, unlike a wire."""
        for host in range(self.hosts):
            self.run(host, "ip", "link", "set", "eth0", "gso_max_segs", "1")

    def mend(self):
        self.set_firewalls(dict.fromkeys(range(self.hosts)))


class Fleet(launch.Job):
    """One job."""

    def __init__(self, config="", lab=None, **arguments):
        super().__init__(size=0)
        self.lab = lab
        self.processes = []
        self.arguments = arguments
        meet = ",".join(map(lab.address, range(lab.hosts))) if lab else "127.0.0.1"
        self.defaults = {"job": uuid.uuid4().hex, "meet": meet, "patience": "2", "timeout": "60"}
        self.config = config
        self.founders = 0

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for process in self.processes:
            process.end_all()
        self.close()
        if kind is None:
            self.check_laws()
        else:
            for number, process in enumerate(self.processes):
                print(f"process {number}: {process.ended[-1:]}\n{process.said[-4000:]}", file=sys.stderr)

    def start(self, rank=None, host=None, config="", environment=(), wrapper=(), **arguments):
        """With a rank: as a founder is started. `wrapper` is a command that runs the worker."""
        keys = {**self.defaults, **dict(each.split("=", 1) for each in f"{self.config} {config}".split())}
        arguments = {"config": " ".join(map("=".join, keys.items())), **self.arguments, **arguments}
        command = [*wrapper, WORKER, *(f"{key}={value}" for key, value in arguments.items())]
        if self.lab:
            command = [*self.lab.netlab, "on", str(host), "--", *command]
        variables = {**self.variables(rank, self.founders), **dict(environment)}
        self.processes.append(Process(command, variables, host if self.lab else None))
        return self.processes[-1]

    def found(self, size):
        self.founders = size
        founders = [self.start(rank, rank) for rank in range(size)]
        self.works(founders)
        return founders

    def until(self, condition, what):
        deadline = time.monotonic() + HANG_SECONDS
        while not condition():
            assert time.monotonic() < deadline, f"a hang: {what}"
            time.sleep(0.005)

    def works(self, members, steps=3):
        """Waits until just these processes have made some more steps together."""
        known = [len(each.ended) for each in members]

        def has_worked(process, start):
            assert process.lives, f"a member has ended: {process.said}"
            last = process.ended[start:][-steps:]
            return len(last) == steps and all(each.rank >= 0 and each.count == len(members) for each in last)

        self.until(lambda: all(map(has_worked, members, known)), f"{len(members)} members make no steps")

    def results(self):
        """By step: what the members have said at its end, the first of them first."""
        steps = defaultdict(list)
        for ended in sorted(itertools.chain.from_iterable(each.ended for each in self.processes)):
            if ended.rank >= 0:
                steps[ended.step].append(ended)
        return dict(sorted(steps.items()))

    def check_laws(self):
        """The same bits after every step, which two groups would not have. No batch is given out twice, and a sum has
        those of its own step only: of all who end the step, and perhaps of some who did not live to say so."""
        given = [each for process in self.processes for each in process.begun if each.rank >= 0]
        assert len({each.batch for each in given}) == len(given), "a batch was given out twice"
        sure, possible = defaultdict(list), defaultdict(list)
        for process in self.processes:
            for begun, ended in itertools.zip_longest(process.begun, process.ended):
                if begun.rank >= 0:
                    (sure if ended and ended.rank >= 0 else possible)[begun.step].append(begun.batch)
        for step, ends in self.results().items():
            assert len({each[4:] for each in ends}) == 1, f"members differ after step {step}: {ends}"
            count, batches = ends[0].count - len(sure[step]), ends[0].batches - sum(sure[step])
            assert count >= 0, f"step {step} lacks a member's data"
            assert batches in map(sum, itertools.combinations(possible[step], count)), f"step {step} has other batches"
