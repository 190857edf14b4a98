"""Eight hosts train a million weights under int8, with 50 ms of sleep for computing, while something happens to them
every four seconds. Fails if they hang, differ in a bit, or train a batch twice; prints what the events have cost."""

import argparse
import bisect
import itertools
import random
import signal
import statistics
import subprocess
import sys
import time
from collections import Counter, defaultdict
from pathlib import Path

from fleet import Fleet, Lab
from plain_transfer import TRANSFERS

HOSTS = 8
WEIGHTS = 10**6
BYTES_PER_SECOND = 100e6 / 8
ROUND_TRIP_SECONDS = 0.01
SLEEP_SECONDS = 0.05
PATIENCE_SECONDS = 0.1
QUIET_SECONDS = 8  # The members train undisturbed for so long before and after the plain transfers.
EVENTS = ["kill", "stop", "return", "cut", "kill", "split", "newcomer"]


class Churn:
    def __init__(self, fleet, seed, second):
        self.fleet = fleet
        self.second = second
        self.chance = random.Random(seed)
        self.on = dict(enumerate(fleet.found(HOSTS)))  # by host
        self.victims = itertools.cycle(range(HOSTS))
        self.events = []

    def happen(self, kind):
        living = sorted(self.on)
        empty = [host for host in range(HOSTS) if host not in self.on]
        if kind in ("return", "newcomer"):
            self.note(kind)
            self.on[empty[0]] = self.fleet.start(empty[0] if kind == "return" else None, empty[0])
        elif kind == "kill":
            # With a majority gone, the group would be right to end.
            self.fleet.until(lambda: self.members() > HOSTS // 2, "most hosts stay outside")
            victim = self.on.pop(next(self.victims))
            self.note(kind)
            victim.kill()
        elif kind == "stop":
            sleeper = self.on[self.chance.choice(living)]
            self.note(kind)
            sleeper.send(signal.SIGSTOP)
            time.sleep(self.second * self.chance.uniform(1, 2))
            sleeper.send(signal.SIGCONT)
        else:
            some = self.chance.sample(living, 1 if kind == "cut" else 3)
            self.note(kind)
            self.fleet.lab.cut(some, [host for host in range(HOSTS) if host not in some])
            time.sleep(self.second * self.chance.uniform(1, 2))
            self.fleet.lab.mend()

    def note(self, kind):
        self.events.append((time.monotonic(), kind))

    def members(self):
        return max(ended for each in self.on.values() for ended in each.ended[-20:] if ended.rank >= 0).size

    def run(self, seconds):
        start = time.monotonic()
        for number, kind in zip(range(int(seconds / 4)), itertools.cycle(EVENTS)):
            time.sleep(max(0, start + 4 * number * self.second - time.monotonic()))
            self.happen(kind)
            for each in self.on.values():
                assert each.lives, f"a process has ended: {each.said}"
            if number % 75 == 74:
                print(f"{(number + 1) // 15} minutes, step {max(self.fleet.results())}", flush=True)
        time.sleep(max(0, start + seconds * self.second - time.monotonic()))
        self.fleet.works(list(self.on.values()))


def report(fleet, events, second):
    """Returns the median cost of an event. A step could have taken as long as steps of so many members usually do."""
    events = [(when / second, kind) for when, kind in events]
    ends = [each[0]._replace(time=each[0].time / second) for each in fleet.results().values()]
    steps = [(after, after.time - before.time) for before, after in itertools.pairwise(ends)]
    by_count = defaultdict(list)
    for ended, seconds in steps:
        by_count[ended.count].append(seconds)
    usual = {count: statistics.median(each) for count, each in by_count.items()}
    times = [each.time for each, _ in steps]

    def lost(start, end):
        return sum(s - usual[each.count] for each, s in steps[bisect.bisect(times, start) : bisect.bisect(times, end)])

    print(", ".join(f"{count} x {kind}" for kind, count in Counter(kind for _, kind in events).items()))
    print(f"{len(ends)} steps: no hang, no differing bit, no batch twice; one of all takes {usual[HOSTS]:.3f} s")
    costs = [(kind, lost(when, when + 4)) for when, kind in events]
    median, most = statistics.median(cost for _, cost in costs), max(cost for _, cost in costs)
    print(f"an event costs {median:.2f} s (median), {most:.2f} s at most")
    for kind in dict.fromkeys(EVENTS):
        print(f"{kind}: costs {statistics.median(cost for each, cost in costs if each == kind):.2f} s (median)")
    # A step may still end with the data of the dead.
    views = [line.split() for each in fleet.processes for line in each.words if "entered in" in line]
    first_steps = {int(words[words.index("step") + 1]) for words in views}
    changes = [each.time for each in ends if each.step in first_steps]
    later = [(when, bisect.bisect(changes, when)) for when, kind in events if kind == "kill"]
    waits = [changes[index] - when for when, index in later if index < len(changes)]
    print(f"the next sum ends {statistics.median(waits):.2f} s after a kill (median), {max(waits):.2f} s at most")
    began = {each.step + 1: each.time for each in ends}
    arrivals = [each.begun[0] for each in fleet.processes[HOSTS:] if each.begun]
    rate = 4 * WEIGHTS / statistics.median(each.time / second - began[each.step] for each in arrivals)
    print(f"a newcomer's state comes at {100 * rate / BYTES_PER_SECOND:.0f} % of its link's rate (median)")
    entries = [float(words[-2]) for words in views]
    print(f"a member enters a view in {statistics.median(entries) / second:.3f} s (median)")
    return median


def report_plain_transfer(fleet, second):
    """All hosts but the last train, and send the last host as many bytes as a state has."""
    senders = HOSTS - 1

    def start(host, *arguments):
        command = ["timeout", 60 * second, sys.executable, Path(__file__).with_name("plain_transfer.py"), *arguments]
        return subprocess.Popen([*fleet.lab.netlab, "on", str(host), "--", *map(str, command)], stdout=subprocess.PIPE)

    member = fleet.found(senders)[0]
    time.sleep(QUIET_SECONDS * second)
    receiver = start(senders, "receive", senders)
    receiver.stdout.readline()
    for sender in [start(host, Lab.address(senders), 4 * WEIGHTS // senders) for host in range(senders)]:
        sender.communicate()
    median, begin, end = map(float, receiver.communicate()[0].split())
    time.sleep(QUIET_SECONDS * second)
    seconds = median / second - ROUND_TRIP_SECONDS / 2
    rate = 4 * WEIGHTS / seconds
    print(f"plain TCP brings a state at {100 * rate / BYTES_PER_SECOND:.0f} % of the link's rate (median)")
    steps = [(before.time, after.time) for before, after in itertools.pairwise(member.ended)]
    usual = statistics.mean(last - first for first, last in steps if last < begin or first > end)
    lost = sum(last - first - usual for first, last in steps if last >= begin and first <= end)
    print(f"each such state costs the members {lost / TRANSFERS / second:.3f} s (mean)")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="half a minute at least")
    parser.add_argument("--seed", type=int, default=1, help="of who is hit, and for how long")
    parser.add_argument("--slower", type=float, default=1, help="links, sleep and events; figures are scaled back")
    parser.add_argument("--floor", action="store_true", help="also sends a state by plain TCP, which needs BBR")
    parser.add_argument("--goal", type=float, help="fails if an event costs more seconds at the median")
    options = parser.parse_args()
    second = options.slower
    if not 1 <= second <= 20:
        parser.error(f"--slower is {second}, should be 1 to 20")
    if not options.minutes >= 0.5:
        parser.error(f"--minutes is {options.minutes}: it takes 0.5 for every kind of event to happen")
    links = f"{100 / second:.3f}mbit --rtt {ROUND_TRIP_SECONDS * second}s --queue {50 * second}ms"
    config = f"codec=int8 patience={PATIENCE_SECONDS * second} log=info"
    with Lab(HOSTS, *links.split()) as lab:
        with Fleet(config, lab, weights=WEIGHTS, sleep=SLEEP_SECONDS * second) as fleet:
            churn = Churn(fleet, options.seed, second)
            churn.run(60 * options.minutes)
        cost = report(fleet, churn.events, second)
        if options.floor:
            with Fleet(config, lab, weights=WEIGHTS, sleep=SLEEP_SECONDS * second) as fleet:
                report_plain_transfer(fleet, second)
    if options.goal is not None and cost > options.goal:
        sys.exit(f"An event costs {cost:.2f} s at the median, and the goal is {options.goal} s at most")


if __name__ == "__main__":
    main()
