"""What DistributedDataParallel hands to a communication hook, and how it hears of errors."""

from __future__ import annotations

import math
from typing import Any, Callable

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from .finisher import ends_within
from .optimisers import living


def real_form(parameter: torch.Tensor) -> tuple[str, tuple[int, ...]]:
    """Type and shape of a parameter's gradient in real numbers: complex ones are pairs, in a last dimension."""
    if parameter.is_complex():
        parts = torch.view_as_real(parameter.detach())
        return str(parts.dtype).removeprefix("torch."), tuple(parts.shape)
    return str(parameter.dtype).removeprefix("torch."), tuple(parameter.shape)


def is_in_backward() -> bool:
    """False on a rank that has run out of data, and for which DistributedDataParallel.join() calls the hook."""
    try:
        _after_backward(lambda: None)
    except RuntimeError:
        return False
    return True


def _after_backward(callback: Callable[[], None]) -> None:
    """Reentrant checkpointing nests backward passes. The callback follows the innermost."""
    torch.autograd.Variable._execution_engine.queue_callback(callback)  # type: ignore[attr-defined]


def _after_outermost_backward(callback: Callable[[], None]) -> None:
    def after_this_one() -> None:
        node = torch._C._current_autograd_node()  # of the pass around this one
        if node is None:
            return callback()

        def in_outer_pass(_gradients: Any) -> None:
            handle.remove()
            _after_outermost_backward(callback)

        # A node that is running takes no more hooks.
        for following, _ in node.next_functions:
            if following is not None:
                handle = following.register_prehook(in_outer_pass)
                return None
        return callback()

    _after_backward(after_this_one)


def wrappers_of(module: torch.nn.Module, state: object) -> list[DistributedDataParallel]:
    """A hook does not get its DistributedDataParallel. The search is slow."""

    def has_state(wrapper: Any) -> bool:
        if not hasattr(wrapper, "_comm_hooks"):  # an older version
            return getattr(wrapper, "module", None) is module
        return any(each is state for _, each in wrapper._comm_hooks)

    return list(filter(has_state, living(DistributedDataParallel)))


def counts_only_active_ranks(wrapper: Any) -> bool:
    """Whether the mean is to leave out the ranks that wait in join(). DistributedDataParallel leaves that to a hook."""
    return wrapper._join_config.enable and not getattr(wrapper, "_divide_by_initial_world_size", True)


class LoneBucket:
    """A bucket of one gradient. Under optimize_ddp="python_reducer" the hook gets a gradient and its parameter."""

    def __init__(self, gradient: torch.Tensor, parameter: torch.Tensor) -> None:
        self._buffer = gradient if gradient.is_sparse else gradient.detach().contiguous()
        self._parameter = parameter

    def buffer(self) -> torch.Tensor:
        return self._buffer

    def parameters(self) -> list[torch.Tensor]:
        return [self._parameter]

    def is_last(self) -> bool:
        return False


class BackwardErrors:
    """Lets `backward()` raise the errors of a hook's futures, with their types.

    DistributedDataParallel reads the result of a future that has failed, and in most versions only finds that it is no
    tensor. So it gets NaN, and the error comes right after it is done.
    """

    def __init__(self) -> None:
        self._futures: list[torch.futures.Future[torch.Tensor]] = []  # of this backward pass

    def watch(self, future: torch.futures.Future[Any], bucket: dist.GradBucket, check: Callable[[], None]) -> Any:
        """What the hook returns for the future of a bucket. check: may raise a further error when the pass ends."""
        if not is_in_backward():  # DistributedDataParallel.join() waits for the future itself.
            return future
        self._futures.append(future)
        if bucket.is_last():
            _after_backward(lambda: self._end(check))
        elif hasattr(torch._C, "_current_autograd_node"):  # Older versions never leave the last bucket out.
            _after_outermost_backward(lambda: self._end(check))
        buffer = bucket.buffer()

        def readable(ended: torch.futures.Future[torch.Tensor]) -> torch.Tensor:
            try:
                return ended.value()
            except Exception:
                return buffer.fill_(math.nan)

        return future.then(readable)

    def _end(self, check: Callable[[], None]) -> None:
        futures, self._futures = self._futures, []
        for future in futures:
            ends_within(future)  # DistributedDataParallel's own wait would not see Ctrl-C.

        def raise_errors() -> None:
            for future in futures:
                future.wait()
            check()

        if futures:
            _after_backward(raise_errors)  # behind DistributedDataParallel's own callback
