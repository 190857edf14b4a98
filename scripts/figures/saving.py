"""saving.py outer|pool MEGABYTES: what a state of about that size costs in a checkpoint, beside a plain tensor.

`torch.save` times that call alone. `with the copy` adds `state_dict()`, or `clone()` of the plain tensor. The memory is
the growth of the peak during both. Times are the processor's. Each figure is the median of seven runs.
"""

import re
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, Callable

import torch

import gossamer.torch

ALONE = 0, 1, lambda mine: [mine]


def resident_bytes(field: str) -> int:
    return 1024 * int(re.findall(rf"{field}:\s*(\d+)", Path("/proc/self/status").read_text())[0])


def cost_of(make: Callable[[], Any]) -> tuple[float, float, float]:
    with tempfile.TemporaryDirectory() as folder:
        Path("/proc/self/clear_refs").write_text("5")  # resets the peak
        before, begin = resident_bytes("VmRSS"), time.process_time()
        state = make()
        made = time.process_time()
        torch.save(state, f"{folder}/state")
        end = time.process_time()
        return end - made, end - begin, (resident_bytes("VmHWM") - before) / 1e6


def outer_of(megabytes: int) -> Any:
    model = torch.nn.ParameterList(torch.randn(500, 500) for _ in range(megabytes // 3))
    outer = gossamer.torch.Outer(model, "every=1 codec=int4 outer=nesterov log=error", ALONE)
    for each in model:
        each.data += torch.randn(500, 500)
    outer.step()
    return outer


def pool_of(megabytes: int) -> Any:
    pool = gossamer.Comm("seed=1", ALONE).pool(torch.zeros(250), capacity=1000 * megabytes)
    for _ in range(megabytes):
        pool.add(torch.randn(1000, 250))
        pool.deal()
    return pool


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    torch.set_num_threads(1)
    owner = {"outer": outer_of, "pool": pool_of}[sys.argv[1]](int(sys.argv[2]))
    plain = max(owner.state_dict().values(), key=len)
    runs = [(cost_of(owner.state_dict), cost_of(plain.clone)) for _ in range(7)]
    ours, theirs = ([statistics.median(each) for each in zip(*costs)] for costs in zip(*runs))
    print(f"The state has {len(plain) / 1e6:.0f} MB.")
    for what, a, b in zip(["torch.save, s", "with the copy, s", "memory, MB"], ours, theirs):
        print(f"{what}: {a:.3f}, plain {b:.3f}, ratio {a / b:.2f}")


if __name__ == "__main__":
    main()
