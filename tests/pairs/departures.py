"""departures.py RUNS: repeats jobs in which a member leaves just after their start. Every other member must finish.

A fast member is in its steps, or gone, while slower members still make the calls before their first step. So the runs
mean most on a busy host: see scripts/checks/busy.sh."""

import contextlib
import dataclasses
import sys

import environment  # noqa: F401  # isort: split

import laws
import machine
import runs
import torch_calls  # noqa: F401  # The workers inherit PyTorch.
import troubles
from job import Job
from workers import Workers

JOBS = (
    "call=OuterGroup ranks=7 hosts=one model=matrix strain=none every=5",
    "call=mix ranks=7 hosts=one model=matrix strain=none on_failure=shrink mixing=mean every=5",
)


def failure_of(job):
    run = runs.run(job, dataclasses.replace(laws.Trial(job).short, trouble=troubles.DEPARTURE))
    ends = [each.end for each in run.results]
    if ends == ["finished"] * (job.ranks - 1) + ["left"]:
        return None
    ranks = enumerate(run.results)
    lines = (f"  rank {rank}, after {each.steps} steps: {each.error or each.end}" for rank, each in ranks)
    return "\n".join([str(job), *lines])


def main():
    if not machine.has_namespaces():
        print("this machine allows no user namespaces")
        return 77
    jobs = [Job.parse(text, 0) for text in JOBS] * int(sys.argv[1])
    with contextlib.closing(Workers(failure_of)) as workers:
        failures = list(filter(None, workers.map(jobs)))
    print(*failures, f"{len(failures)} of {len(jobs)} runs have failed", sep="\n")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
