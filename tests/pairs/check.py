"""Checks that jobs with all pairs of features are refused, or keep the laws of laws.py.

GOSSAMER_BUILD names the folder of the build, if that is not build/release. See docs/contributing/checks.md."""

import argparse
import collections
import contextlib
import shlex
import sys

import environment  # isort: split

import calls
import covering
import features
import laws
import machine
import runs
from job import Job
from known import known_failures
from workers import Workers

PRINTED_OF_A_LAW = 5


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("what", help="calls, torch, or one job, such as 'call=mix ranks=6 mixing=choco codec=int8'")
    parser.add_argument("--seed", type=int, default=0, help="of the plan and of the data")
    parser.add_argument("--all", action="store_true", help="take no failure as known, and print every failure")
    return parser.parse_args()


def judge(case):
    """A case is a job, the only law to check or None, and the laws to leave out."""
    job, only, left_out = case
    return laws.Trial(job).judge(lambda law: only in (law, None) and law not in left_out)


def description(job, law, sentence):
    command = [f"GOSSAMER_BUILD={environment.BUILD}", sys.executable, __file__, str(job), f"--seed={job.seed}"]
    return (
        f"FAILED '{law}': {sentence}\n  job: {job}\n  configuration: {runs.config_of(job)}\n  seed: {job.seed}\n"
        f"  replay: {shlex.join(command)}"
    )


def failures_of(verdicts, most=None):
    by_law = collections.defaultdict(list)
    for job, verdict in sorted(verdicts, key=lambda each: len(each[0].features)):
        for law, sentence in verdict.failures.items():
            by_law[law].append(description(job, law, sentence))
    for law, found in by_law.items():
        yield from found[:most]
        if most and len(found) > most:
            yield f"{len(found) - most} more jobs fail '{law}'"


def keys_never_seen(verdicts):
    seen = set().union(*(verdict.effective | verdict.idle for _, verdict in verdicts))
    for key, kind in features.KEYS.items():
        if isinstance(kind, features.Acts) and key not in seen:
            yield f"no job has shown an effect of {key}=, and none has named it as idle"


def stale_entries(known, workers):
    for entry, verdict in zip(known, workers.map([(each.witness, each.laws[0], ()) for each in known]), strict=True):
        if not entry.concerns(entry.witness):
            yield f"known_failures.toml: the witness of [{entry.name}] is not among its jobs"
        elif entry.laws[0] not in verdict.failures:
            yield f"known_failures.toml: [{entry.name}] passes. Remove it.\n  job: {entry.witness}"


def replay(job):
    with contextlib.closing(Workers(judge, 1)) as workers:
        (verdict,) = workers.map([(job, None, ())])
    print(f"refused: {verdict.refusal}" if verdict.refusal else f"accepted; idle keys: {sorted(verdict.idle)}")
    return list(failures_of([(job, verdict)]))


def check_all_pairs(part, seed, takes_none_as_known):
    """The part `torch` has the pairs of a class and another feature, and the part `calls` all other pairs."""
    if part == "torch":
        import torch_calls as kinds
    else:
        kinds = calls
    if omissions := [*features.omissions(), *kinds.omissions()]:
        return omissions
    known = [] if takes_none_as_known else known_failures()
    coverage = covering.Coverage(list(kinds.CALLS), only_with_calls=part == "torch", seed=seed)
    carriers = {laws.effect_of(key) for key, kind in features.KEYS.items() if isinstance(kind, features.Carries)}

    def excused(job):
        return {law for each in known if each.concerns(job) for law in each.laws}

    with contextlib.closing(Workers(judge)) as workers:
        coverage.run(lambda jobs: workers.map([(job, None, excused(job) | carriers) for job in jobs]))
        cases = [(job, laws.effect_of(key), excused(job)) for job, key in coverage.carriers()]
        verdicts = [*coverage.verdicts.items(), *zip([job for job, *_ in cases], workers.map(cases), strict=True)]
        stale = list(stale_entries([each for each in known if each.witness["call"] in kinds.CALLS], workers))
    print(coverage.summary())
    failures = failures_of(verdicts, None if takes_none_as_known else PRINTED_OF_A_LAW)
    return [*failures, *stale, *coverage.gaps(), *(keys_never_seen(verdicts) if part == "calls" else ())]


def main():
    arguments = parse_arguments()
    if not machine.has_namespaces():
        print("this machine allows no user namespaces")
        return 77
    if arguments.what in ("calls", "torch"):
        complaints = check_all_pairs(arguments.what, arguments.seed, arguments.all)
    else:
        complaints = replay(Job.parse(arguments.what, arguments.seed))
    for complaint in complaints:
        print(complaint)
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
