"""Writes frames of 32 rattled copper atoms, with energies and forces by ASE's EMT, in the formats of the recipes."""

import pathlib

import ase.build
import ase.io
import numpy
from ase.calculators.emt import EMT


def frame(random: numpy.random.Generator) -> ase.Atoms:
    atoms = ase.build.bulk("Cu", a=random.uniform(3.5, 3.7), cubic=True) * 2
    atoms.rattle(random.uniform(0.02, 0.12), rng=random)
    atoms.calc = EMT()
    atoms.info["REF_energy"], atoms.arrays["REF_forces"] = atoms.get_potential_energy(), atoms.get_forces()
    atoms.calc = None
    return atoms


random = numpy.random.default_rng(0)
for name, count in ("training", 80), ("validation", 16):
    frames = [frame(random) for _ in range(count)]
    ase.io.write(f"{name}.xyz", frames)
    folder = pathlib.Path(name, "set.000")
    folder.mkdir(parents=True, exist_ok=True)
    numpy.savetxt(folder.parent / "type.raw", numpy.zeros(32), "%d")
    numpy.save(folder / "box", [each.cell.array.ravel() for each in frames])
    numpy.save(folder / "coord", [each.positions.ravel() for each in frames])
    numpy.save(folder / "energy", [each.info["REF_energy"] for each in frames])
    numpy.save(folder / "force", [each.arrays["REF_forces"].ravel() for each in frames])
