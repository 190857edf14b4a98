"""Runs clang-tidy on the units of a build. scripts/lint.sh configures the build, and says what the arguments mean."""

from __future__ import annotations

import argparse
import concurrent.futures
import functools
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from units import BUILD, ROOT, Unit, all_units

# Version 22 skips the headers of the system, and takes less than half the time of Debian's default version.
TIDY = ["clang-tidy-22", "--quiet", "--checks=-bugprone-suspicious-include"]  # a unit includes sources on purpose
# The functions of the C API, and those of MPI, may have up to 8 parameters.
C_INTERFACES = ("lib/api/", "bindings/mpi/")
MORE_PARAMETERS = {"key": "readability-function-size.ParameterThreshold", "value": "8"}


def git(*arguments: str) -> list[str]:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).splitlines()


def changed_files(commit: str | None) -> set[str]:
    """What has changed since the commit. The default is a day before the last commit, and at least ten commits ago."""
    if commit is None:
        history = [line.split() for line in git("log", "--first-parent", "--format=%H %ct")]
        day_before = int(history[0][1]) - 24 * 3600
        commit = next((name for name, time in history[10:] if int(time) < day_before), history[-1][0])
    return {*git("diff", "--name-only", commit), *git("ls-files", "--others", "--exclude-standard")}


def units_of(files: set[str], units: list[Unit]) -> list[Unit]:
    """The units that have these sources, and for each header a unit that includes the header."""
    chosen = [unit for unit in units if files & set(unit.sources)]
    for header in sorted(name for name in files if name.endswith((".h", ".hpp"))):
        if not any(header in unit.files for unit in chosen):
            users = [unit for unit in units if header in unit.files]
            chosen += sorted(users, key=lambda unit: len(unit.files))[:1]
    return chosen


@functools.cache
def rules() -> bytes:
    version = subprocess.check_output([TIDY[0], "--version"]).partition(b"Default target")[0]
    return version + (ROOT / ".clang-tidy").read_bytes() + Path(__file__).read_bytes()


def fingerprint(unit: Unit) -> str:
    """A hash of all that clang-tidy's verdict depends on, but for the headers of the system."""
    digest = hashlib.sha256(rules() + unit.command.replace(str(ROOT), "").encode())
    for name in sorted(unit.files):
        digest.update(name.encode() + hashlib.sha256((ROOT / name).read_bytes()).digest())
    return digest.hexdigest()


@functools.cache
def gcc_headers() -> str:
    """The folder with GCC's own headers. It has those of the sanitizers, which clang has only in another package."""
    return subprocess.check_output(["c++", "-print-file-name=include"], text=True).strip()


def clang_options(unit: Unit) -> list[str]:
    """clang knows neither all warnings of GCC nor its vectoriser's options. Nor can clang read GCC's precompiled
    headers, which it ignores after another -include."""
    words = shlex.split(unit.command)
    options = [word for word in words[1 : words.index("-o")] if not word.startswith("-fvect-cost-model")]
    warnings = ["-Wno-error", "-Wno-unknown-warning-option", "-Wthread-safety"]
    return ["-include", "/dev/null", *options, *warnings, "-idirafter", gcc_headers()]


def findings(unit: Unit, verdicts: Path) -> list[str]:
    """What clang-tidy finds in the unit. A clean verdict is kept, so that the same text is never checked twice."""
    clean = verdicts / fingerprint(unit)
    if clean.exists():
        return []
    options = []
    if unit.sources[0].startswith(C_INTERFACES):
        options = ["--config=" + json.dumps({"InheritParentConfig": True, "CheckOptions": [MORE_PARAMETERS]})]
    command = [*TIDY, *options, str(unit.path), "--", *clang_options(unit)]
    run = subprocess.run(command, cwd=BUILD, capture_output=True, text=True)
    found = re.split(r"^(?=.*: (?:warning|error): )", run.stdout.replace(f"{ROOT}/", ""), flags=re.M)[1:]
    if run.returncode != 0 and not found:
        return [f"{unit.path}: error: clang-tidy ended without a result\n{run.stdout}{run.stderr[-2000:]}"]
    if not found:
        clean.touch()
    return found


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/lint.sh")
    parser.add_argument("verdicts", type=Path)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument("files", nargs="*", default=[])
    choice.add_argument("--changed", nargs="?", default=argparse.SUPPRESS, metavar="COMMIT")
    choice.add_argument("--part", nargs=2, type=int, metavar=("I", "N"))
    given = parser.parse_args()
    units = all_units()
    if "changed" in given:
        units = units_of(changed_files(given.changed), units)
    elif given.part:
        units = units[given.part[0] :: given.part[1]]
    elif given.files:
        units = units_of({os.path.relpath(name, ROOT) for name in given.files}, units)
        if not units:
            parser.error(f"the release preset compiles none of: {' '.join(given.files)}")
    if sys.stdout.isatty():
        print(f"Checking {sum(len(unit.sources) for unit in units)} sources …")
    given.verdicts.mkdir(parents=True, exist_ok=True)
    with concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        results = list(pool.map(lambda unit: findings(unit, given.verdicts), units))
    # A finding in a header comes once for each unit that includes the header.
    distinct = {each.partition("\n")[0]: each for found in results for each in found}
    print("".join(distinct.values()), end="")
    return 1 if distinct else 0


if __name__ == "__main__":
    sys.exit(main())
