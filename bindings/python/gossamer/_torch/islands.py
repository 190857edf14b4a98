"""Ranks that train one model together, by DistributedDataParallel or FSDP2, and take outer steps as one."""

from __future__ import annotations

import json
import math
from collections.abc import Mapping, Sequence
from typing import Any

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

from .._checks.replicas import gather_json, has_values, is_sharded, real
from .._core.groups import ALONE
from .._core.process_groups import Blobs
from .._training.rules import Rule
from .selection import shared_among


def unwrapped(module: torch.nn.Module) -> torch.nn.Module:
    """The module inside the wrapper of `torch.compile`."""
    return getattr(module, "_orig_mod", module)


class Island:
    """Each rank of an island has one shard of the model, which is the whole model without FSDP2. Of the *replicas* that
    have the same shard, only the first exchanges with the other islands, and then hands the result round. A rank
    without DistributedDataParallel and FSDP2 is an island by itself.

    Attributes:
        module: The module without wrappers.
        shard: Names this rank's shard in words. It is empty for a whole model.
    """

    def __init__(self, module: torch.nn.Module, local: Sequence[str]) -> None:
        self.module = unwrapped(module)
        self.shard = ""
        self._local = local
        self._replicas: list[Any] = []  # A process group for each dimension along which the shard repeats.
        if isinstance(self.module, DistributedDataParallel):
            self._replicas = [self.module.process_group]
            self.module = unwrapped(self.module.module)
        self._sharded = [each for each in self.module.modules() if hasattr(each, "reshard")]
        self.reshard()
        if any(map(is_sharded, self.module.parameters())):
            self._find_shard()

    @property
    def is_parallel(self) -> bool:
        """Whether the module is under DistributedDataParallel or FSDP2, even if the island has a single rank."""
        return bool(self._replicas or self._sharded or self.shard)

    @property
    def exchanges(self) -> bool:
        """Whether this rank is the first of its replicas."""
        return all(dist.get_rank(each) == 0 for each in self._replicas)

    def peers(self, group: Any) -> Any:
        """Collective. Returns the group of the ranks with which this rank exchanges. group: the program's choice."""
        if group is None and self.is_parallel:
            group = self._ranks_with_same_shard()
        return group if self.exchanges else ALONE

    def reshard(self) -> None:
        """After a forward pass without a backward pass, FSDP2 leaves gathered copies in place of the shards."""
        for each in self._sharded:
            each.reshard()

    def hand_round(self, news: Any) -> Any:
        """Collective among the replicas. Returns the `news` of the first replica, which travel as JSON."""
        for group in self._replicas:
            news = json.loads(Blobs(group).of_first_rank(json.dumps(news).encode()))
        return news

    def hand_weights_round(self, names: Sequence[str] | None) -> None:
        """Collective among the replicas. names: of parameters. None stands for all parameters and buffers."""
        named = [*self.module.named_parameters(), *self.module.named_buffers()] if self._replicas else []
        tensors: Mapping[str, torch.Tensor] = shared_among(self.module, self._local, named)
        for name in tensors if names is None or not tensors else names:
            if name in tensors and has_values(tensors[name]):
                self.broadcast(real(tensors[name]))

    def broadcast(self, values: torch.Tensor) -> None:
        """Collective among the replicas. All get the values of the first."""
        dense = values.contiguous()
        for group in self._replicas:
            dist.broadcast(dense.view(-1).view(torch.uint8), dist.get_global_rank(group, 0), group)
        if dense is not values:
            values.copy_(dense)

    def _find_shard(self) -> None:
        parameters: Mapping[str, Any] = shared_among(self.module, self._local, self.module.named_parameters())
        first_name, first = next(each for each in parameters.items() if is_sharded(each[1]))
        mesh, repeats = first.device_mesh, [each.is_replicate() for each in first.placements]
        for name, each in parameters.items():
            is_alike = is_sharded(each) and each.device_mesh == mesh
            if each.requires_grad and not (is_alike and [way.is_replicate() for way in each.placements] == repeats):
                Rule.ISLAND_WITH_TWO_MESHES.refuse(name=name, first=first_name)
        number, cuts = 0, [dimension for dimension in range(mesh.ndim) if not repeats[dimension]]
        for dimension in cuts:
            number = number * mesh.size(dimension) + mesh.get_local_rank(dimension)
        shards = math.prod(map(mesh.size, cuts))
        self.shard = f"shard {number} of {shards}" if shards > 1 else ""
        self._replicas += [mesh.get_group(dimension) for dimension in range(mesh.ndim) if repeats[dimension]]

    def _ranks_with_same_shard(self) -> Any:
        shards = gather_json(Blobs(), self.shard if self.exchanges else None)
        ranks_of = {one: [rank for rank, other in enumerate(shards) if other == one] for one in shards}
        ranks_of.pop(None, None)
        if len({name.rpartition(" ")[2] for name in ranks_of}) > 1:
            found = ", ".join(f"rank {ranks[0]} has {name or 'the whole model'}" for name, ranks in ranks_of.items())
            Rule.UNLIKE_ISLANDS.refuse(found=found)
        groups = {name: dist.new_group(ranks) for name, ranks in ranks_of.items()}  # All ranks make all groups.
        return groups[self.shard]
