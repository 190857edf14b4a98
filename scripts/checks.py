#!/usr/bin/env python3
"""Runs the long checks of scripts/checks/list.txt: first those that are owed, then the others, the oldest first.

A check is owed if it has never passed, if its command or a path that it watches has changed since its last pass, or if
a newer version of a package that it follows has appeared. Each pass goes into scripts/checks/passed.txt at once, so a
run that was stopped goes on with the next check. Commit that file. The exit status is 1 if a check has failed or has
skipped tests.
"""

from __future__ import annotations

import argparse
import dataclasses
import functools
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LIST = "scripts/checks/list.txt"
RECORD = "scripts/checks/passed.txt"
RECORD_HEAD = "# By scripts/checks.py alone: each check's last pass, with commit, seconds and versions. Oldest first.\n"
EVERYTHING = [".", f":!{RECORD}"]
CODE = [*EVERYTHING, ":!docs", ":!*.md"]
CANNOT_RUN = 77
SKIPPED_TEST = re.compile(rb"^\s*\d+ - \S+ \(Skipped\)")  # in ctest's summary


@dataclasses.dataclass
class Check:
    name: str
    command: str
    seconds: int  # of the last pass, or the list's estimate
    watches: list[str] = dataclasses.field(default_factory=list)  # git's pathspecs
    newest: list[str] = dataclasses.field(default_factory=list)  # packages, as pypi:torch
    commit: str | None = None  # of the last pass
    versions: list[str] = dataclasses.field(default_factory=list)  # of the last pass, as torch==2.16.0

    @functools.cached_property
    def why_owed(self) -> str | None:
        if self.commit is None:
            return "it has never passed"
        changes = git("diff", "--name-only", "--no-renames", self.commit, "HEAD", "--", *self.watches)
        if changes.returncode != 0:
            return "this clone lacks the commit of its last pass"
        if not self.had_this_command(self.commit):
            return "its command has changed"
        if changed := changes.stdout.splitlines():
            return f"{changed[0]} has changed" + (f", and {len(changed) - 1} more" if changed[1:] else "")
        untried = [version for version in self.newest_versions() if version not in self.versions]
        return f"it has not passed with {untried[0]}" if untried else None

    def had_this_command(self, commit: str) -> bool:
        words = self.command.split()
        rows = map(str.split, git("show", f"{commit}:{LIST}").stdout.removeprefix("\ufeff").splitlines())
        return any(row[:1] == [self.name] and row[-len(words) :] == words for row in rows)

    def newest_versions(self) -> list[str]:
        return [version for package in self.newest if (version := newest_version(package))]

    def has_passed_on_head(self) -> bool:
        if self.commit is None or self.why_owed:
            return False
        return git("diff", "--quiet", self.commit, "HEAD", "--", *EVERYTHING).returncode == 0

    def sees_only(self, commit: str) -> bool:
        """Whether the files are those of this commit. Pages may differ, unless the check watches them."""
        return files_are_of(commit, CODE) and files_are_of(commit, self.watches) and self.had_this_command(commit)


def git(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True)


def files_are_of(commit: str, paths: list[str]) -> bool:
    new = git("ls-files", "--others", "--exclude-standard", "--", *paths).stdout
    return not new and git("diff", "--quiet", commit, "--", *paths).returncode == 0


@functools.cache
def newest_version(package: str) -> str | None:
    """Without a network no version is known. The script then says why."""
    answer = subprocess.run([ROOT / "scripts/checks/newest.sh", package], stdout=subprocess.PIPE, text=True)
    return answer.stdout.strip() if answer.returncode == 0 else None


def rows_of(name: str, pattern: str) -> Iterator[re.Match[str]]:
    """The pattern's match in each line of the file, but for comments and empty lines."""
    text = (ROOT / name).read_text(encoding="utf-8-sig") if (ROOT / name).exists() else ""
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line and not line.startswith("#"):
            yield re.fullmatch(pattern, line) or sys.exit(
                f"{name}, line {number}: '{line}' does not have the columns that the head of the file names"
            )


def read_list() -> dict[str, Check]:
    checks: dict[str, Check] = {}
    check = None
    pattern = r"(?P<key>watches|newest)\s+(?P<words>.+)|(?P<name>\S+)\s+(?P<minutes>\d+)\s+(?P<command>.+)"
    for row in rows_of(LIST, pattern):
        if row["name"] in checks:
            sys.exit(f"{LIST} has two checks with the name {row['name']}")
        elif row["name"]:
            check = checks[row["name"]] = Check(row["name"], row["command"], 60 * int(row["minutes"]))
        elif check is None:
            sys.exit(f"{LIST}: '{row[0]}' must stand below the line of a check")
        else:
            (check.watches if row["key"] == "watches" else check.newest).extend(row["words"].split())
    if blind := [name for name, check in checks.items() if not check.watches]:
        sys.exit(f"{LIST}: the check {blind[0]} needs a line 'watches PATH…' below it")
    return checks


