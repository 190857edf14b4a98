#!/usr/bin/env python3
"""Runs the README's commands on a bare machine, exactly as they are printed: tests/docs/first_trial.py mpi|pytorch

mpi       installs the library, and runs perf, the quick tests, the demo and the C program
pytorch   installs the Python package, and trains as docs/getting_started.md says

Each part gets a machine of its own from scripts/labs/bare.sh, which needs root.
"""

import itertools
import shlex
import subprocess
import sys

sys.dont_write_bytecode = True

from check_pages import same  # noqa: E402
from pages import SOURCES, Block, read_page  # noqa: E402

PROMPT = "== The reader types:"


def blocks_of(part: str) -> list[Block]:
    readme = read_page(SOURCES / "README.md").blocks
    if part == "mpi":
        return [block for block in readme if "PyTorch" not in block.heading]
    # docs/getting_started.md begins with the README's installation. The test of the page runs its other blocks.
    start = [block for block in read_page(SOURCES / "docs/getting_started.md").blocks if block.not_run is None]
    return [block for block in readme if "PyTorch" in block.heading] + start


def script_of(blocks: list[Block]) -> str:
    lines = ["exec 2>&1"]
    for block in blocks:
        if block.language == "sh":
            lines += [f"printf '%s\\n%s' {shlex.quote(PROMPT)} {shlex.quote(block.text)}", block.text]
        elif block.file:
            lines.append(f"printf %s {shlex.quote(block.text)} >{block.file}")
    return "\n".join(lines)


def run_on_bare_machine(script: str) -> str:
    """Shows and returns what the script prints. Exits if the script fails."""
    lines = []
    with subprocess.Popen([SOURCES / "scripts/labs/bare.sh", script], stdout=subprocess.PIPE, text=True) as machine:
        for line in machine.stdout or ():
            print(line, end="", flush=True)
            lines.append(line)
    if machine.returncode != 0:
        sys.exit(machine.returncode)
    return "".join(lines)


def check(blocks: list[Block]) -> None:
    commands = [block for block in blocks if block.language == "sh"]
    printed = dict(zip(commands, run_on_bare_machine(script_of(blocks)).split(PROMPT + "\n")[1:], strict=True))
    outputs = [(before, block) for before, block in itertools.pairwise(blocks) if block.language == "text"]
    if not outputs:
        sys.exit("The pages show no output of these commands. Have their headings changed?")
    for command, output in outputs:
        if not same(output.text, printed[command].removeprefix(command.text), output.varying):
            sys.exit(f"Under “{output.heading}” the page promises another output:\n{output.text}")


if __name__ == "__main__":
    if sys.argv[1:] not in (["mpi"], ["pytorch"]):
        sys.exit(__doc__)
    check(blocks_of(sys.argv[1]))
