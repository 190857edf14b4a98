"""Starts ranks as threads of this process."""

from __future__ import annotations

import threading


def run_on_threads(size, body, hang_seconds) -> list:
    """Returns body(group) of all ranks, where `group` is that of a gossamer.Comm. Raises their first error."""
    blobs, results, errors = [b""] * size, [None] * size, []
    barrier = threading.Barrier(size, timeout=hang_seconds)

    def run(rank):
        def allgather(mine):
            blobs[rank] = mine
            barrier.wait()
            everybodys = list(blobs)
            barrier.wait()
            return everybodys

        try:
            results[rank] = body((rank, size, allgather))
        except BaseException as error:
            errors.append(error)
            barrier.abort()

    threads = [threading.Thread(target=run, args=(rank,), daemon=True) for rank in range(size)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(hang_seconds)
        if thread.is_alive():
            raise AssertionError(f"a rank still runs after {hang_seconds} s; errors so far: {errors}")
    if errors:
        raise errors[0]
    return results
