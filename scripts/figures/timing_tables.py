"""Measures one table of docs/measurements.md, and prints it. measure.sh builds the programs, and names the tables.

build/logs/timings.log gets each command with its output.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
GOSSAMER = ROOT / "build/release/tools/gossamer"
LAB, SUBNET = "figures", "10.77.42"
NETLAB = ROOT / "scripts/labs/netlab.sh", "-l", LAB, "-s", SUBNET
PROGRAMS = ROOT / "scripts/labs/netlab"

MILD_CODECS = "identity", "bf16", "int8"
STRONG_CODECS = "int4", "topk:ratio=0.01", "powersgd:rank=4"
RESNET = "--tensors resnet50"
TCP_SHARE = 1448 / 1514  # of an Ethernet frame

Rows = Iterator[list[str]]  # The first row has the headings.
Launcher = tuple[object, ...]


def output(*words: object, is_timed: bool = True) -> str:
    command = [str(word) for word in words]
    start = time.monotonic()
    priority = ["chrt", "-r", "1"] if os.geteuid() == 0 else []  # Simulations need no root.
    limited = ["timeout", "--foreground", "600", *priority, *command] if is_timed else command
    ended = subprocess.run(limited, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
    with (ROOT / "build/logs/timings.log").open("a") as log:
        print(f"$ {shlex.join(command)}  # {time.monotonic() - start:.1f} s\n{ended.stdout}", file=log)
    if ended.returncode != 0:
        sys.exit(f"{shlex.join(command)} failed with the exit code {ended.returncode}\n{ended.stdout}")
    return ended.stdout


def matches(pattern: str, text: str) -> list[Any]:
    return re.findall(pattern, text) or sys.exit(f"Nothing matches {pattern} in this output:\n{text}")


@contextlib.contextmanager
def emulated(count: int, links: str) -> Iterator[tuple[Launcher, Launcher]]:
    """Makes hosts. Both launchers start a rank on each host, the second by Open MPI."""
    output(*NETLAB, "up", count, *links.split())
    try:
        yield (*NETLAB, "run", count, "--"), (*NETLAB, "openmpi", count, "--")
    finally:
        output(*NETLAB, "down")


def gossamer(options: str, launcher: Launcher = ()) -> dict[str, Any]:
    return json.loads(output(*launcher, GOSSAMER, *shlex.split(options), "--json"))


def perf(options: str, launcher: Launcher = ()) -> dict[str, Any]:
    return gossamer(f"perf {options}", launcher)["results"][0]


def in_turn(rivals: list[str], launcher: Launcher = ()) -> list[dict[str, Any]]:
    """Runs `gossamer perf` with each rival's options in three rounds, and returns each rival's median run."""
    rounds = [[perf(options, launcher) for options in rivals] for _ in range(3)]
    return [sorted(runs, key=lambda run: run["median_seconds"])[1] for runs in zip(*rounds, strict=True)]


def ms(seconds: float) -> str:
    return f"{1e3 * seconds:.0f}"


def link_seconds(result: dict[str, Any], gigabits: float) -> float:
    return 8 * result["wire_bytes"] / (1e9 * gigabits * TCP_SHARE)


def transport_speed() -> float:
    """The GB/s of TCP on a core: of an uncompressed call without its additions, on links that are never full."""
    with emulated(2, "30gbit") as (plain, _):
        result = perf("-b 64M -e 64M -n 21 -w 2", plain)
    return result["wire_bytes"] / (result["median_seconds"] - result["reduce_seconds"]) / 1e9


def tuned_mpis(hosts: int) -> Iterator[tuple[str, Launcher]]:
    """Open MPI with each of its algorithms for long arrays, and Intel MPI if INTEL_MPI names its folder."""
    tuned = "OMPI_MCA_coll_tuned_use_dynamic_rules=1", "OMPI_MCA_coll_tuned_allreduce_algorithm_segmentsize=262144"
    for number, name in (4, "ring"), (5, "segmented ring"), (6, "Rabenseifner"):
        algorithm = f"OMPI_MCA_coll_tuned_allreduce_algorithm={number}"
        yield f"Open MPI, {name}", ("env", *tuned, algorithm, *NETLAB, "openmpi", hosts, "--")
    if intel := os.environ.get("INTEL_MPI"):  # It has MPICH's binary interface.
        library = f"LD_LIBRARY_PATH={intel}/lib", f"LD_PRELOAD={intel}/lib/libmpi.so.12", f"I_MPI_ROOT={intel}"
        tcp = f"FI_PROVIDER_PATH={intel}/lib", "FI_PROVIDER=tcp", "FI_TCP_IFACE=eth0", "I_MPI_FABRICS=ofi"
        with tempfile.NamedTemporaryFile("w") as names:  # Ranks with the same host's name would need shared memory.
            print(*(f"127.0.0.{1 + host}" for host in range(hosts)), sep="\n", file=names, flush=True)
            launcher = "env", "HYDRA_LAUNCHER=fork", f"HYDRA_HOST_FILE={names.name}", *NETLAB, "mpirun", hosts, "--"
            yield "Intel MPI", (*launcher, "env", *library, *tcp, "I_MPI_COLL_INTRANODE=pt2pt")


def fastest_mpi(hosts: int, size: int) -> tuple[float, str]:
    """The seconds and the name of the MPI that sums one array of so many bytes soonest."""
    options = f"-b {size} -e {size} -n 5 -w 1 --transport tcp --against mpi"
    return min((perf(options, launcher)["rival_median_seconds"], name) for name, launcher in tuned_mpis(hosts))


def rates() -> Rows:
    transport = f"--transport-speed {transport_speed():.2f}"
    codecs = *MILD_CODECS, "int4"
    titles = (f"`{each}`" for each in codecs)
    yield ["links", f"ms, with `{transport}`", "the fastest MPI", *titles, "speed-up by `int8`"]
    for gigabits in 2, 5, 10, 25:
        with emulated(2, f"{gigabits}gbit") as (plain, _):
            results = in_turn([f"{RESNET} -n 5 -w 1 -c {codec}" for codec in codecs], plain)
            rival, rivals_name = fastest_mpi(2, results[0]["bytes"])
        link = f"{gigabits * TCP_SHARE:.3f}gbit --latency 50 --ranks 2 {transport}"
        simulate = f"simulate --bandwidth {link} -b {results[0]['bytes']} --values never --codec-speed measured -c "
        predictions = {
            "`simulate`": [gossamer(simulate + " ".join(MILD_CODECS))["results"] for _ in range(3)],
            "`advise`": [gossamer(f"advise --model resnet50 --link {link}")["codecs"] for _ in range(3)],
        }
        *mild, int4 = (each["median_seconds"] for each in results)
        yield [f"{gigabits} Gbit/s", "measured", f"{ms(rival)} ({rivals_name})", *with_speedup(mild, ms(int4))]
        for name, runs in predictions.items():
            medians = [statistics.median(run[i]["seconds"] for run in runs) for i in range(len(MILD_CODECS))]
            yield ["", name, "", *with_speedup(medians, "")]


def alloc() -> Rows:
    yield ["µs for data from", "`malloc`", "`goss_alloc`"]
    for size in "64K", "1M", "16M":
        results = in_turn([f"--ranks 2 -b {size} -e {size} -n 30 {option}" for option in ("", "--alloc")])
        yield [f"{size[:-1]} {size[-1]}iB", *(f"{1e6 * each['median_seconds']:.0f}" for each in results)]


def with_speedup(seconds: list[float], *further_cells: str) -> list[str]:
    return [*map(ms, seconds), *further_cells, f"{seconds[0] / seconds[-1]:.1f}"]


def hosts() -> Rows:
    yield ["all-reduce", "ms", "floor, ms", "MB that a rank sends"]
    with emulated(4, "1gbit") as (_, mpi):
        for codec in *MILD_CODECS, *STRONG_CODECS:
            result = perf(f"{RESNET} -n 5 -w 1 -c {codec}", mpi)
            floor = ms(link_seconds(result, 1))
            if codec == "identity":
                rival, rivals_name = fastest_mpi(4, result["bytes"])
                yield [rivals_name, ms(rival), floor, ""]
            yield [f"`{codec}`", ms(result["median_seconds"]), floor, f"{result['wire_bytes'] / 1e6:.1f}"]


def calls() -> Rows:
    yield ["ms for 16 MiB", "Gossamer", "floor", "Open MPI"]
    cases = {
        "all-reduce": "--against mpi",
        "all-reduce, `encrypt=on`": "--config encrypt==on",
        "all-reduce, `transport=ucx`": "--transport ucx",
        "reduce-scatter": "-o reduce-scatter --against mpi",
        "all-gather": "-o allgather --against mpi",
        "a round of gossip on a ring": "-o mix -t ring",
    }
    with emulated(4, "1gbit") as (plain, mpi):
        for name, options in cases.items():
            has_rival = "--against" in options
            result = perf(f"-b 16M -e 16M -n 5 -w 1 {options}", mpi if has_rival else plain)
            rival = ms(result["rival_median_seconds"]) if has_rival else ""
            yield [name, ms(result["median_seconds"]), ms(link_seconds(result, 1)), rival]


def encryption() -> Rows:
    yield ["ms for ResNet-50's gradients", "floor", "`encrypt=off`", "encrypted", "ratio"]
    with emulated(2, "10gbit") as (plain, _):
        for codec in "identity", "int8":
            options = [f"{RESNET} --codec {codec} -n 21 -w 2 --config encrypt=={word}" for word in ("off", "auto")]
            clear, encrypted = in_turn(options, plain)
            times = clear["median_seconds"], encrypted["median_seconds"]
            yield [f"`{codec}`", ms(link_seconds(clear, 10)), *map(ms, times), f"{times[1] / times[0]:.2f}"]


def priorities() -> Rows:
    picture = shlex.quote(str(ROOT / "docs/img/training_step.svg"))
    with emulated(4, "1gbit") as (plain, _):
        result = gossamer(f"perf {RESNET} --step 1.2 -n 3 -w 1 --svg {picture}", plain)
    yield ["order of the gradients", "ms for a step"]
    yield ["first layers first, the default", ms(result["step_seconds"])]
    yield ["in the order of the calls", ms(result["step_seconds_as_posted"])]


def small() -> Rows:
    with emulated(4, "1gbit") as (_, mpi):
        results = gossamer("perf -d float64 -b 8 -e 4K -f 8 -n 61 --against mpi", mpi)["results"]
    yield ["µs", *(f"{each['bytes']:,} B" for each in results)]
    for name, key in ("Gossamer", "median_seconds"), ("Open MPI", "rival_median_seconds"):
        yield [name, *(f"{1e6 * each[key]:.0f}" for each in results)]


def mpi_program(*sources: str) -> Path:
    program = ROOT / "build/release" / Path(sources[0]).stem
    library = f"-I{ROOT}/include", f"-L{program.parent}", "-lgossamer"
    output("mpicc.openmpi", "-O3", *(ROOT / each for each in sources), "-o", program, *library, is_timed=False)
    return program


def race_cells(seconds: list[str]) -> list[str]:
    """Both times in ms, and the second time over the first."""
    first, second = (float(f"{1e3 * float(each):.3g}") for each in seconds)
    return [f"{first:g}", f"{second:g}", f"{second / first:.2f}"]


def own() -> Rows:
    yield ["hosts", "values", "floor, ms", "`bf16`, ms", "`my_bf16:ef=off`, ms", "own over built-in"]
    program = mpi_program("tests/mpi/own_codec.c", "examples/own_codec/my_bf16.c")
    for count in 2, 4:
        with emulated(count, "1gbit") as (_, mpi):
            for values, *seconds in map(str.split, output(*mpi, program).splitlines()):
                floor = link_seconds({"wire_bytes": 4 * (1 - 1 / count) * int(values)}, 1)
                yield [str(count), f"{int(values):,}", f"{1e3 * floor:.3g}", *race_cells(seconds)]


def deal() -> Rows:
    yield ["links", "bytes of a row", "rows of a rank", "`MPI_Alltoallv`, ms", "deal, ms", "deal over MPI"]
    program = mpi_program("tests/mpi/deal.c")
    for gigabits in 1, 10:
        with emulated(4, f"{gigabits}gbit") as (_, mpi):
            for row_bytes, rows, *seconds in map(str.split, output(*mpi, program).splitlines()):
                yield [f"{gigabits} Gbit/s", f"{int(row_bytes):,}", f"{int(rows):,}", *race_cells(seconds)]


def ddp() -> Rows:
    rows: dict[str, list[str]] = {"ms for a step": []}
    for gigabits in 1, 10:
        rows["ms for a step"].append(f"{gigabits} Gbit/s")
        with emulated(2, f"{gigabits}gbit") as (plain, _):
            for line in output(*plain, sys.executable, "-B", PROGRAMS / "ddp_steps.py").splitlines():
                name, milliseconds = line.split("\t")
                rows.setdefault(name, []).append(milliseconds)
    return ([name, *cells] for name, cells in rows.items())


def backend() -> Rows:
    yield ["ms", "Gloo", "Gossamer", "speed-up"]
    ranks = ROOT / "tests/support/launch.py", 2, "env", "GLOO_SOCKET_IFNAME=lo"
    for line in output(*ranks, sys.executable, "-B", PROGRAMS / "backend_steps.py").splitlines():
        name, *seconds = line.split("\t")
        own, theirs, ratio = race_cells(seconds[::-1])
        yield [name, theirs, own, ratio]


def far() -> Rows:
    yield ["all-reduce", "seconds", "floor"]
    cases = {
        "1 MiB": "-b 1M -e 1M -n 5 --against mpi",
        "1 MiB, `transport=ucx`": "-b 1M -e 1M -n 3 --transport ucx",
        "16 MiB": "-b 16M -e 16M -n 3",
        "ResNet-50's gradients, `powersgd:rank=4`": f"{RESNET} -n 5 -c powersgd:rank=4",
    }
    with emulated(4, "100mbit --rtt 100ms --loss 0.1") as (plain, mpi):
        for name, options in cases.items():
            has_rival = "--against" in options
            result = perf(f"-w 1 {options}", mpi if has_rival else plain)
            floor = f"{link_seconds(result, 0.1) + 0.05:.2f}"
            if has_rival:
                yield [f"{name}, by Open MPI", f"{result['rival_median_seconds']:.2f}", floor]
            yield [name, f"{result['median_seconds']:.2f}", floor]


def threads() -> Rows:
    yield ["GB of gradients in a second", "`threads=1`", "`threads=2`"]
    for codec in "int8", *STRONG_CODECS:
        results = [perf(f"--ranks 1 {RESNET} -n 15 -w 2 -c {codec} --config threads={count}") for count in (1, 2)]
        yield [f"`{codec}`", *(f"{each['bytes'] / each['median_seconds'] / 1e9:.1f}" for each in results)]


def perf_with_peak(options: str, launcher: Launcher = ()) -> tuple[dict[str, Any], float]:
    """Also returns the most MiB that a process has held."""
    with tempfile.NamedTemporaryFile("r") as peaks:
        result = perf(options, (*launcher, "/usr/bin/time", "-a", "-o", peaks.name, "-f", "%M"))
        return result, max(map(int, peaks)) / 1024


def growth() -> Rows:
    yield ["two hosts, 10 Gbit/s", "MiB of the tensor", "ms", "MiB of a process"]
    with emulated(2, "10gbit") as (plain, _):
        for codec in "identity", "int8", *STRONG_CODECS:
            for size in 100, 1000:
                result, peak = perf_with_peak(f"-b {size}M -e {size}M -n 3 -w 2 -c {codec}", plain)
                yield [f"`{codec}`", str(size), ms(result["median_seconds"]), f"{peak:.0f}"]


def memory() -> Rows:
    def copies(codec: str) -> float:
        return perf_with_peak(f"--inproc 2 -c {codec} --config node=off -b 32M -e 32M -n 1 -w 1")[1] / (2 * 32)

    codecs = "bf16", "qsgd", "int8", "topk", "powersgd", "signum", "strom", "dgc", "variance"
    uncompressed = copies("identity")
    yield ["codec", *(f"`{codec}`" for codec in codecs)]
    yield ["copies", *(f"{max(0, copies(codec) - uncompressed):.1f}" for codec in codecs)]


def footprint() -> Rows:
    _, mebibytes = perf_with_peak("--inproc 1 -b 4 -e 4")
    before = most = shutil.disk_usage("/dev/shm").used
    with concurrent.futures.ThreadPoolExecutor() as pool:
        job = pool.submit(output, GOSSAMER, *shlex.split("perf --ranks 2 --transport ucx"))
        while concurrent.futures.wait([job], timeout=0.01).not_done:
            most = max(most, shutil.disk_usage("/dev/shm").used)
        job.result()
    yield ["memory", "MiB"]
    yield ["a whole process with a tiny tensor", f"{mebibytes:.0f}"]
    yield ["in `/dev/shm`, for each of two ranks", f"{(most - before) / 2 / 2**20:.1f}"]


def gpu() -> Rows:
    counted = output(ROOT / "scripts/gpu_check.sh", "--rehearse", "memory", is_timed=False)
    yield ["class", "type", "on the GPU", "on the host", "of that, pinned"]
    for way, dtype, figures in matches(r"(\S+), torch\.(\w+): bytes on the device.*: (\[.*\])", counted):
        device, pinned, host = json.loads(figures)
        yield [f"`{way}`", dtype, f"{device:.1f}", f"{host:.0f}", f"{pinned:.0f}"]


def unequal() -> Rows:
    lines = output(sys.executable, "-B", ROOT / "tests/convergence/unequal_speeds.py")
    yield ["", "counted steps", "seconds", "error", "each rank's share of the time in its steps"]
    for config, *cells in matches(r"(\S+): (\d+) steps, (\S+) s, error (\S+), busy (.*)", lines):
        yield [f"`{config}`", *cells]


def churn() -> Rows:
    report = output(sys.executable, "-B", ROOT / "tests/members/churn.py", "--minutes", 4)
    yield ["", "seconds"]
    for name, pattern in [
        ("a usual step", r"one of all takes (\S+) s"),
        ("lost by a killed member, median", r"kill: costs (\S+) s"),
        ("lost by a newcomer, median", r"newcomer: costs (\S+) s"),
        ("lost by any event, median", r"an event costs (\S+) s"),
        ("lost by the worst event", r"an event costs .*, (\S+) s at most"),
    ]:
        yield [name, f"{float(matches(pattern, report)[0]):.2f}"]


def simulator() -> Rows:
    yield ["compared with", "largest difference"]
    for kind, other in [
        ("hosts", "real calls between 4 to 32 emulated hosts, at 25 to 100 Mbit/s"),
        ("simgrid", "SimGrid's SMPI with 256 hosts, at 10 and 100 Gbit/s"),
    ]:
        table = output(ROOT / "scripts/labs/check_simulator.sh", kind, is_timed=False)
        largest = max(map(float, matches(r"[+-](\S+) %", table)))
        yield [other, f"{largest:.1f} %"]


def late() -> Rows:
    advice = gossamer("advise --model 1e6 --step 0.05 --ranks 4 --link 10mbit")["outer_configuration"]
    with emulated(4, "10mbit") as (plain, _):
        seconds = float(output(*plain, sys.executable, "-B", PROGRAMS / "timings.py", "outer", advice).split()[0])
    yield ["configuration", "seconds", "floor"]
    yield [f"`{advice}`", f"{seconds:.1f}", f"{600 * 0.05:.1f}"]


def race() -> Rows:
    sys.path += [str(each) for each in (PROGRAMS, ROOT / "examples", ROOT / "tests/support")]
    import gossip_race  # It needs PyTorch, which most tables do not.

    os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))  # as chrt -r 1
    return gossip_race.table(lambda links: emulated(gossip_race.RANKS, links), LAB, f"{SUBNET}.1")


def straggler() -> Rows:
    yield ["steps in a second", "without the slow rank", "with the slow rank"]
    options = "--ranks 8 --slow 10 --work 0.01 -b 16K -e 16K -n 3".split()
    cases = {
        "`goss_mix`": "--op mix -t exponential",
        "`goss_push`, `goss_pull`": "--op push -t exponential",
        "the same, `staleness=none`": "--op push -t exponential --config staleness=none",
        "the same, `mixing=pairwise`": "--op push -t hypercube --config mixing=pairwise",
    }
    for name, way in cases.items():
        printed = output(GOSSAMER, "perf", *way.split(), *options)
        (steps,) = re.findall(r"make (\S+) steps a second together, (\S+) while", printed)
        yield [name, *(f"{float(each):.0f}" for each in steps)]


def simulated_ms(options: str) -> list[str]:
    times = [each["seconds"] for each in gossamer(f"simulate --values never {options}")["results"]]
    return [ms(each) if each >= 0.1 else f"{1e3 * each:.3g}" for each in times]


def simulated_topologies() -> Rows:
    yield ["ranks", "1 MB: ring", "torus", "hypercube", "100 MB: ring", "torus", "hypercube"]
    for side in 8, 16, 32, 64:
        options = f"--ranks {side * side} -w 0 -b 1000000 100000000 -t"
        # A ring of 4,096 ranks has 33 million messages in a call.
        ring = simulated_ms(f"{options} ring") if side < 64 else ["-", "-"]
        times = ring, simulated_ms(f"{options} torus:{side}x{side}"), simulated_ms(f"{options} hypercube")
        yield [str(side * side), *(each[size] for size in (0, 1) for each in times)]


def simulated_codecs() -> Rows:
    codecs = " ".join(MILD_CODECS)
    runs = [gossamer(f"simulate --ranks 2 -b 1M -c {codecs} --codec-speed measured")["results"] for _ in range(5)]
    speeds = [statistics.median(run[i]["codec_bytes_per_second"] for run in runs) for i in range(len(MILD_CODECS))]
    (tcp,) = re.findall(r"ms, with `--transport-speed (\S+)`", (ROOT / "docs/measurements.md").read_text())
    yield ["a host has", "links", *(f"`{codec}`, ms" for codec in MILD_CODECS)]
    cases = [
        ("one core, TCP", 1, f"--transport-speed {tcp}", (2, 10)),
        ("one core, free messages", 1, "", (10, 25)),
        ("eight cores, free messages", 8, "", (25, 100, 200)),
    ]
    for name, cores, transport, links in cases:
        gigabytes = " ".join(f"{cores * each / 1e9:.2f}" for each in speeds)
        options = f"--ranks 64 -b 100000000 -c {codecs} --codec-speed {gigabytes} {transport}"
        for gigabits in links:
            yield [name, f"{gigabits} Gbit/s", *simulated_ms(f"{options} --bandwidth {gigabits}gbit")]


def print_table(rows: Rows) -> None:
    for number, cells in enumerate(rows):
        print("| " + " | ".join(cells) + " |", flush=True)
        if number == 0:
            print("|---|" + "---:|" * (len(cells) - 1))


def main() -> None:
    makers = rates, backend, alloc, hosts, calls, priorities, small, ddp, far, threads, growth, memory, late, straggler
    further = encryption, deal, own, footprint, gpu, unequal, race, churn, simulator
    tables = {each.__name__: each for each in (*makers, *further, simulated_topologies, simulated_codecs)}
    if len(sys.argv) != 2 or sys.argv[1] not in tables:
        sys.exit(f"Name one table: {', '.join(tables)}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The exception removes the hosts.
    print_table(tables[sys.argv[1]]())


if __name__ == "__main__":
    main()
