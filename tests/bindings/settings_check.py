"""settings_check.py C_PROGRAM: C, Fortran and Python find the same settings in the same configurations.

C_PROGRAM is settings.c. GOSSAMER_LIBRARY and PYTHONPATH name the library and the Python package. Each language runs a
job of its own. The results of mixes show the defaults that no description has, such as the codec of outer steps.
"""

from __future__ import annotations

import array
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import gossamer

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/support"))

import launch  # noqa: E402

#: The configurations, each with some of the settings that docs/configuration.md promises.
CASES = {
    "": "every=1 outer=none codec=identity",
    "timeout=600": "every=1 outer=none codec=identity timeout=600",
    "every=30": "mixing=mean every=30 outer=adaptive codec=identity",
    "every=30 codec=int8": "mixing=mean every=30 outer=adaptive codec=int8",
    "purpose=outer timeout=600": "mixing=mean every=30 outer=adaptive timeout=600",
    "purpose=gossip": "mixing=average every=1 outer=none",
    "mixing=choco codec=int8": "mixing=choco every=1 outer=none codec=int8",
    "topology=ring": "topology=ring weights=lazy mixing=average",
    "topology=ring codec=int8": "topology=ring weights=lazy mixing=choco",
    "mixing=mean": "mixing=mean every=1 outer=none codec=identity",
}
RANKS = 4  # On fewer ranks all graphs are alike.
BETWEEN_HOSTS = {"GOSSAMER_NODE": "off", "GOSSAMER_TRANSPORT": "tcp"}  # Ranks that share memory compress nothing.


def print_settings(config: str) -> None:
    """What settings.c does, in Python."""
    with gossamer.Comm(config) as comm:
        text, model = comm.describe(), array.array("f", [0] * 4096)
        tensor = comm.tensor("model", model)
        tensor.flush_next_mix()
        tensor.mix(model)
        for _ in range(30):
            model = array.array("f", (each + j * (comm.rank + 1) % 101 for j, each in enumerate(model)))
            tensor.mix(model)
        print(f"{text}\nresult: {model[77]:.9g}")


def fortran_program(folder: str) -> str:
    library = Path(os.environ["GOSSAMER_LIBRARY"]).resolve()
    sources = ROOT / "bindings/fortran/gossamer.f90", ROOT / "tests/bindings/fortran_settings.f90"
    subprocess.run(["gfortran", *sources, library, f"-Wl,-rpath,{library.parent}"], cwd=folder, check=True)
    return f"{folder}/a.out"


def found_by(*program: str) -> list[tuple[str, float]]:
    """For each case, the settings and the result of rank 0."""
    ended = launch.run([[*program, *CASES]] * RANKS, 120, BETWEEN_HOSTS, stdout=subprocess.PIPE, text=True)
    for each in ended:
        each.check_returncode()
    found = re.findall(r"^config: (.*)(?s:.*?)^result: (.*)", ended[0].stdout, re.MULTILINE)
    assert len(found) == len(CASES), ended[0].stdout
    return [(settings, float(result)) for settings, result in found]


def main(c_program: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        in_fortran = found_by(fortran_program(folder))
    in_c, in_python = found_by(c_program), found_by(sys.executable, "-B", __file__, "--rank")
    for (config, promised), c, fortran, python in zip(CASES.items(), in_c, in_fortran, in_python):
        assert c == fortran == python, f"'{config}' gives\nC: {c}\nFortran: {fortran}\nPython: {python}"
        assert set(promised.split()) <= set(c[0].split()), f"'{config}' gives {c[0]}, and not {promised}"
        print(f"'{config}': {c[1]}")


if __name__ == "__main__":
    if sys.argv[1] == "--rank":
        for config in sys.argv[2:]:
            print_settings(config)
    else:
        main(sys.argv[1])
