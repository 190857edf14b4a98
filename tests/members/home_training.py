"""A process of homes.py: trains the attention model of tests/convergence, and says what it does.

    trained STEP RANK SIZE LOSS WAITED     for each step; WAITED: the seconds in the library before that step
    result CHECKSUM LOSS                   at the end; the loss is that on held-out text
"""

import hashlib
import sys
import time
from pathlib import Path

import torch

import gossamer.torch

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "convergence"))
import attention

RATE = 4e-3


def main(config, steps, step_seconds):
    """`config` is empty for a process that trains alone. A step sleeps for what it leaves of `step_seconds`."""
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    torch.manual_seed(1)
    pieces = attention.pieces_of(Path("/usr/lib/python3.11"))
    text = pieces[:, 2:].flatten()
    model = attention.Model()
    optimiser = torch.optim.Adam(model.parameters(), RATE, betas=(0.9, 0.99), fused=True)
    group = gossamer.torch.Group(model, optimiser, config) if config else None
    ended = None
    for step in group.steps(steps) if group else (gossamer.Step(each, each, 0, 1) for each in range(steps)):
        began = time.monotonic()
        model.zero_grad()
        loss = model(attention.draw(text, attention.BATCH, torch.Generator().manual_seed(step.batch)))
        loss.backward()
        optimiser.param_groups[0]["lr"] = RATE * min((step.number + 1) / attention.WARM_UP, 1 - step.number / steps)
        optimiser.step()
        print("trained", step.number, step.rank, step.size, loss.item(), began - (ended or began), flush=True)
        time.sleep(max(0, began + step_seconds - time.monotonic()))
        ended = time.monotonic()
    if group:
        group.close()
    with torch.no_grad():
        weights = torch.nn.utils.parameters_to_vector(model.parameters()).numpy()
        loss = model(attention.draw(pieces[:, 1].flatten(), 1000, torch.Generator().manual_seed(0)))
    print("result", hashlib.sha256(weights).hexdigest(), loss.item(), flush=True)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3]))
