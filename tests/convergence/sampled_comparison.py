"""Times compare_codecs on eight gradients of MiniLM, and holds its sample against all values.

scripts/figures/real_models.sh --comparison starts this script.
"""

from __future__ import annotations

import resource
import time
from collections.abc import Callable, Sequence

import torch
from real.tasks import Topics

import gossamer

RANKS = 8
CODECS = "bf16", "int8", "int4", "powersgd", "topk", "efsign", "qsgd"
COLUMNS = "bytes", "error", "lasting_error"


def fresh_gradients() -> Callable[[], dict[str, torch.Tensor]]:
    torch.manual_seed(0)
    task = Topics()
    model = task.model().train()
    parameters = dict(model.named_parameters())

    def gradient() -> dict[str, torch.Tensor]:
        batch = torch.randint(len(task.training[0]), (task.batch,))
        loss = task.figures(model, [each[batch] for each in task.training])[0]
        return dict(zip(parameters, torch.autograd.grad(loss, [*parameters.values()]), strict=True))

    return gradient


def peak_mib() -> float:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024


def print_deviations(steps: list[dict[str, torch.Tensor]], codecs: Sequence[str], calls: int) -> None:
    print(f"the sample against all values, in {calls} calls:")
    sampled, whole = (
        gossamer.compare_codecs(steps, codecs, ranks=RANKS, calls=calls, **how) for how in ({}, {"sample": 10**9})
    )
    exact = {row.codec: row for row in whole}
    for row in sampled:
        ratios = {each: getattr(row, each) / getattr(exact[row.codec], each) for each in COLUMNS}
        print(row.codec, *(f"{column} {ratio - 1:+.1%}" for column, ratio in ratios.items()))


def main() -> None:
    gradient = fresh_gradients()
    steps = [gradient() for _ in range(RANKS)]
    memory = peak_mib()
    seconds = []

    def timed_gradient() -> dict[str, torch.Tensor]:
        begin = time.monotonic()
        result = gradient()
        seconds.append(time.monotonic() - begin)
        return result

    for title, given in (f"{RANKS} gradients", steps), ("a function", timed_gradient):
        start = time.monotonic()
        codecs = [row.codec for row in gossamer.compare_codecs(given, ranks=RANKS)]
        print(f"{title}, {len(codecs)} codecs: {time.monotonic() - start:.0f} s, {peak_mib() - memory:.0f} MiB more")
    print(f"the function's own {len(seconds)} calls took {sum(seconds):.0f} s of that")
    print_deviations(steps, CODECS, calls=16)
    print_deviations(steps, codecs, calls=2)


if __name__ == "__main__":
    main()
