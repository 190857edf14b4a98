"""picture.py FOLDER: draws the fields that solver.f90 has written, into FOLDER/fields.png."""

import pathlib
import sys

import numpy
from matplotlib.figure import Figure

folder = pathlib.Path(sys.argv[1])
fields = numpy.fromfile(folder / "fields", "float32").reshape(3, 96, 96)  # Fortran's fields(x, y, k) is [k, y, x].
figure = Figure(figsize=(9, 3.1), layout="constrained")
panels = figure.subplots(1, 3)
for panel, field, title in zip(panels, fields, ["start", "solver, 30 steps later", "surrogate, 30 steps later"]):
    image = panel.imshow(field, origin="lower", cmap="RdBu_r", vmin=-1, vmax=1)
    panel.set(title=title, xticks=[], yticks=[])
figure.colorbar(image, ax=panels, ticks=[-1, 0, 1], label="phase", shrink=0.85)
figure.savefig(folder / "fields.png", dpi=90)
