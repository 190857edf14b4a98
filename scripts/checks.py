#!/usr/bin/env python3
"""Runs the stale checks of scripts/checks/list.txt. The check that has waited longest comes first.

A check is stale until it has passed on the files that it reads, as they are in the last commit. Each pass goes into
scripts/checks/passed.txt at once, so a run that was stopped goes on with the next check. Commit that file. The exit
status is 1 if a check has failed.
"""

from __future__ import annotations

import argparse
import dataclasses
import re
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIST = "scripts/checks/list.txt"
RECORD = "scripts/checks/passed.txt"
RECORD_HEAD = "# By scripts/checks.py alone: each check, the commit of its last pass, and its seconds. Oldest first.\n"

# What the words of the list's column `reads` stand for, as git's pathspecs.
_ALL = [".", f":!{LIST}", f":!{RECORD}", ":!.github"]
_RELEASE = ["packaging", "scripts/release.sh", "scripts/packaging/conda.sh", "scripts/packaging/package.sh"]
_CODE = [*_ALL, ":!docs", ":!*.md", ":!scripts/checks.py", ":!tests/checks", *(f":!{path}" for path in _RELEASE)]
_NATIVE = [*_CODE, ":!bindings/python/tests", ":!tests/pairs", ":!scripts/figures"]
READS = {
    "all": _ALL,
    "code": _CODE,
    "native": _NATIVE,
    "library": [*_NATIVE, ":!bindings", ":!examples"],
    "ballots": ["base", "lib/membership/group", "tests/lib/membership/group", "scripts/labs/ballots.sh"],
    "workflow": [".github", "scripts/checks/workflow.sh"],
}
# Files that serve only some checks, after a pattern of these checks' names. The checks that read `all` read them too.
OWN_FILES = {
    "arm[.].*": ["scripts/versions/arm.sh"],
    "ballots": ["scripts/labs/ballots.sh"],
    "compilers": ["scripts/versions/compilers.sh"],
    "conda-libraries": ["scripts/versions/conda_libraries.sh"],
    "flaws": ["scripts/labs/flaws.sh"],
    "fuzz": ["scripts/labs/fuzz.sh"],
    "gpu": ["scripts/gpu_check.sh", "tests/gpu/*.py"],
    "libtorch": ["scripts/versions/libtorch.sh"],
    "mpi[.].*": ["scripts/versions/mpi.sh"],
    "mpi[.].*|rest[.]mpi": ["tests/bindings/*_check.sh"],
    "rdma[.].*": ["scripts/versions/rdma.sh", "scripts/labs/rdmalab*", "tests/rdma/*.py"],
    "rest[.]library|[at]san[.].*|arm[.].*|compilers|lint|ucx": ["tests/*_test.cpp", "tests/failure/*.[ch]pp"],
    "sharded|trainers": ["scripts/versions/frameworks.sh", "bindings/python/tests/frameworks"],
    "simgrid": ["scripts/labs/check_simulator.sh"],
    "slurm": ["scripts/labs/slurm.sh"],
    "torch[.].*": ["scripts/versions/torch.sh"],
    "torch[.].*|gpu": ["bindings/python/tests/test_*.py"],
    "trainings": ["tests/convergence/*.py"],
    "ucx": ["scripts/versions/ucx.sh"],
    "wheel[.].*": ["scripts/packaging/wheel.sh", "tests/install/wheel_check.sh"],
}
SKIPPED_TEST = re.compile(rb"^\s*\d+ - \S+ \(Skipped\)")  # in ctest's summary


@dataclasses.dataclass
class Check:
    name: str
    reads: list[str]
    command: str
    seconds: int  # of the last pass, or the list's estimate
    commit: str | None = None  # of the last pass

    def is_stale(self) -> bool:
        """A commit that this clone lacks, as after a rebase, makes the check stale."""
        if self.commit is None or not self.has_command_of(self.commit):
            return True
        return git("diff", "--quiet", self.commit, "HEAD", "--", *self.reads).returncode != 0

    def has_command_of(self, commit: str) -> bool:
        """Of the list only the check's own command counts."""
        lines = git("show", f"{commit}:{LIST}").stdout.removeprefix("\ufeff").splitlines()
        return any(line.strip().split(maxsplit=3)[::3] == [self.name, self.command] for line in lines)

    def reads_only(self, commit: str) -> bool:
        """Whether the files that the check reads are those of this commit."""
        new = git("ls-files", "--others", "--exclude-standard", "--", *self.reads).stdout
        are_same = not new and git("diff", "--quiet", commit, "--", *self.reads).returncode == 0
        return are_same and self.has_command_of(commit)


def git(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True)


def rows_of(name: str, pattern: str) -> list[tuple[str, ...]]:
    """The groups of the pattern in each line of the file, but for comments and empty lines."""
    rows = []
    text = (ROOT / name).read_text(encoding="utf-8-sig") if (ROOT / name).exists() else ""
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if row := re.fullmatch(pattern, line):
            rows.append(row.groups())
        elif line and not line.startswith("#"):
            sys.exit(f"{name}, line {number}: '{line}' does not have the columns that the head of the file names")
    return rows


