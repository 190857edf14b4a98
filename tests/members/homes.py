"""Eight hosts with home connections, one of them behind NAT, train an attention model by encrypted outer steps in
fragments: undisturbed, and while each host dies and returns. Prints a table and draws a picture. Fails if the members
hang, end with different bits, or lose more than 5 % of what the undisturbed run gains over one host alone."""

import argparse
import os
import secrets
import statistics
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple

from fleet import HANG_SECONDS, Lab, Process

HOSTS = 8
BEHIND_NAT = 5
LINKS = "20mbit --rtt 60ms --loss 0.1"
CONFIG = "codec=int4 every=100 fragments=2 late=15 encrypt==on patience=1 timeout=120 log=info"
TRAINING = [sys.executable, "-B", str(Path(__file__).with_name("home_training.py"))]


class Trained(NamedTuple):
    step: float
    rank: float
    size: float
    loss: float
    waited: float


def lines_of(process, kind):
    return [line.split()[1:] for line in process.words if line.startswith(f"{kind} ")]


def steps_of(process):
    """Those that the process has made as a member."""
    return [each for each in (Trained(*map(float, line)) for line in lines_of(process, "trained")) if each.rank >= 0]


class Run:
    def __init__(self, lab, options):
        self.lab, self.options = lab, options
        self.secret = secrets.token_hex(16)
        self.processes = []
        self.living = {}  # by host

    def start(self, host):
        if self.lab:
            config = f"{CONFIG} meet={','.join(map(Lab.address, range(HOSTS)))}"
            command = [*self.lab.netlab, "on", str(host), "--", *TRAINING, config]
        else:
            command = [*TRAINING, ""]
        command += [str(self.options.steps), str(self.options.step_seconds if self.lab else 0)]
        environment = {**os.environ, "RANK": str(host), "WORLD_SIZE": str(HOSTS), "GOSSAMER_SECRET": self.secret}
        self.living[host] = Process(command, environment, host if self.lab else None)
        self.processes.append(self.living[host])

    def await_step(self, step):
        """Until all living processes are members, and have come so far."""
        least, deadline = -1, time.monotonic() + 2 * HANG_SECONDS
        while least < step:
            time.sleep(0.5)
            now = min(max((each.step for each in steps_of(process)), default=-1) for process in self.living.values())
            if now > least:
                least, deadline = now, time.monotonic() + 2 * HANG_SECONDS
            assert time.monotonic() < deadline, f"a hang after step {least}"
            assert all(each.popen.poll() in (None, 0) for each in self.living.values()), "a process has failed"

    def train(self, victims=()):
        try:
            for host in range(HOSTS if self.lab else 1):
                self.start(host)
            for host in victims:
                self.await_step(self.options.steps * (host + 0.5) / (HOSTS + 1))
                print(f"Host {host} dies and returns", file=sys.stderr)
                self.living[host].kill()
                self.start(host)
            self.await_step(self.options.steps - 1)
            assert [each.wait() for each in self.living.values()] == [0] * len(self.living), "a process has failed"
        finally:
            for number, process in enumerate(self.processes):
                process.end_all()
                name = f"{len(self.living)}-hosts-{len(victims)}-deaths.{number}"
                (self.options.logs / name).write_text(process.said)
        results = {tuple(lines_of(each, "result")[0]) for each in self.living.values()}
        assert len(results) == 1, f"the members end with different weights: {results}"
        self.loss = float(results.pop()[1])
        self.steps = [each for process in self.processes for each in steps_of(process)]
        return self

    def waiting(self):
        """The share of the members' time that they spend in the library."""
        waited = sum(each.waited for each in self.steps)
        return waited / (waited + len(self.steps) * self.options.step_seconds)

    def curve(self):
        """For gnuplot: the step, the mean loss of the last 30 steps, the members, and a member's waiting so far."""
        by_step = defaultdict(list)
        for each in self.steps:
            by_step[each.step].append(each)
        losses, waited, lines = [], 0, []
        for step, members in sorted(by_step.items()):
            losses.append(statistics.mean(each.loss for each in members))
            waited += statistics.mean(each.waited for each in members)
            if step % 5 == 0:
                lines.append(f"{step} {statistics.mean(losses[-30:]):.3f} {len(members)} {waited:.2f}")
        return "\n".join([*lines, "END"])


def draw(alone, calm, churn, picture):
    plot = f"""
$alone <<END\n{alone.curve()}
$calm <<END\n{calm.curve()}
$churn <<END\n{churn.curve()}
set terminal svg size 800,620 font "sans-serif,15" background "white"
set multiplot; set lmargin 9; set border 3 linecolor "#666666"; set tics nomirror; set xrange [0:{calm.options.steps}]
set linetype 1 lc "#aaaaaa" lw 2; set linetype 2 lc "#1f77b4" lw 2; set linetype 3 lc "#e07a1f" lw 2
set origin 0, 0.52; set size 1, 0.48; set format x ""; set yrange [*:3]; set ylabel "loss (nats per character)"
plot $alone with lines lt 1 title "one host alone", $calm with lines lt 2 title "eight hosts, undisturbed", \
  $churn with lines lt 3 title "each host dies and returns"
unset key; set origin 0, 0.33; set size 1, 0.2; set yrange [5.5:8.5]; set ytics 1; set ylabel "members"
plot $churn using 1:3 with steps lt 3
set origin 0, 0; set size 1, 0.34; set format x; set yrange [0:*]; set ytics autofreq; set ylabel "waited so far (s)"
set xlabel "step"
plot $calm using 1:4 with lines lt 2, $churn using 1:4 with lines lt 3
unset multiplot
"""
    picture.write_bytes(subprocess.run(["gnuplot"], input=plot.encode(), stdout=subprocess.PIPE, check=True).stdout)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--steps", type=int, default=1800)
    parser.add_argument("--step-seconds", type=float, default=0.5, help="a step sleeps until it has taken so long")
    parser.add_argument("--logs", type=Path, required=True, help="a folder for what the processes say")
    parser.add_argument("--picture", type=Path, required=True, help="an SVG file to write")
    options = parser.parse_args()
    options.logs.mkdir(parents=True, exist_ok=True)
    with Lab(HOSTS, *LINKS.split()) as lab:
        lab.put_behind_nat(BEHIND_NAT)
        churn = Run(lab, options).train(victims=range(HOSTS))
        print("The undisturbed run begins", file=sys.stderr)
        calm = Run(lab, options).train()
    alone = Run(None, options).train()
    assert calm.loss < alone.loss, f"eight hosts end with the loss {calm.loss}, and one alone with {alone.loss}"
    lost = (churn.loss - calm.loss) / (alone.loss - calm.loss)
    print("| run | loss on held-out text | benefit lost | members' time in the library |\n|---|---:|---:|---:|")
    print(f"| one host alone | {alone.loss:.3f} | 100 % | |")
    print(f"| eight hosts, undisturbed | {calm.loss:.3f} | | {100 * calm.waiting():.1f} % |")
    print(f"| each host dies and returns | {churn.loss:.3f} | {100 * lost:.1f} % | {100 * churn.waiting():.1f} % |")
    draw(alone, calm, churn, options.picture)
    if lost > 0.05:
        sys.exit("The deaths have cost more than 5 % of the benefit")


if __name__ == "__main__":
    main()
