"""check.py PROGRAM [--write]: fails if a call of calls.cpp takes 5 % more instructions than counts.txt says.

--write records today's counts instead. The counts are those of GCC 12 on x86-64, where valgrind offers AVX2.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

RECORDED = Path(__file__).with_name("counts.txt")
MOST_GROWTH = 1.05


def count(program):
    with tempfile.TemporaryDirectory() as folder:
        options = ["--tool=callgrind", "--quiet", "--instr-atstart=no", f"--callgrind-out-file={folder}/out"]
        subprocess.run(["valgrind", *options, program], check=True)
        paths = sorted(Path(folder).glob("out.*"), key=lambda path: int(path.suffix[1:]))
        dumps = [path.read_text() for path in paths]
    return {
        re.search(r"Client Request: (\S+)", dump)[1]: int(re.search(r"^totals: (\d+)", dump, re.MULTILINE)[1])
        for dump in dumps
    }


def main():
    counts = count(sys.argv[1])
    if "--write" in sys.argv:
        RECORDED.write_text("".join(f"{name} {number}\n" for name, number in counts.items()))
        return
    recorded = {name: int(number) for name, number in map(str.split, RECORDED.read_text().splitlines())}
    if recorded.keys() != counts.keys() or not all(counts.values()):
        sys.exit(f"callgrind has counted {counts}, but {RECORDED} has the calls {list(recorded)}")
    for name, number in counts.items():
        print(f"{name:14} {number:12,} instructions, {number / recorded[name] - 1:+.1%}")
    grown = [name for name, number in counts.items() if number > MOST_GROWTH * recorded[name]]
    if grown:
        sys.exit(f"More than 5 % more: {', '.join(grown)}. If that is meant: python3 {' '.join(sys.argv)} --write")


main()