def pathspecs_of(name: str, reads: str) -> list[str]:
    of_others = [path for owners, paths in OWN_FILES.items() if not re.fullmatch(owners, name) for path in paths]
    return READS[reads] if reads == "all" else [*READS[reads], *(f":!{path}" for path in of_others)]


def read_checks() -> list[Check]:
    """All checks. Those that have never passed come first, and the others follow in the order of their passes."""
    checks: dict[str, Check] = {}
    for name, minutes, reads, command in rows_of(LIST, rf"([^#\s]+)\s+(\d+)\s+({'|'.join(READS)})\s+(.+)"):
        if name in checks:
            sys.exit(f"{LIST} has two checks with the name {name}")
        checks[name] = Check(name, pathspecs_of(name, reads), command, 60 * int(minutes))
    for name, commit, seconds in rows_of(RECORD, r"([^#\s]+)\s+([0-9a-f]+)\s+(\d+)"):
        if name in checks:
            checks[name] = dataclasses.replace(checks.pop(name), commit=commit, seconds=int(seconds))
    return list(checks.values())


def record(passed: Check) -> None:
    checks = [check for check in read_checks() if check.commit and check.name != passed.name] + [passed]
    new = ROOT / f"{RECORD}.new"
    new.write_text(RECORD_HEAD + "".join(f"{each.name:<18} {each.commit} {each.seconds:>5}\n" for each in checks))
    new.replace(ROOT / RECORD)


def run(check: Check) -> bool:
    """Runs the check, and records its pass. Returns False if the check has failed."""
    print(f"-- {check.name}, about {check.seconds / 60:.0f} min: {check.command}", flush=True)
    commit = git("rev-parse", "--short=12", "HEAD").stdout.strip()
    was_committed = check.reads_only(commit)
    has_skipped = False
    begin = time.monotonic()
    with subprocess.Popen(["bash", "-c", check.command], cwd=ROOT, stdout=subprocess.PIPE) as process:
        for line in process.stdout or ():
            has_skipped |= SKIPPED_TEST.match(line) is not None
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()
    seconds = round(time.monotonic() - begin)
    if process.returncode != 0:
        outcome = f"FAILED. To run it alone: scripts/checks.py {check.name}"
    elif has_skipped:
        outcome = "not recorded, since this machine has skipped tests"
    elif not (was_committed and check.reads_only(commit)):
        outcome = "passed, but not recorded: commit your changes first"
    else:
        outcome = "passed"
        record(dataclasses.replace(check, commit=commit, seconds=seconds))
    print(f"   {check.name}, {seconds} s: {outcome}", flush=True)
    return process.returncode == 0


def run_in_order(checks: list[Check], minutes: float) -> int:
    """The first check runs whatever its length, and no check overtakes another. So every check gets its turn."""
    end = time.monotonic() + 60 * minutes
    failed = []
    for number, check in enumerate(checks):
        if time.monotonic() + (check.seconds if number > 0 else 0) >= end:
            print(f"No time is left for: {' '.join(each.name for each in checks[number:])}")
            break
        if not run(check):
            failed.append(check.name)
    if failed:
        print(f"These checks have failed: {' '.join(failed)}")
    return 1 if failed else 0


def show(checks: list[Check]) -> None:
    for check in checks:
        state = "never passed" if check.commit is None else "stale" if check.is_stale() else "passed"
        print(f"{check.name:<18} {state:<12} {check.seconds / 60:3.0f} min  {check.command}")
    print(f"All checks take about {sum(check.seconds for check in checks) / 3600:.1f} hours.")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="CHECK", help="run these checks, stale or not")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--minutes", type=float, default=float("inf"), help="run as many checks as fit into this time")
    choice.add_argument("--list", action="store_true", help="print the checks in their order, and run none")
    choice.add_argument("--names", action="store_true", dest="only_names", help="print only the names")
    choice.add_argument("--verify", action="store_true", help="run nothing, and fail if a check is stale")
    given = parser.parse_args()
    checks = read_checks()
    if unknown := set(given.names) - {check.name for check in checks}:
        parser.error(f"{LIST} has no check {', '.join(sorted(unknown))}; --list prints the checks")
    checks = [check for check in checks if not given.names or check.name in given.names]
    if given.list:
        show(checks)
        return 0
    if given.only_names:
        print("\n".join(check.name for check in checks))
        return 0
    stale = [check for check in checks if check.is_stale()]
    if given.verify and stale:
        names = " ".join(check.name for check in stale)
        sys.exit(f"These long checks are stale: {names}. Run scripts/checks.py, and commit {RECORD}.")
    return run_in_order(checks if given.names and not given.verify else stale, given.minutes)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Stopped. The same command goes on with the check that was under way.")
