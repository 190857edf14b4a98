"""What DistributedDataParallel hands to a communication hook, and how it hears of errors."""

from __future__ import annotations

import math
from typing import Any

import torch
import torch.distributed as dist

from .._core.errors import refuse
from .finisher import ends_within


def real_form(parameter: torch.Tensor) -> tuple[str, tuple[int, ...]]:
    """Type and shape of a parameter's gradient in real numbers: complex ones are pairs, in a last dimension."""
    if parameter.is_complex():
        parts = torch.view_as_real(parameter.detach())
        return str(parts.dtype).removeprefix("torch."), tuple(parts.shape)
    return str(parameter.dtype).removeprefix("torch."), tuple(parameter.shape)


def gradients(bucket: dist.GradBucket) -> list[tuple[torch.Tensor, torch.Tensor]]:
    """The bucket's parameters, each with its part of the buffer in its real form. Together they are the whole buffer.

    GradBucket.gradients() is of no use here: for complex parameters it covers half of the buffer.
    """
    buffer = bucket.buffer().detach()  # Under create_graph=True the buffer is part of a graph.
    numbers = (torch.view_as_real(buffer) if buffer.is_complex() else buffer).view(-1)
    parameters = bucket.parameters()
    shapes = [real_form(parameter)[1] for parameter in parameters]
    sizes = [math.prod(shape) for shape in shapes]
    if sum(sizes) != numbers.numel():
        refuse(
            f"PyTorch {torch.__version__} gives the hook {numbers.numel()} numbers for parameters that have "
            f"{sum(sizes)}: without all of them the ranks would drift apart"
        )
    return [(parameter, part.view(shape)) for parameter, part, shape in zip(parameters, numbers.split(sizes), shapes)]


def is_in_backward() -> bool:
    """False on a rank that has run out of data, and for which DistributedDataParallel.join() calls the hook."""
    try:
        torch.autograd.Variable._execution_engine.queue_callback(lambda: None)  # type: ignore[attr-defined]
    except RuntimeError:
        return False
    return True


class BackwardErrors:
    """Lets `backward()` raise the errors of a hook's futures, with their types.

    DistributedDataParallel reads the result of a future that has failed, and in most versions only finds that it is no
    tensor. So it gets NaN, and the error comes right after it is done.
    """

    def __init__(self) -> None:
        self._futures: list[torch.futures.Future[torch.Tensor]] = []  # of this backward pass

    def watch(self, future: torch.futures.Future[torch.Tensor], bucket: dist.GradBucket) -> Any:
        """What the hook returns for the future of a bucket."""
        engine = torch.autograd.Variable._execution_engine  # type: ignore[attr-defined]
        last = bucket.is_last()

        def after_all_buckets() -> None:
            if last:
                for each in self._futures:
                    ends_within(each)  # DistributedDataParallel's own wait would not see Ctrl-C.
                engine.queue_callback(self._raise)  # behind DistributedDataParallel's own callback

        try:
            engine.queue_callback(after_all_buckets)
        except RuntimeError:  # no backward pass: DistributedDataParallel.join() waits for the future itself
            return future
        self._futures.append(future)
        buffer = bucket.buffer()

        def readable(ended: torch.futures.Future[torch.Tensor]) -> torch.Tensor:
            try:
                return ended.value()
            except Exception:
                return buffer.fill_(math.nan)

        return future.then(readable)

    def _raise(self) -> None:
        futures, self._futures = self._futures, []
        for future in futures:
            future.wait()