def read_checks() -> list[Check]:
    """All checks. Those that have never passed come first, and the others follow in the order of their passes."""
    checks = read_list()
    for row in rows_of(RECORD, r"(\S+)\s+([0-9a-f]+)\s+(\d+)(\s.*)?"):
        name, commit, seconds, versions = row.groups("")
        if name in checks:
            last_pass = checks.pop(name)
            last_pass.commit, last_pass.seconds, last_pass.versions = commit, int(seconds), versions.split()
            checks[name] = last_pass
    return list(checks.values())


def record(passed: Check) -> None:
    checks = [check for check in read_checks() if check.commit and check.name != passed.name] + [passed]
    rows = [" ".join([f"{each.name:<18} {each.commit} {each.seconds:>5}", *each.versions]) for each in checks]
    new = ROOT / f"{RECORD}.new"
    new.write_text(RECORD_HEAD + "".join(row + "\n" for row in rows))
    new.replace(ROOT / RECORD)


def run(check: Check) -> bool:
    """Runs the check, and records its pass. Returns False if the check has failed."""
    print(f"-- {check.name}, about {check.seconds / 60:.0f} min: {check.command}", flush=True)
    commit = git("rev-parse", "--short=12", "HEAD").stdout.strip()
    was_committed = check.sees_only(commit)
    versions = check.newest_versions()
    has_skipped = False
    begin = time.monotonic()
    with subprocess.Popen(["bash", "-c", check.command], cwd=ROOT, stdout=subprocess.PIPE) as process:
        for line in process.stdout or ():
            has_skipped |= SKIPPED_TEST.match(line) is not None
            sys.stdout.buffer.write(line)
            sys.stdout.buffer.flush()
    seconds = round(time.monotonic() - begin)
    if process.returncode not in (0, CANNOT_RUN):
        outcome = f"FAILED. To run it alone: scripts/checks.py {check.name}"
    elif has_skipped or process.returncode == CANNOT_RUN:
        outcome = "FAILED, since this machine has skipped tests"
    elif not (was_committed and check.sees_only(commit)):
        outcome = "passed, but not recorded: commit your changes first"
    else:
        outcome = "passed"
        record(dataclasses.replace(check, commit=commit, seconds=seconds, versions=versions))
    print(f"   {check.name}, {seconds} s: {outcome}", flush=True)
    return process.returncode == 0 and not has_skipped


def names_of(checks: list[Check]) -> str:
    return " ".join(check.name for check in checks)


def run_in_order(checks: list[Check], minutes: float) -> int:
    """The first check runs whatever its length, and no check overtakes another. So every check gets its turn."""
    end = time.monotonic() + 60 * minutes
    failed = []
    for number, check in enumerate(checks):
        if time.monotonic() + (check.seconds if number > 0 else 0) >= end:
            print(f"No time is left for: {names_of(checks[number:])}")
            if owed := [each for each in checks[number:] if each.why_owed]:
                print(f"Still owed: {names_of(owed)}. Run scripts/checks.py --owed, and commit {RECORD}.")
            break
        if not run(check):
            failed.append(check)
    if failed:
        print(f"These checks have failed: {names_of(failed)}")
    return 1 if failed else 0


def show(checks: list[Check]) -> None:
    for check in checks:
        if check.why_owed:
            state = f"owed: {check.why_owed}"
        else:
            state = "passed on this commit" if check.has_passed_on_head() else "passed on an earlier commit"
        print(f"{check.name:<18} {check.seconds / 60:3.0f} min  {state}")
    owed_minutes = sum(check.seconds for check in checks if check.why_owed) / 60
    hours = sum(check.seconds for check in checks) / 3600
    print(f"The owed checks take about {owed_minutes:.0f} minutes, and all checks {hours:.1f} hours.")


def parse_arguments(known: list[Check]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="CHECK", help="run these checks, even if they have passed")
    parser.add_argument("--owed", action="store_true", help="take only the checks that are owed")
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("--minutes", type=float, default=float("inf"), help="run as many checks as fit into this time")
    choice.add_argument("--list", action="store_true", help="print the checks in their order, and run none")
    choice.add_argument("--names", action="store_true", dest="only_names", help="print only the names")
    choice.add_argument("--verify", action="store_true", help="only ask whether all have passed on this commit")
    given = parser.parse_args()
    if unknown := set(given.names) - {check.name for check in known}:
        parser.error(f"{LIST} has no check {', '.join(sorted(unknown))}; --list prints the checks")
    return given


def main() -> int:
    checks = read_checks()
    given = parse_arguments(checks)
    checks = [check for check in checks if not given.names or check.name in given.names]
    checks = [check for check in checks if not given.owed or check.why_owed]
    if given.only_names:
        print("".join(check.name + "\n" for check in checks), end="")
        return 0
    checks.sort(key=lambda check: check.why_owed is None)
    if given.list:
        show(checks)
        return 0
    pending = [check for check in checks if not check.has_passed_on_head()]
    if given.verify and pending:
        sys.exit(f"These checks have not passed on this commit: {names_of(pending)}. Run them, and commit {RECORD}.")
    return run_in_order(checks if given.names and not given.verify else pending, given.minutes)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("Stopped. The same command goes on with the check that was under way.")
