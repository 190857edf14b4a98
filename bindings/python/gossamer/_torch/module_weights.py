"""The weights of a module of PyTorch, and what the program does to them besides training."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Optional

import torch
from torch.nn.parallel import DistributedDataParallel

from .._checks.replicas import (
    average_tensors,
    checksum,
    checksum_of,
    fingerprint,
    form_of,
    gather_json,
    has_values,
    piece_length,
    real,
    share_tensors,
)
from .._core.communicator import Comm
from .._training.rules import Rule
from .._training.weights import Weights
from .adam_moments import AdamMoments
from .batch_norms import BatchNorms
from .layers import Layers, Tensors
from .limits import Limits
from .load_hook import LoadHook
from .master_weights import Pairs, update_masters
from .optimisers import Optimisers, living, parameters_of, steps_in_place
from .selection import Selection
from .spare_buffers import SpareBuffers
from .stacks import are_finite
from .states import tensor_room
from .survivors import Survivors
from .vectors import Packing, Plan, Vector, plans_for


class ModuleWeights(Weights):
    """local: names of what stays each rank's own. shard: see `Island`. is_fixed: whether the exchanged parameters and
    their matrices stay the same, as in a Group, whose newcomers could know of no change. outside: what the
    optimisers train besides the module."""

    def __init__(
        self,
        layers: Layers,
        optimisers: Optimisers,
        local: Sequence[str] = (),
        shard: str = "",
        *,
        is_fixed: bool = False,
        outside: Sequence[torch.Tensor] = (),
        in_island: bool = False,
    ) -> None:
        self.layers = layers
        self.module = module = layers.module
        self.optimisers = optimisers
        self.selection = Selection(layers, local, outside)
        self.batch_norms = BatchNorms(module, self.selection, in_island)
        self.shard = shard
        self.shared_checksum: Optional[int] = None  #: right after the ranks last got all weights of one rank
        self.shares = 0  #: how often other weights than the exchanged parameters may have been written
        self.loaded_about: Mapping[str, Any] = {}  #: of the state that was loaded last, until `FirstStep` takes it
        self.survivors: Optional[Survivors] = None  #: `register` makes this object.
        self.packing = Packing()  #: of the registered vectors
        self._is_fixed = is_fixed
        self._masters: dict[int, torch.Tensor] = {}  # by the parameter's id, during an exchange
        self._pairs: Pairs = []  # all of these, even if a parameter has several masters
        self._moments = AdamMoments(optimisers, self.selection, self._masters)
        self._spare_buffers = SpareBuffers(layers)
        self._limits = Limits()
        self._gossips = False
        self._piece = piece_length(layers.parameters().values())
        self._copies: dict[int, torch.Tensor] = {}  # parts of the vectors, by the parameter's id
        self._frozen_steps: dict[str, int] = {}  # for how long each exchanged parameter has been frozen and unchanged
        self._long_frozen: set[str] = set()
        self._loads: dict[int, tuple[int, Optional[int]]] = {}  # checksums before the first load and after the last
        self._copies_before_loads: dict[int, torch.Tensor] = {}  # They return if the program puts its weights back.
        self._hooks: list[Any] = []

    @property
    def parameters(self) -> Tensors:
        """The exchanged parameters, as they were when last registered."""
        return self.selection.parameters

    def layout(self) -> dict[str, str]:
        return {name: f"{form_of(each)} {self.shard}".strip() for name, each in self.selection.wanted().items()}

    def register(self, comm: Comm) -> Sequence[Vector]:
        self.selection.take_stock()
        mixing = comm.config_value("mixing").partition(":")[0]
        self._gossips = mixing != "mean"
        self.packing = Packing(
            splits_stacks=not (self._is_fixed or self._gossips) and comm.config_value("outer").startswith("adaptive"),
            # Under pairwise, rounding would change the mean in each exchange.
            is_wide=mixing == "pairwise" or (self._gossips and self._may_have_masters()),
            has_single_matrices=mixing == "powergossip",
        )
        plans = self.plans(self.parameters.values(), self.packing)
        vectors = [plan.register(comm, masters=self._masters) for plan in plans]
        self.survivors = self.survivors or Survivors(comm)
        self.selection.watch_frozen()
        self._copies = {id(parameter): part for vector in vectors for parameter, part in vector.parts()}
        self.watch_loads()
        self.batch_norms.watch()
        return vectors

    def plans(self, parameters: Iterable[torch.Tensor], packing: Packing) -> list[Plan]:
        return plans_for(f"parameters {self.shard}".strip(), parameters, packing)

    def room(self, size: int) -> torch.Tensor:
        return tensor_room(size)

    @contextlib.contextmanager
    def beside(self, masters: Pairs) -> Iterator[None]:
        """Around an exchange. Takes those pairs out of `masters` that need no update afterwards."""
        self._masters.update((id(parameter), master) for parameter, master in masters)
        self._pairs, shares = masters, self.shares
        try:
            yield
            if self.packing.is_wide and self.shares == shares:  # Only vectors have written, and to both of each pair.
                masters[:] = [pair for pair in masters if self._masters[id(pair[0])] is not pair[1]]
        finally:
            self._masters.clear()
            self._pairs = []

    def _may_have_masters(self) -> bool:
        """An optimiser may make its masters in its first step, which a rank may skip. So only its class can tell all
        ranks alike."""
        halves = [each for each in self.parameters.values() if each.dtype in (torch.float16, torch.bfloat16)]
        self.optimisers.find_owners(halves)
        in_place = {id(each) for owner in filter(steps_in_place, self.optimisers) for each in parameters_of(owner)}
        return not in_place.issuperset(map(id, halves))

    def watch_loads(self) -> None:
        self._remove_hooks()
        for module in self.module.modules():
            if next(module.parameters(recurse=False), None) is not None:
                hook = LoadHook(functools.partial(module.named_parameters, recurse=False), self._see_load)
                self._hooks.append(module._register_load_state_dict_pre_hook(hook))

    def close(self) -> None:
        self.selection.close()
        self.batch_norms.close()
        self._remove_hooks()

    def _remove_hooks(self) -> None:
        while self._hooks:
            self._hooks.pop().remove()

    def have_rested(self, steps: int, period: float) -> bool:
        trained = self.selection.look_for_gradients()
        if steps:
            self._limits.see(self.parameters, in_each_step=self._gossips and steps == 1)
        frozen = {name: each for name, each in self.parameters.items() if not (each.requires_grad or name in trained)}
        unmoved = [name for name, each in frozen.items() if not self._has_moved(each)]
        self._frozen_steps = {name: self._frozen_steps.get(name, 0) + steps for name in unmoved}
        if not self._is_fixed:
            self._long_frozen = {name for name, count in self._frozen_steps.items() if count >= period}
        return 0 < len(self._long_frozen) < len(self.parameters)

    def agree(self, comm: Comm) -> None:
        wanted = self.selection.wanted()
        active = [name for name in wanted if name not in self._long_frozen] or list(wanted)
        frozen = gather_json(comm, [name for name in active if not wanted[name].requires_grad])
        self.selection.keep_only([*active, *(name for theirs in frozen for name in theirs)])

    def about(self) -> dict[str, Any]:
        about: dict[str, Any] = {"names": list(self.selection.wanted()), **self.packing._asdict()}
        if not self._is_fixed:  # A Group saves a checksum with its progress.
            about["checksum"] = self.checksum()
        if not self._is_fixed and self.trained_alone():
            about["local_checksum"] = self.local_checksum()
        return about

    def resume(self, about: Mapping[str, Any]) -> None:
        if not self._is_fixed:
            self.selection.resume(about["names"])
        self.loaded_about = about
        self._frozen_steps = {}
        self._limits.forget()

    def have_changed(self) -> bool:
        return self.selection.change() is not None

    def were_loaded(self, *, forgets: bool = True) -> bool:
        """Not if the program has put the weights back, as after a validation with averaged weights."""
        loads = self._loads
        if forgets:
            self._loads, self._copies_before_loads = {}, {}
        return any(before != after for before, after in loads.values())

    def are_finite(self) -> bool:
        return are_finite(self.selection.wanted())

    def checksum(self) -> int:
        return checksum_of(self.parameters.values())

    def snapshot_checksum(self) -> int:
        """What `checksum` was after the last exchange or load."""
        copies = (self._copies[id(each)].to(real(each).dtype) for each in self.parameters.values())
        return checksum(fingerprint(each, self._piece).to_bytes(8, "little", signed=True) for each in copies)

    def local_checksum(self) -> int:
        """Of the parameters that this rank trains alone."""
        trained = self.selection.trained()
        return checksum_of(trained[name] for name in self.trained_alone() if has_values(trained[name]))

    def trained_alone(self) -> list[str]:
        """The names of the local parameters that require gradients."""
        return [name for name in self.selection.trained() if name not in self.parameters]

    def buffers(self) -> Tensors:
        return self.selection.shared(each for each in self.layers.buffers().items() if has_values(each[1]))

    def share(self, comm: Comm, root: int, *, trained: bool, takes: bool = True) -> None:
        selection = self.selection
        wanted = {name: each for name, each in selection.wanted().items() if trained or selection.is_new(each)}
        self.shares += 1
        try:
            share_tensors(comm, {**selection.frozen(), **self.buffers(), **wanted}, root, takes)
        finally:
            update_masters(self._pairs)  # A WideVector reads them next.
        if trained and not self._is_fixed:
            self.shared_checksum = self.checksum()
        if trained and takes:
            self.batch_norms.settle()
        self._limits.forget()

    def finish_flush(self, comm: Comm) -> None:
        self.refresh_batch_norms(comm)  # This comes first, since only its calls outlive a rank.
        self._limits.restore(comm, self.parameters)
        average_tensors(comm, self.selection.frozen())
        integers = {name: each for name, each in self.selection.frozen().items() if not real(each).is_floating_point()}
        share_tensors(comm, {**self.buffers(), **integers}, 0)
        self.batch_norms.settle()
        self.shares += 1

    def refresh_batch_norms(self, comm: Comm) -> None:
        """Collective. A single rank's statistics fit its weights."""
        if comm.size > 1 and self.survivors is not None:
            self.batch_norms.refresh(self.survivors.mean_of)

    def finish_flush_among_survivors(self) -> None:
        """Rank 0 may be dead, so the buffers get their mean."""
        self.average_among_survivors(self.buffers())
        self.batch_norms.settle()
        self.shares += 1

    def average_among_survivors(self, tensors: Mapping[str, torch.Tensor]) -> None:
        """Integers get the rounded mean. An infinite value, as in a mask, stays."""
        values = [real(each) for each in tensors.values()]
        if not values or self.survivors is None:
            return
        own = torch.cat([each.to("cpu", torch.float64).reshape(-1) for each in values])
        mean = self.survivors.mean_of(own.nan_to_num(0, 0, 0))
        for tensor, part in zip(values, mean.where(~own.isinf(), own).split([each.numel() for each in values])):
            tensor.copy_((part if tensor.is_floating_point() else part.round()).view(tensor.shape))

    def keep_spare_buffers(self) -> None:
        self._spare_buffers.keep()

    def restore_spare_buffers(self) -> None:
        self._spare_buffers.restore()

    def clear_moments(self) -> None:
        self.optimisers.find_owners(self.parameters.values())
        self.optimisers.clear_moments()

    def learning_rate(self) -> float:
        return self.optimisers.highest_learning_rate()

    def second_moments(self) -> AdamMoments:
        return self._moments

    def expect_no_averaging(self) -> None:
        mine = set(map(id, self.parameters.values()))
        for each in living(DistributedDataParallel):
            has_all_ranks = each.process_group.size() == torch.distributed.get_world_size()
            if has_all_ranks and each.require_backward_grad_sync and mine & set(map(id, each.parameters())):
                Rule.HIDDEN_DDP.refuse()

    def _has_moved(self, parameter: torch.Tensor) -> bool:
        """Since the last exchange."""
        copy, values = self._copies[id(parameter)], real(parameter).cpu()
        return (copy.dtype, copy.shape) != (values.dtype, values.shape) or not torch.equal(copy, values)

    def _see_load(self, parameter: torch.Tensor, values: torch.Tensor) -> None:
        if not (has_values(parameter) and has_values(values)):
            return
        self._limits.forget()
        values = values.detach().to(parameter.dtype)
        key, is_first = id(parameter), id(parameter) not in self._loads
        before = fingerprint(parameter, self._piece) if is_first else self._loads[key][0]
        # torch.distributed.checkpoint first writes into the parameters, and then loads them into themselves.
        is_written = real(values).data_ptr() == real(parameter).data_ptr() and real(values).numel() > 0
        after = None if is_written else fingerprint(values, self._piece)
        self._loads[key] = before, after
        copy = self._copies.get(key)
        if copy is None or copy.shape != real(values).shape:
            return
        if is_first and not is_written and self._has_moved(parameter):
            self._copies_before_loads[key] = copy.clone()
        is_put_back = before == after and key in self._copies_before_loads
        copy.copy_(self._copies_before_loads[key] if is_put_back else real(values))
