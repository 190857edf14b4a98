"""Which calls carry the gradients in a bucket of DistributedDataParallel."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from typing import Callable, NamedTuple, Optional

import torch

from .._core.communicator import Comm, Tensor
from .._core.errors import refuse
from .._core.requests import Request
from .buckets import real_form

#: Gradients of at most so many numbers share one call. Longer ones gain by beginning without the others.
_MAX_LISTED = 32768


class _Part(NamedTuple):
    tensor: Tensor
    start: int  # in the bucket's numbers

    def view(self, numbers: torch.Tensor) -> torch.Tensor:
        return numbers[self.start : self.start + math.prod(self.tensor.shape)].view(self.tensor.shape)


def _forms_of(parameters: Sequence[torch.Tensor], buffer: torch.Tensor) -> object:
    return buffer.device, buffer.dtype, [(each.dtype, each.shape) for each in parameters]


def numbers_of(buffer: torch.Tensor) -> torch.Tensor:
    """A bucket's buffer as real numbers. GradBucket.gradients() covers only half of a complex buffer."""
    buffer = buffer.detach()  # Under create_graph=True the buffer is part of a graph.
    return (torch.view_as_real(buffer) if buffer.is_complex() else buffer).view(-1)


class BucketLayout:
    """Is made once for a bucket, so that a step does no work for each parameter.

    Args:
        tensors: The tensor of each parameter. Gradients without one travel together, uncompressed.
        left_out: The places of parameters whose gradients do not travel.
        lists_short: Whether short gradients share a call. All ranks must say the same.
    """

    def __init__(
        self,
        parameters: Sequence[torch.Tensor],
        tensors: Sequence[Optional[Tensor]],
        left_out: Collection[int],
        buffer: torch.Tensor,
        *,
        lists_short: bool,
    ) -> None:
        self._forms = _forms_of(parameters, buffer)
        self._parts: list[_Part] = []
        self._count = 0
        small = []
        for place, (parameter, tensor) in enumerate(zip(parameters, tensors)):
            start = self._count
            self._count += math.prod(real_form(parameter)[1])
            if place in left_out:
                continue
            if tensor is None:
                small.append(torch.arange(start, self._count))
            else:
                self._parts.append(_Part(tensor, start))
        self._parts.sort(key=lambda part: part.tensor.name)  # DDP reorders a bucket after its first step.
        # A wrapper of the hook may have cast the buffer. The calls on views refuse that.
        self._is_plain = buffer.device.type == "cpu" and all(each.dtype == buffer.dtype for each in parameters)
        self._small = torch.cat(small).to(buffer.device) if small else None
        listed = [part for part in self._parts if math.prod(part.tensor.shape) <= _MAX_LISTED]
        self._listed = listed if lists_short and len(listed) > 1 else []
        self._alone = [part for part in self._parts if not self._listed or math.prod(part.tensor.shape) > _MAX_LISTED]

    def fits(self, parameters: Sequence[torch.Tensor], buffer: torch.Tensor) -> bool:
        return _forms_of(parameters, buffer) == self._forms

    def expect_whole(self, numbers: torch.Tensor) -> None:
        if numbers.numel() != self._count:
            refuse(
                f"PyTorch {torch.__version__} gives the hook {numbers.numel()} numbers for parameters that have "
                f"{self._count}: without all of them the ranks would drift apart"
            )

    def start_means(self, comm: Comm, numbers: torch.Tensor) -> Callable[[], None]:
        """Starts the calls for ranks that count alike. Returns a function that waits for the results."""
        requests = [part.tensor.iallreduce(part.view(numbers), "mean") for part in self._alone]
        if self._listed:
            requests.append(self._start_list(comm, self._listed, numbers, 1))
        small = self._small
        together = None if small is None else numbers.index_select(0, small)
        if together is not None:
            requests.append(comm.iallreduce(together, "mean", codec="identity"))

        def wait() -> None:
            for request in requests:
                request.wait()
            if small is not None and together is not None:
                numbers.index_copy_(0, small, together)

        return wait

    def start_average(self, comm: Comm, numbers: torch.Tensor, weight: float) -> Optional[Request]:
        """Starts the weighted mean of the gradients that have tensors, if there are any."""
        return self._start_list(comm, self._parts, numbers, weight) if self._parts else None

    def _start_list(self, comm: Comm, parts: Sequence[_Part], numbers: torch.Tensor, weight: float) -> Request:
        tensors = [part.tensor for part in parts]
        if not self._is_plain:
            return comm.iaverage(tensors, [part.view(numbers) for part in parts], weight)
        base, size = numbers.data_ptr(), numbers.element_size()
        return comm._iaverage_at(tensors, [base + size * part.start for part in parts], weight, numbers)
