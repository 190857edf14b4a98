"""rivals.py local|loopback OPEN_MPI MVAPICH INTEL

Races two ranks of this host against other libraries, and prints a table for docs/measurements.md. `local` is in shared
memory, and `loopback` over TCP. measure.sh installs the rivals, and names their folders.
"""

from __future__ import annotations

import dataclasses
import os
import platform
import sys
import tempfile
from pathlib import Path

from timing_tables import ROOT, Rows, matches, output, print_table

RUNS = 5


@dataclasses.dataclass
class Rival:
    name: str
    folder: str
    launch: str  # the launcher and its options
    local: str  # the variables for shared memory
    loopback: str  # the variables for TCP
    flags: str = ""  # for the compiler

    def build(self, program: Path) -> None:
        includes = f"-I{ROOT}", f"-I{ROOT}/include", f"-I{self.folder}/include"
        libraries = f"-L{self.folder}/lib", f"-Wl,-rpath,{self.folder}/lib", f"-L{ROOT}/build/release"
        words = "-O2", "-std=c++20", "-DOMPI_SKIP_MPICXX", *includes, ROOT / "tests/mpi/rivals.cpp", "-o", program
        output("c++", *words, *libraries, *self.flags.split(), "-lmpi", "-lgossamer", is_timed=False)

    def race(self, program: Path, way: str) -> dict[int, list[float]]:
        """By bytes: the seconds of this rival, of Gossamer, and over the loopback of a bare socket."""
        variables, *words = (self.local, "") if way == "local" else (self.loopback, "node=off transport=tcp", "socket")
        launcher, *options = self.launch.split()
        printed = output("env", *variables.split(), f"{self.folder}/bin/{launcher}", "-n", 2, *options, program, *words)
        return {int(size): [*map(float, times.split())] for size, times in matches(r"(?m)^(\d+) (.+)$", printed)}


def rivals_in(open_mpi: str, mvapich: str, intel: str) -> list[Rival]:
    bound = "mpirun --bind-to core"
    ob1 = "OMPI_MCA_pml=ob1 OMPI_MCA_btl_tcp_if_include=lo OMPI_MCA_btl=self,"
    ucc = "OMPI_MCA_pml=ucx OMPI_MCA_pml_ucx_tls=any OMPI_MCA_pml_ucx_devices=any"
    ucc += " OMPI_MCA_coll_ucc_enable=1 OMPI_MCA_coll_ucc_priority=100"
    tcp = "FI_PROVIDER=tcp FI_TCP_IFACE=lo"
    impi = f"I_MPI_ROOT={intel} LD_LIBRARY_PATH={intel}/lib:{ROOT}/build/release CCL_LOG_LEVEL=error"
    impi += f" CCL_ATL_TRANSPORT=mpi FI_PROVIDER_PATH={intel}/lib I_MPI_FABRICS="
    rivals = [
        Rival("Open MPI", open_mpi, bound, ob1 + "sm", ob1 + "tcp"),
        Rival("UCC", open_mpi, bound, ucc, f"{ucc} UCX_TLS=tcp,self UCX_NET_DEVICES=lo"),
        Rival("MVAPICH", mvapich, "mpiexec -bind-to core", "", f"MPIR_CVAR_NOLOCAL=1 MPIR_CVAR_CH4_NETMOD=ofi {tcp}"),
    ]
    if platform.machine() == "x86_64":
        by_messages = "I_MPI_COLL_INTRANODE=pt2pt"  # Otherwise its sums take shared memory under every fabric.
        rivals.append(Rival("Intel MPI", intel, "mpiexec", impi + "shm", f"{impi}ofi {tcp} {by_messages}"))
        rivals.append(dataclasses.replace(rivals[-1], name="oneCCL", flags="-DWITH_CCL -lccl"))
    return rivals


def table(way: str, rivals: list[Rival]) -> Rows:
    """The machine's speed varies between runs. So a row has the times of one run: of each rival the run with the
    median ratio counts, and the row shows the rival against which Gossamer has done worst."""
    with tempfile.TemporaryDirectory() as folder:
        programs = [Path(folder, str(number)) for number in range(len(rivals))]
        for rival, program in zip(rivals, programs, strict=True):
            rival.build(program)
        rounds = [[rival.race(each, way) for rival, each in zip(rivals, programs, strict=True)] for _ in range(RUNS)]
    heads = ["bytes", "closest rival", "its µs", "Gossamer's µs", "speed-up"]
    yield heads if way == "local" else [*heads, "a bare socket's µs"]
    for size in rounds[0][0]:
        medians = []
        for number, rival in enumerate(rivals):
            runs = sorted((each[number][size] for each in rounds), key=lambda times: times[0] / times[1])
            theirs, own, *floor = (float(f"{1e6 * seconds:.3g}") for seconds in runs[RUNS // 2])
            medians.append((theirs / own, rival.name, theirs, own, floor))
        ratio, name, theirs, own, floor = min(medians)
        yield [f"{size:,}", name, f"{theirs:g}", f"{own:g}", f"{ratio:.2f}", *(f"{each:g}" for each in floor)]


def main() -> None:
    if len(sys.argv) != 5 or sys.argv[1] not in ("local", "loopback"):
        sys.exit(__doc__)
    for name in "OMPI_MCA_mpi_yield_when_idle", "OMPI_MCA_rmaps_base_oversubscribe":
        os.environ.pop(name, None)  # The tests' settings would slow Open MPI down.
    print_table(table(sys.argv[1], rivals_in(*sys.argv[2:])))


if __name__ == "__main__":
    main()
