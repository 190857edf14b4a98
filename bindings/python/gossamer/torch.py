"""Training in PyTorch (docs/pytorch.md).

`State` and `hook` compress the gradients of DistributedDataParallel, and `ShardedState` those of `fully_shard`. `Outer`
takes local steps with periodic exchanges, `Gossip` mixes models with neighbours, and `Group` keeps training when ranks
die and join.

Importing this module also makes torch.distributed.init_process_group("gossamer") work, as PyTorch 2 does by itself.
"""

# No annotations from __future__: DistributedDataParallel reads those of `hook`.
import array
import contextlib
import math
import os
import weakref
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Callable, Optional

import torch
import torch.distributed as dist

import gossamer_torch

from ._checks.replicas import expect_all_or_none_weighted, find_drift, is_check_due
from ._core.arrays import View
from ._core.closing import Stateful
from ._core.communicator import Stats, Tensor, as_weight
from ._core.config import with_defaults
from ._core.devices import current_stream
from ._core.errors import ArgumentError, Error, Status, refuse
from ._core.report import Report
from ._core.requests import Request
from ._core.states import StateDict
from ._torch.bucket_layout import BucketLayout, numbers_of
from ._torch.buckets import (
    BackwardErrors,
    LoneBucket,
    counts_only_active_ranks,
    is_in_backward,
    real_form,
    wrappers_of,
)
from ._torch.ctrl_c import heeding_ctrl_c
from ._torch.finisher import Finisher, result_of
from ._torch.gossip import Gossip
from ._torch.group import Group
from ._torch.launch_order import LaunchOrder, sums_by_nccl
from ._torch.layers import Layers
from ._torch.outer import Outer
from ._torch.placement import comm_for, device_of, make_room
from ._torch.sharded import ShardedState
from ._torch.states import tensor_room
from ._training.rules import expect_keys_of_gradients
from ._training.tensors import SMALL, codecs_by_name, register

__all__ = ["Gossip", "Group", "Outer", "ShardedState", "State", "ddp_class", "hook"]


def _stale(change: str) -> Error:
    cure = "wrap the module in a new DistributedDataParallel, and make a new State from the module inside it"
    return ArgumentError(Status.ARGUMENT, f"{change}: {cure}")


