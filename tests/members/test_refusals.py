"""The system refuses one process its k-th thread, allocation or descriptor, while a member dies and returns. The others
go on, nothing crashes, and Fleet checks the laws of the steps. A first trial counts the requests. Then each k has a
trial with a group of its own. Some further trials also refuse all requests after the k-th, as a limit does."""

from __future__ import annotations

import argparse
import contextlib
import io
import multiprocessing
import os
import random
import signal
import sys
import traceback
from typing import NamedTuple

import fleet
from fleet import Fleet, Process

fleet.WORKER += "_refused"

# No timeout may end a hang. Two of four members go on only if both others are proven dead.
CONFIG = "on_failure=shrink codec=int8 transport=tcp threads=2 timeout=600"
MEMBERS = 4
RESOURCES = "thread", "descriptor", "allocation"
ROLES = {
    "proposer": "leads the votes on the death and on the return",
    "voter": "only votes",
    "returner": "is the process that returns",
    "sleeper": "is stopped, counts as dead, and joins anew",
}
LEFT = 3  # an exit status


class Trial(NamedTuple):
    resource: str
    role: str
    node: str
    k: int = 0  # 0 refuses nothing, and a negative k all requests from number -k on


class Group:
    def __init__(self, processes: Fleet, trial: Trial) -> None:
        self.fleet, self.trial = processes, trial
        self.refusal = {"refuse": trial.resource, "k": trial.k}
        self.fleet.founders = MEMBERS
        rank = {"proposer": 0, "voter": 1, "sleeper": 1}.get(trial.role)
        self.members = [self.fleet.start(i, **(self.refusal if i == rank else {})) for i in range(MEMBERS)]
        self.founders = list(self.members)
        self.subject: Process | None = None if rank is None else self.members[rank]
        self.go_on()
        if self.subject:
            self.subject.send(signal.SIGUSR1)

    def says(self, start: str) -> bool:
        return self.subject is not None and any(line.startswith(start) for line in self.subject.words)

    def go_on(self, absent: Process | None = None) -> None:
        """Waits until all members end a step together, but for a subject that has left."""
        known = {each: len(each.ended) for each in self.members}

        def work() -> bool:
            present = [each for each in self.members if each is not absent]
            if self.subject in present:
                assert self.subject.popen.poll() in (None, LEFT), f"the subject has the status {self.subject.wait()}"
                if self.says("left") or not self.subject.lives:
                    present.remove(self.subject)
            for each in present:
                assert each is self.subject or (each.lives and not each.said.count("left after")), "another has failed"
            if self.trial.k < 0 and self.says("refused"):  # A process without descriptors can meet no newcomer.
                others = [each for each in present if each is not self.subject and each in self.founders]
                return all(len(each.ended) > known[each] and each.ended[-1].rank >= 0 for each in others)
            ends = [each.ended[-1] for each in present if len(each.ended) > known[each]]
            return len(ends) == len(present) and all(each.rank >= 0 and each.count == len(ends) for each in ends)

        self.fleet.until(work, "the others do not go on")

    def lose_and_regain(self) -> None:
        if self.trial.role == "sleeper":
            self.subject.popen.send_signal(signal.SIGSTOP)  # The subject may have left and ended already.
            self.go_on(absent=self.subject)
            self.subject.popen.send_signal(signal.SIGCONT)
        else:
            rank = MEMBERS - 1 if self.members[-1] is not self.subject else MEMBERS - 2
            self.members[rank].kill()
            self.go_on(absent=self.members[rank])
            if self.says("refused"):
                self.members.pop(rank)
                return
            self.members[rank] = self.fleet.start(rank, **({} if self.subject else {**self.refusal, "from": "start"}))
            self.subject = self.subject or self.members[rank]
        self.go_on()

    def suffer(self) -> None:
        """The number of requests varies a little. So members come and go until the refusal has happened."""
        while not self.says("refused"):
            self.lose_and_regain()
        self.go_on()
        self.go_on()  # This step has begun after the refusal.
        if self.trial.k == -1 and self.trial.resource == "thread":
            assert self.says("left") and "limit on tasks" in self.subject.said, "no error names the limit"
        if self.says("left"):
            self.subject.popen.terminate()
            assert self.subject.wait() == LEFT, f"the subject has the status {self.subject.wait()}"


def fleet_for(trial: Trial) -> Fleet:
    """A ballot whose proposer leaves may rest for the patience."""
    return Fleet(f"{CONFIG} node={trial.node} patience={0.3 if trial.role == 'sleeper' else 3}")


def count_requests(trial: Trial) -> int:
    with fleet_for(trial) as processes:
        group = Group(processes, trial)
        group.lose_and_regain()
        return max(int(line.split()[1]) for line in group.subject.words if line.startswith("requests"))


def failure_of(trial: Trial) -> str:
    """Is empty if the trial passes."""
    with contextlib.redirect_stderr(io.StringIO()) as report:
        try:
            with fleet_for(trial) as processes:
                Group(processes, trial).suffer()
        except Exception:
            return f"{trial} fails:\n{report.getvalue()}{traceback.format_exc(limit=-1)}"
    return ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    roles = "; ".join(f"{name} {words}" for name, words in ROLES.items())
    parser.add_argument("--resources", nargs="+", choices=RESOURCES, default=RESOURCES)
    parser.add_argument("--roles", nargs="+", choices=ROLES, default=list(ROLES), help=roles)
    parser.add_argument("--nodes", nargs="+", choices=("off", "auto"), default=["off", "auto"], help="values of node=")
    parser.add_argument("--sample", type=int, help="tries only so many k for each resource, role and value of node=")
    parser.add_argument("--seed", type=int, default=1, help="of the sample")
    options = parser.parse_args()
    kinds = [Trial(each, role, node) for each in options.resources for role in options.roles for node in options.nodes]
    chance, trials, failures = random.Random(options.seed), [], 0
    with multiprocessing.Pool(3 * len(os.sched_getaffinity(0))) as pool:
        for kind, count in zip(kinds, pool.map(count_requests, kinds, 1)):
            assert count > 0, f"{kind} sees no request"
            ks = sorted(chance.sample(range(1, count + 1), min(count, options.sample or count)))
            limits = {-1, *(-k for k in chance.sample(ks, min(len(ks), (options.sample or count) // 8)))}
            print(f"{kind.resource}, {kind.role}, node={kind.node}: {len(ks)} of {count} requests", flush=True)
            trials += [kind._replace(k=k) for k in [*ks, *limits]]
        for failure in filter(None, pool.imap_unordered(failure_of, trials)):
            print(failure, flush=True)
            failures += 1
    print(f"{failures} of {len(trials)} trials have failed")
    sys.exit(failures > 0)


if __name__ == "__main__":
    main()
