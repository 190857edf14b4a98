"""Which is better: a low-rank approximation of the sum (powersgd), or of every hop's partial sum (lowrank)?

python3 scripts/figures/low_rank_verdict.py

Prints the table on which the verdict of docs/reference/methods/low_rank.md rests. Needs NumPy and the package gossamer.
"""

from __future__ import annotations

import argparse
import threading
from concurrent.futures import ThreadPoolExecutor

import numpy

import gossamer

DIRECTIONS = 24
CALLS = 20
CODECS = ["powersgd:rank=4", "lowrank:rank=4", "lowrank:rank=4,start=fresh", "powersgd:rank=16", "lowrank:rank=1"]


def make_gradients(rows: int, columns: int, ranks: int) -> numpy.ndarray:
    """By call and rank. The singular values fall by 0.75 each, in directions that turn by a twentieth of their length
    in each call. Each rank adds noise of its own, which is half as large."""
    normal = numpy.random.default_rng(1).standard_normal
    left, right = normal((rows, DIRECTIONS)), normal((columns, DIRECTIONS))
    gradients = numpy.empty((CALLS, ranks, rows, columns), "float32")
    for of_call in gradients:
        signal = (left * 0.75 ** numpy.arange(DIRECTIONS)) @ right.T
        for gradient in of_call:
            noise = normal((rows, columns))
            gradient[:] = signal + noise * (0.5 * numpy.linalg.norm(signal) / numpy.linalg.norm(noise))
        left += 0.05 * normal(left.shape)
        right += 0.05 * normal(right.shape)
    return gradients


def sum_on_ring(codec: str, gradients: numpy.ndarray) -> tuple[list[numpy.ndarray], gossamer.Stats]:
    """Rank 0's result of each call, and its statistics. The ranks are threads."""
    ranks = gradients.shape[1]
    barrier, blobs = threading.Barrier(ranks, timeout=60), [b""] * ranks

    def run(rank: int) -> tuple[list[numpy.ndarray], gossamer.Stats]:
        def allgather(mine: bytes) -> list[bytes]:
            blobs[rank] = mine
            barrier.wait()
            everybodys = list(blobs)
            barrier.wait()
            return everybodys

        with gossamer.Comm("transport=inproc topology=ring", (rank, ranks, allgather)) as comm:
            tensor = comm.tensor("w", like=gradients[0, 0], codec=f"{codec},ef=off")
            return [tensor.allreduce(each[rank].copy(), "sum") for each in gradients], tensor.stats()

    with ThreadPoolExecutor(ranks) as pool:
        return list(pool.map(run, range(ranks)))[0]


def print_rows(rows: int, columns: int, ranks: int) -> None:
    gradients = make_gradients(rows, columns, ranks)
    sums = gradients.sum(axis=1)
    start = f"| {rows} × {columns} | {ranks} |"
    for codec in CODECS:
        results, stats = sum_on_ring(codec, gradients)
        errors = [numpy.linalg.norm(each - exact) / numpy.linalg.norm(exact) for each, exact in zip(results, sums)]
        work = stats.encode_seconds + stats.reduce_seconds + stats.decode_seconds
        print(
            f"{start} `{codec}` | {errors[0]:.3f} | {numpy.mean(errors[-5:]):.3f} | "
            f"{stats.bytes_sent / CALLS / 1e3:.1f} | {work / CALLS * 1e3:.2f} |"
        )
    singular = numpy.linalg.svd(sums[-1], compute_uv=False)
    for kept in 4, 16:
        least = numpy.linalg.norm(singular[kept:]) / numpy.linalg.norm(singular)
        print(f"{start} the best of rank {kept}, in the last call | | {least:.3f} | | |")


def main() -> None:
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    print("| matrix | ranks | codec | error, first call | error, last five calls | KB sent | ms of work |")
    print("|---|---:|---|---:|---:|---:|---:|")
    for ranks in 2, 4, 8, 16:
        print_rows(512, 512, ranks)
    for ranks in 2, 8:
        print_rows(8192, 32, ranks)


if __name__ == "__main__":
    main()
