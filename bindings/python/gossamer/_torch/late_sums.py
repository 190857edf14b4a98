"""Sums between hosts that go on beside FSDP2's backward pass on an accelerator.

FSDP2 goes on with a buffer as soon as its hook returns. Its stream could wait for the library, but CUDA does not know
of such a wait: any allocation of PyTorch's could then hang. So FSDP2 gets zeros, a thread sums a copy, and the end of
the backward pass adds the sums to the gradients.
"""

from __future__ import annotations

from typing import Any, Callable, Optional

import torch

from .._core.devices import accelerator_of, current_stream
from .finisher import Finisher, result_of


def factor_after_sum(unit: Any, hosts: Any, buffer: torch.Tensor) -> Optional[float]:
    """FSDP2 divides a unit's sum by this number. None if FSDP2 does more with the sum than to accumulate it.

    hosts: the process group, if FSDP2 knows of it.
    """
    for each in unit.fsdp_params:
        if each.offload_to_cpu or getattr(each.sharded_param, "_post_accumulate_grad_hooks", None):
            return None
    try:
        from torch.distributed.fsdp._fully_shard._fsdp_collectives import _get_gradient_divide_factors

        settings = unit.gradient_divide_factor, unit.force_sum_reduction_for_comms
        shards = unit._reduce_scatter_process_group
        return _get_gradient_divide_factors(shards, hosts, buffer.dtype, buffer.device.type, *settings)[1] or 1
    except (AttributeError, ImportError, TypeError):  # another version of PyTorch
        return None


class LateSums:
    """Makes the sums of one device in their order, on a thread and a stream of their own."""

    def __init__(self, device: torch.device) -> None:
        self._device = device
        self._stream = accelerator_of(device).Stream(device)
        self._finisher = Finisher()

    def sum_now(self, buffer: torch.Tensor, reduce: Callable[[torch.Tensor], None]) -> None:
        result_of(self._start(buffer, reduce))

    def sum_later(
        self, buffer: torch.Tensor, reduce: Callable[[torch.Tensor], None], add: Callable[[torch.Tensor], None]
    ) -> None:
        """Within a backward pass, whose end calls add(sums) on the present stream."""
        stream = current_stream(self._device)
        copy = buffer.clone()
        buffer.zero_()
        ended = self._start(copy, reduce)

        def finish() -> None:
            try:
                result_of(ended)
            except Exception:
                self._finisher.future(lambda: None).wait()  # The program may use the communicator after the error.
                raise
            with accelerator_of(self._device).stream(stream), torch.no_grad():
                add(copy)
            current_stream(self._device).wait_stream(stream)

        torch.autograd.Variable._execution_engine.queue_callback(finish)  # type: ignore[attr-defined]

    def close(self) -> None:
        self._finisher.close()

    def _start(self, values: torch.Tensor, reduce: Callable[[torch.Tensor], None]) -> torch.futures.Future[None]:
        is_written = current_stream(self._device).record_event()

        def work() -> None:
            is_written.synchronize()
            try:
                reduce(values)
            finally:
                self._stream.synchronize()

        return self._finisher.future(work, self._stream)
