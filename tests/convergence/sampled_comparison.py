"""Times compare_codecs on eight gradients of MiniLM, and holds its sample against all values.

scripts/figures/real_models.sh --comparison starts this script.
"""

from __future__ import annotations

import resource
import time

import torch
from real.tasks import Topics

import gossamer

RANKS = 8
CODECS = "bf16", "int8", "int4", "powersgd", "topk", "efsign", "qsgd"


def gradients() -> list[dict[str, torch.Tensor]]:
    torch.manual_seed(0)
    task = Topics()
    model = task.model().train()
    parameters = dict(model.named_parameters())
    batches = torch.randint(len(task.training[0]), (RANKS, task.batch))
    losses = (task.figures(model, [each[batch] for each in task.training])[0] for batch in batches)
    return [dict(zip(parameters, torch.autograd.grad(loss, [*parameters.values()]), strict=True)) for loss in losses]


def peak_mib() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def main() -> None:
    steps = gradients()
    memory, start = peak_mib(), time.monotonic()
    sampled = {row.codec: row for row in gossamer.compare_codecs(steps, ranks=RANKS)}
    print(f"{len(sampled)} codecs: {time.monotonic() - start:.0f} s, and {peak_mib() - memory:.0f} MiB more")
    for row in gossamer.compare_codecs(steps, CODECS, ranks=RANKS, sample=10**9):
        columns = "bytes", "error", "lasting_error"
        deviations = {each: getattr(sampled[row.codec], each) / getattr(row, each) - 1 for each in columns}
        print(row.codec, *(f"{column} {deviation:+.1%}" for column, deviation in deviations.items()))


if __name__ == "__main__":
    main()
