"""Runs the commands and programs of a page as a user would, who has installed Gossamer."""

import fcntl
import os
import pathlib
import re
import shutil
import signal
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
SOURCES = HERE.parent.parent
BUILD = pathlib.Path(os.environ.get("GOSSAMER_BUILD", SOURCES / "build/release")).resolve()
PYTHON = os.environ.get("GOSSAMER_PYTHON", "/usr/bin/python3")  # Debian's has PyTorch
LINK = "$(pkg-config --cflags --libs gossamer) -Wl,-rpath,$(pkg-config --variable=libdir gossamer)"
MODULES = "$(pkg-config --variable=prefix gossamer)/share/gossamer/fortran"
PROGRAMS = {
    ".c": f"mpicc -std=c99 program.c {LINK} -ldl -lm -o program && mpirun -n 2 ./program",
    ".cpp": f"mpicxx -std=c++17 program.cpp {LINK} -o program && mpirun -n 2 ./program",
    ".f90": f"mpifort {MODULES}/gossamer.f90 {MODULES}/gossamer_mpi.F90 program.f90 {LINK} -o program && "
    "mpirun -n 2 ./program",
    ".py": "mpirun -n 2 python3 program.py",
    ".sh": "bash -e program.sh",
}
LONGEST_SECONDS = 120


class Failed(Exception):
    """A command has failed; the text has what it printed."""


def install() -> pathlib.Path:
    """Installs the build, for the pages that are checked at the same time, too. Returns the prefix."""
    prefix = BUILD / "tests/docs/gossamer"
    prefix.mkdir(parents=True, exist_ok=True)
    with open(prefix.parent / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        subprocess.run(["cmake", "--install", BUILD, "--prefix", prefix], check=True, stdout=subprocess.DEVNULL)
    return prefix


def end(process: subprocess.Popen) -> str:
    """Ends a command and what it has started. Returns what was printed."""
    for how in (signal.SIGTERM, signal.SIGKILL):  # after the first a build ends its compilers, too
        os.killpg(process.pid, how)
        try:
            return process.communicate(timeout=10)[0]
        except subprocess.TimeoutExpired:
            continue
    return ""


class Shell:
    """Commands run in `folder`, a copy of the repository, since they may write anywhere."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        shutil.copytree(SOURCES, folder, ignore=shutil.ignore_patterns(".*", "build", "out"), dirs_exist_ok=True)
        for program in ("build/release/tests/gossamer_tests", "build/release/tools/gossamer"):
            (folder / program).parent.mkdir(parents=True)
            (folder / program).symlink_to(BUILD / program.removeprefix("build/release/"))
        prefix = install()
        (folder / "gossamer").symlink_to(prefix)  # ~/gossamer
        (package,) = prefix.rglob("gossamer.pc")
        libraries = package.parent.parent
        hidden = ("GOSSAMER_", "LD_LIBRARY_PATH", "CMAKE_PREFIX_PATH")  # would find what a page's commands do not
        own = {name: value for name, value in os.environ.items() if not name.startswith(hidden)}
        self.environment = own | {
            # What docs/install.md tells the reader to set.
            "PATH": f"{HERE / 'bin'}:{prefix / 'bin'}:{os.path.dirname(PYTHON)}:/usr/bin:{os.environ['PATH']}",
            "PKG_CONFIG_PATH": str(package.parent),
            # In place of `pip install`.
            "PYTHONPATH": str(SOURCES / "bindings/python"),
            "GOSSAMER_LIBRARY": str(libraries / "libgossamer.so"),
            # In place of the reader's machine. None of these variables leads to a file of the installation.
            "HOME": str(folder),
            "LD_LIBRARY_PATH": str(BUILD / "tests/fake_cuda"),  # the driver of a GPU
            "PYTHONDONTWRITEBYTECODE": "1",
            "GOSSAMER_BUILD": str(BUILD),
            "OMP_NUM_THREADS": "1",  # about which torchrun warns otherwise
            "TF_CPP_MIN_LOG_LEVEL": "2",
            "TORCH_PYTHON": PYTHON,
            "OMPI_ALLOW_RUN_AS_ROOT": "1",
            "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1",
            "OMPI_MCA_rmaps_base_oversubscribe": "1",
            "OMPI_MCA_mpi_yield_when_idle": "1",
            "OMPI_MCA_btl_base_warn_component_unused": "0",
        }

    def run(self, command: str) -> str:
        """Returns what the command prints, errors included."""
        process = subprocess.Popen(
            ["bash", "-euo", "pipefail", "-c", command],
            cwd=self.folder,
            env=self.environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        try:
            output, _ = process.communicate(timeout=LONGEST_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failed(f"{command}\n{end(process)}\ndid not end within {LONGEST_SECONDS} s") from None
        if process.returncode != 0:
            raise Failed(f"{command}\n{output}\nended with {process.returncode}")
        return output

    def run_program(self, text: str, suffix: str) -> None:
        """Compiles a program and runs it on two ranks."""
        (self.folder / f"program{suffix}").write_text(text)
        if suffix == ".cpp" and "int main(" not in text:  # a part of the library
            self.run(f"{HERE}/extend.sh program.cpp")
            return
        by_torch = re.search(r"^(import|from) torch", text, re.M)
        self.run("torchrun --nproc_per_node 2 program.py" if by_torch else PROGRAMS[suffix])
