"""Import this module first. It chooses the library of GOSSAMER_BUILD, and lets no other variable change a job."""

import os
import pathlib
import sys

SOURCES = pathlib.Path(__file__).resolve().parents[2]
BUILD = pathlib.Path(os.environ.get("GOSSAMER_BUILD", SOURCES / "build/release")).resolve()

for _name in [each for each in os.environ if each.startswith(("GOSSAMER_", "MASTER_", "SLURM_", "UCX_"))]:
    del os.environ[_name]
os.environ.update(
    GOSSAMER_LIBRARY=str(BUILD / "libgossamer.so"),
    HWLOC_SYNTHETIC="pu:1",  # hwloc's plugins and its look at the machine take most of a communicator's creation.
    HWLOC_PLUGINS_PATH=os.devnull,
    GLOO_SOCKET_IFNAME="lo",
    OPENBLAS_NUM_THREADS="1",
    OMP_NUM_THREADS="1",
)
sys.path.insert(0, str(SOURCES / "bindings/python"))
sys.path.insert(0, str(SOURCES / "tests/support"))