class State(Stateful):
    """What `hook` needs to average a module's gradients: a communicator, and a tensor for each large parameter.

    All ranks make the state together, and pass it to `register_comm_hook` of their DistributedDataParallel, with `hook`
    (docs/pytorch.md#distributeddataparallel).

    Args:
        module: The model inside DistributedDataParallel.
        config: Settings as text (docs/configuration.md). The default here is `nonfinite=spread`, for a GradScaler.
        group: The process group of the DistributedDataParallel. The default is all ranks.
        codecs: Codecs by the names of parameters, as `{"*.embedding.weight": "topk:ratio=0.01", "*": "int8"}`. The
            first matching pattern wins. Other parameters get the codec in `config`. A parameter whose shape the codec
            does not take goes uncompressed.
        weighted: Whether the ranks call `set_weight` in each step. All ranks must pass the same value.

    Attributes:
        comm: The `gossamer.Comm` that carries the gradients.
        total_weight: Under `weighted=True`, the sum of all ranks' weights in the last backward pass that has averaged.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        config: str = "",
        group: Any = None,
        *,
        codecs: Optional[Mapping[str, str]] = None,
        weighted: bool = False,
    ) -> None:
        expect_keys_of_gradients(config)
        config = with_defaults(config, nonfinite="spread")
        # Kept, since buckets say by the parameters' ids which gradients they hold.
        self._parameters = {name: each for name, each in module.named_parameters() if each.requires_grad}
        codec_of = codecs_by_name(list(self._parameters), codecs or {})
        device = device_of(self._parameters.values())
        make_room(device)
        self.comm = comm_for(device, config, dist.group.WORLD if group is None else group)
        self._order = LaunchOrder() if sums_by_nccl(self.comm) else None
        expect_all_or_none_weighted(self.comm, weighted)
        # On a device the tensors of a list would share no messages.
        self._are_all_on_host = set(self.comm.allgather(device.type.encode())) == {b"cpu"}
        large = {name: codec_of.get(name) for name, each in self._parameters.items() if each.numel() >= SMALL}
        self._tensors = self._register(large)
        # Only tensors can be in a weighted average. The small ones remember nothing, and are in no checkpoint.
        small = {name: "identity" for name in self._parameters if name not in large}
        self._small_tensors = self._register(small) if weighted else {}
        self._layouts: dict[tuple[int, ...], BucketLayout] = {}  # by the ids of a bucket's parameters
        self._is_weighted = weighted
        self._next_weight: Optional[float] = None  # for the next backward pass that averages
        self._weight: Optional[float] = None  # of this pass
        self.total_weight: Optional[float] = None
        self._finisher = Finisher()
        self._errors = BackwardErrors()
        self._module = module
        self._layers = Layers(module)
        self._wrappers: weakref.WeakSet[Any] = weakref.WeakSet()
        self._active_ranks: Optional[Request] = None  # counts them for this pass, if join() asks for that
        self._averaged: set[int] = set()  # the ids of the parameters in this backward pass's buckets so far
        self._has_pass_ended = True
        self._passes = 0

    def set_weight(self, weight: float) -> None:
        """Under `weighted=True`: sets this rank's weight, such as its number of samples, for the next backward pass
        outside of `no_sync()`. The gradients of a rank with weight 0 do not count, and may be NaN."""
        if not self._is_weighted:
            refuse(f"set_weight() got the weight {weight}: make the State with weighted=True on all ranks")
        self._next_weight = as_weight(weight)
        self._has_pass_ended = True

    def state_dict(self) -> dict[str, Any]:
        """Returns this rank's codec state, for a checkpoint. Each rank saves its own state."""
        return {tensor.name: tensor._save(tensor_room) for tensor in self._tensors.values()}

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned, for the same module. On another number of ranks see
        docs/pytorch.md#checkpoints."""
        for tensor in self._tensors.values():
            if tensor.name not in state:
                refuse(f"the checkpoint has nothing for '{tensor.name}', but for {', '.join(state) or 'no tensor'}")
            tensor.load(state[tensor.name])

    def stats(self) -> Stats:
        """Returns this rank's `Stats` so far."""
        return self.comm.stats()

    def report(self) -> Report:
        """Returns the `Report` of the job so far. All ranks call this together."""
        return self.comm.report()

    def close(self) -> None:
        """Closes the communicator, after the last step."""
        self._finisher.close()
        self.comm.close()

    def _register(self, codecs: Mapping[str, Optional[str]]) -> dict[int, Tensor]:
        """Takes codecs by the names of parameters, and returns tensors by the ids of these parameters."""
        forms = {name: (View(0, *real_form(self._parameters[name])), codec) for name, codec in codecs.items()}
        return {id(self._parameters[name]): tensor for name, tensor in register(self.comm, forms).items()}

    def _begin_pass(self, device: torch.device) -> Optional[Error]:
        """All ranks have a first bucket, also those that wait in join(). The last one may be left out as unused.
        Returns an error if the ranks' parameters differ."""
        if self._passes == 0:
            make_room(device)
            self._wrappers.update(wrappers_of(self._module, self))
        self._passes += 1
        self._averaged = set()
        self._weight, self._next_weight = self._next_weight, None
        self._active_ranks = None
        if not self._is_weighted and any(map(counts_only_active_ranks, self._wrappers)):
            self._active_ranks = self.comm.iallreduce(array.array("i", [is_in_backward()]), codec="identity")
        if not is_check_due(self._passes - 1):
            return None
        alike = {name: each for name, each in self._parameters.items() if name not in self._ranks_own()}
        with heeding_ctrl_c():
            drifts = find_drift(self.comm, alike if is_in_backward() else None)
        for sentence in drifts.values():
            return Error(
                Status.MISMATCH,
                f"{sentence}, and averaged gradients never bring them together. Load checkpoints on all ranks, and "
                "give all ranks the same optimiser and learning rate",
            )
        return None

    def _ranks_own(self) -> Collection[str]:
        return getattr(self._module, "_ddp_params_and_buffers_to_ignore", ())

    def _expect_all_averaged(self) -> None:
        """DistributedDataParallel relies on knowing all parameters, and nothing else checks that."""
        for name, parameter in self._layers.parameters().items():
            is_known = id(parameter) in self._averaged or parameter is self._parameters.get(name)
            if parameter.requires_grad and not is_known and name not in self._ranks_own():
                raise _stale(f"'{name}' was unfrozen, added or replaced, and its gradient is not averaged")

    def _average_now(self, gradient: torch.Tensor, parameter: torch.Tensor) -> torch.futures.Future:
        """DistributedDataParallel's reducer in Python waits for no future, and expects the mean in the gradient."""
        bucket: Any = LoneBucket(gradient, parameter)
        ended = self._start(bucket)
        gradient.detach().copy_(result_of(ended))
        return ended

    def _start(self, bucket: dist.GradBucket) -> torch.futures.Future:
        buffer = bucket.buffer()
        if buffer.is_sparse:
            refuse("sparse gradients cannot be averaged by the hook: use Embedding(sparse=False)")
        if buffer.is_cuda and torch.cuda.is_current_stream_capturing():
            refuse("a CUDA graph cannot contain the hook's all-reduces: capture the module, and wrap it afterwards")
        parameters, numbers = bucket.parameters(), numbers_of(buffer)
        ids = tuple(map(id, parameters))
        layout, stale = self._layout_of(parameters, ids, buffer)
        layout.expect_whole(numbers)
        begins_pass = self._has_pass_ended or not self._averaged.isdisjoint(ids)
        drift = self._begin_pass(buffer.device) if begins_pass else None
        mistake = stale or drift
        self._averaged.update(ids)
        self._has_pass_ended = bucket.is_last()
        active_ranks = self._active_ranks
        wait = self._start_average(layout, numbers) if self._is_weighted else layout.start_means(self.comm, numbers)

        def end() -> torch.Tensor:
            wait()
            if active_ranks is not None:
                buffer.detach().mul_(self.comm.size / active_ranks.wait()[0])
            if mistake is not None:
                raise mistake  # only from here an error reaches backward() with its type
            return buffer

        ended = self._finisher.future(end, current_stream(buffer.device))
        if self._order is not None and self._order.must_wait_for(bucket):
            with contextlib.suppress(Exception):  # The end of the backward pass raises it.
                result_of(ended)
        return self._errors.watch(ended, bucket, self._expect_all_averaged)

    def _layout_of(
        self, parameters: Sequence[torch.Tensor], ids: tuple[int, ...], buffer: torch.Tensor
    ) -> tuple[BucketLayout, Optional[Error]]:
        """Also returns an error if the State does not fit the bucket's parameters."""
        known = self._layouts.get(ids)
        if known is not None and known.fits(parameters, buffer):
            return known, None
        mistake = None
        tensors: list[Optional[Tensor]] = []
        left_out = set()
        for parameter in parameters:
            tensor = self._tensors.get(id(parameter)) or self._small_tensors.get(id(parameter))
            if tensor is not None and (tensor.dtype, tensor.shape) != real_form(parameter):
                mistake = _stale(f"'{tensor.name}' was cast or resized since the State was made")
                left_out.add(len(tensors))
            elif tensor is None and (parameter.numel() >= SMALL or self._is_weighted):
                names = [f"'{name}'" for name, each in self._module.named_parameters() if each is parameter]
                mistake = _stale(f"the model has {[*names, 'parameters'][0]}, which the State has not")
                left_out.add(len(tensors))
            tensors.append(tensor)
        layout = BucketLayout(parameters, tensors, left_out, buffer, lists_short=self._are_all_on_host)
        if mistake is None:
            self._layouts[ids] = layout
        return layout, mistake

    def _start_average(self, layout: BucketLayout, numbers: torch.Tensor) -> Callable[[], None]:
        """Starts a bucket with this rank's weight. Returns a function that waits for the results."""
        weight = self._weight if is_in_backward() else 0  # A rank that waits in join() has no samples.
        # The library refuses NaN on all ranks, so that no rank waits for a rank that has forgotten its weight.
        request = layout.start_average(self.comm, numbers, math.nan if weight is None else weight)
        if request is None:  # The State knows none of these parameters, and says so.
            return lambda: None

        def wait() -> None:
            try:
                self.total_weight = request.wait()
            except ArgumentError:
                if weight is not None:
                    raise
                refuse("the State has weighted=True: call set_weight() before each backward() outside of no_sync()")

        return wait


def hook(state: State, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
    """The communication hook for a `State`. It replaces the gradients by their mean over all ranks."""
    if isinstance(bucket, tuple):
        return torch.compiler.disable(state._average_now)(*bucket)
    future = state._start(bucket)
    os.sched_yield()  # A progress thread on the same core could otherwise wait for the end of the backward pass.
    return future


def ddp_class(config: str = "", *, codecs: Optional[Mapping[str, str]] = None) -> type:
    """Returns a subclass of DistributedDataParallel that has the hook, for programs that wrap their model themselves
    (docs/pytorch.md). The attribute `gossamer` is the `State`. For a model in host memory the class ignores device_ids
    and output_device."""

    class DistributedDataParallel(torch.nn.parallel.DistributedDataParallel):
        def __init__(
            self, module: torch.nn.Module, device_ids: Any = None, output_device: Any = None, *rest: Any, **named: Any
        ) -> None:
            if all(parameter.device.type == "cpu" for parameter in module.parameters()):
                device_ids = output_device = None
            super().__init__(module, device_ids, output_device, *rest, **named)
            self.gossamer = State(module, config, self.process_group, codecs=codecs)
            self.register_comm_hook(self.gossamer, hook)

    return DistributedDataParallel


gossamer_torch.register()
