"""What `import gossamer` loads into a process: in a wheel, and in a conda environment."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import gossamer
from gossamer._core.library import INTERFACE
from tests.ranks import HANG_SECONDS

LIBRARY = Path(os.environ["GOSSAMER_LIBRARY"]).resolve()
PRELUDE = """
import os, sys
def files_of(name):
    return sorted({line.split()[-1] for line in open("/proc/self/maps") if f"/{name}" in line})
"""


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.folder)

    def output_of(self, program, **variables):
        """An empty value removes a variable."""
        variables = {name: str(each) for name, each in {**os.environ, **variables}.items() if each}
        command = [sys.executable, "-B", "-c", PRELUDE + program]
        ended = subprocess.run(
            command, cwd=self.folder, env=variables, capture_output=True, text=True, timeout=HANG_SECONDS
        )
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return ended.stdout.split()

    def systems(self, name):
        return Path(*self.output_of(f"import ctypes; ctypes.CDLL({name!r}); print(*files_of({name!r}))"))


class Wheel(Case):
    """The package libucx has copies of the system's UCX."""

    PARTS = [f"libuc{part}.so.0" for part in "mstp"]
    PROGRAM = """
import ctypes, signal
libc = ctypes.CDLL(None)
def hooks():
    return ctypes.string_at(libc.munmap, 16), ctypes.pythonapi.PyOS_getsig(signal.SIGSEGV)
before = hooks()
import gossamer
assert hooks() == before and not files_of("libuc"), "the import has loaded UCX"
gossamer.Comm("transport=ucx", (0, 1, lambda mine: [mine])).close()
assert hooks() == before, "the communicator has set hooks"
print(*{os.path.dirname(each) for part in "msp" for each in files_of(f"libuc{part}.so")})
"""

    def setUp(self):
        super().setUp()
        shutil.copytree(Path(gossamer.__file__).parent, self.folder / "gossamer")
        (self.folder / "gossamer/lib").mkdir()
        (self.folder / f"gossamer/lib/libgossamer.so.{INTERFACE}").symlink_to(LIBRARY)
        self.packed = self.folder / "libucx/lib"
        self.packed.mkdir(parents=True)
        (self.folder / "libucx/__init__.py").touch()
        self.usual = self.systems("libucp.so.0").parent
        for name in self.PARTS:
            shutil.copy(self.usual / name, self.packed)

    def folders_of_ucx(self, **variables):
        return self.output_of(self.PROGRAM, PYTHONPATH=self.folder, GOSSAMER_LIBRARY="", **variables)

    def test_prefers_the_systems_ucx_and_sets_no_hooks(self):
        self.assertEqual(self.folders_of_ucx(), [str(self.usual)])

    def test_takes_the_ucx_of_the_package_if_the_systems_cannot_be_loaded(self):
        broken = self.folder / "broken"
        broken.mkdir()
        for name in self.PARTS:
            (broken / name).touch()
        self.assertEqual(self.folders_of_ucx(LD_LIBRARY_PATH=broken), [str(self.packed)])


class Conda(Case):
    """The environment has copies of the system's libraries, under the names of other versions."""

    def add(self, name, version):
        (self.folder / "conda-meta").mkdir(exist_ok=True)
        (self.folder / "lib").mkdir(exist_ok=True)
        copy = shutil.copy(self.systems(name), self.folder / f"lib/{name}.{version}")
        (self.folder / "lib" / name).symlink_to(copy)
        return str(copy)

    def loaded(self, name, before="", **variables):
        program = f"{before}\nsys.base_prefix = {str(self.folder)!r}\nimport gossamer\nprint(*files_of({name!r}))"
        return self.output_of(program, PYTHONPATH=Path(gossamer.__file__).parents[1], **variables)

    def test_newer_libraries_of_the_environment_take_their_names(self):
        copies = {name: self.add(name, "100.0") for name in ("libstdc++.so.6", "libhwloc.so.15")}
        for name, copy in copies.items():
            self.assertEqual(self.loaded(name), [copy])
            self.assertEqual(self.loaded(name, GOSSAMER_LIBRARY="", LD_LIBRARY_PATH=LIBRARY.parent), [copy])

    def test_an_environment_with_an_older_libstdcxx_is_left_alone(self):
        self.add("libstdc++.so.6", "0.9")
        self.add("libhwloc.so.15", "100.0")
        for name in "libstdc++.so.6", "libhwloc.so.15":
            self.assertEqual(self.loaded(name), [str(self.systems(name))])

    def test_a_library_that_the_process_has_is_not_loaded_twice(self):
        name = "libstdc++.so.6"
        self.add(name, "100.0")
        self.assertEqual(self.loaded(name, f"import ctypes; ctypes.CDLL({name!r})"), [str(self.systems(name))])
