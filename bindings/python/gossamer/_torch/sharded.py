"""Hybrid sharding (FSDP2) whose sum between hosts is compressed."""

from __future__ import annotations

import array
import functools
from collections.abc import Mapping
from typing import Any, NamedTuple, Optional

import torch
import torch.distributed as dist

from .._checks.call_order import RollCall
from .._checks.replicas import EVERY_STEPS, difference, local, torch_checksums
from .._core.arrays import View
from .._core.communicator import Tensor
from .._core.config import with_defaults
from .._core.errors import refuse
from .._core.news import warn_for_job
from .._core.states import NO_STATE, copy_of, is_state
from .._training import migrate
from .._training.rules import expect_keys_of_gradients
from .._training.tensors import SMALL, Tensors, codecs_by_name
from .buckets import is_in_backward
from .late_sums import LateSums, factor_after_sum
from .launch_order import sums_by_nccl
from .placement import comm_for, make_room
from .small import reduce_together
from .states import marked, tensor_room

_ONE_DIMENSION = (
    'shard over the ranks of a host, fully_shard(…, mesh=mesh["gpus"]), and pass the group of the hosts, '
    'ShardedState(model, config, mesh["hosts"].get_group())'
)
# What activation checkpointing and torch.compile put into the names of parameters.
_WRAPPERS = ("_checkpoint_wrapped_module", "_orig_mod")


class _Shard(NamedTuple):
    """This rank's part of a parameter."""

    name: str  # as named_parameters() has it
    sharded: Any  # FSDP's record of the parameter

    @property
    def plain_name(self) -> str:
        """As the model's checkpoint has it."""
        return ".".join(part for part in self.name.split(".") if part not in _WRAPPERS)

    @property
    def parameter(self) -> Any:
        return self.sharded.sharded_param

    @property
    def shape(self) -> torch.Size:
        """In FSDP's buffer: padded to the same size on all ranks."""
        return self.sharded.padded_sharded_param_size

    @property
    def is_large(self) -> bool:
        return self.parameter.numel() >= SMALL

    def zeros(self) -> torch.Tensor:
        """Room for the shard's residual."""
        return torch.zeros(self.shape, dtype=torch.float32, device="cpu")

    def without_padding(self, padded: torch.Tensor) -> torch.Tensor:
        return padded[tuple(slice(length) for length in self.parameter.to_local().shape)]


class ShardedState(Tensors):
    """Compresses the sum between hosts of a model that `fully_shard` has sharded (docs/fsdp.md).

    All ranks make the state together, after the last call of `fully_shard`.

    module: the outermost sharded module.
    config: the configuration, such as "codec=int8" (docs/configuration.md).
    group: None if the model is sharded over a mesh (hosts, ranks of a host), which needs PyTorch 2.16. If the mesh has
    only the ranks of a host: the process group of the ranks that have the same shard, one on each host.
    codecs: overrides the codec for parameters by name, as in {"*.embedding.weight": "topk:ratio=0.01"}. The first
    matching pattern wins.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        config: str = "",
        group: Any = None,
        *,
        codecs: Optional[Mapping[str, str]] = None,
    ) -> None:
        expect_keys_of_gradients(config)
        units = _units_of(module)
        hosts = _hosts_of(units, group)
        for owner in units.values():
            owner.reshard()  # after a forward pass a module has other parameters, which are whole
        self._module = module
        self._units = units
        self._is_by_hook = group is not None
        self._shards = _shards_of(module, units)
        self._codecs = _codecs_of(list(self._shards.values()), codecs or {})
        self._residuals: dict[str, torch.Tensor] = {}  # loaded, for tensors that are not registered
        self._sums = 0
        self._key = f"rank {dist.get_rank()} of {dist.get_world_size()}"
        self._device = next(iter(units)).device
        super().__init__(comm_for(self._device, with_defaults(config, nonfinite="spread"), hosts))
        self._may_overlap = not sums_by_nccl(self.comm)  # FSDP launches on NCCL, too, in an order of its own.
        self._late = None if self._device.type == "cpu" else LateSums(self._device)
        if self._late is not None:
            self.comm._before_close.append(self._late.close)
        if group is not None:
            self._expect_same_shards(units)
        self._roll_call = RollCall(self.comm, who="host")
        described = [f"'{shard.name}' of {list(shard.parameter.shape)}" for shard in self._shards.values()]
        self._roll_call.expect_same("ShardedState()", described, "give all hosts the same model")
        for unit, owner in units.items():
            if group is None:
                owner.set_custom_all_reduce(functools.partial(self._all_reduce, unit))
            else:
                owner.set_all_reduce_hook(functools.partial(self._hook, unit))

    def state_dict(self) -> dict[str, Any]:
        """Returns this rank's codec state, with which the same ranks resume bit for bit. Sends nothing.

        The only key names this rank, so that torch.distributed.checkpoint keeps the states of all ranks.
        """
        if self._residuals:
            refuse("load_residuals() takes effect in the next step, and only then state_dict() has these residuals")
        saved, names = super().state_dict(), [shard.name for shard in self._large_shards()]
        return {self._key: {name: saved[name] if name in saved else copy_of(NO_STATE, tensor_room) for name in names}}

    def load_state_dict(self, state: Mapping[str, Any]) -> None:
        """Restores what `state_dict` has returned on this rank."""
        if self._key not in state:
            refuse(
                f"this is {self._key}, and the checkpoint is that of {', '.join(state) or 'nobody'}: on other ranks "
                "save residuals(), and give them to load_residuals()"
            )
        for shard in self._large_shards():
            _entry_for(state[self._key], shard.name)
        super().load_state_dict({name: saved for name, saved in state[self._key].items() if is_state(saved)})

    def residuals(self) -> dict[str, Any]:
        """Returns the mean of the hosts' residuals, as DTensors that are sharded like the parameters. These load on any
        number of ranks. All ranks call this together: it all-reduces the residuals, uncompressed."""
        from torch.distributed.tensor import DTensor

        if self._loaded:
            refuse("load_state_dict() takes effect in the next step, and only then residuals() has what it has loaded")
        self._roll_call.answer("residuals()")
        found = {}
        for shard in self._large_shards():
            padded = self._residuals[shard.name].clone() if shard.name in self._residuals else shard.zeros()
            if shard.name in self._tensors:
                self.comm.allreduce(self._tensors[shard.name].residual(padded), "mean", codec="identity")
            like = shard.parameter
            own = shard.without_padding(padded).to(like.device).contiguous()
            whole = DTensor.from_local(own, like.device_mesh, like.placements, shape=like.shape, stride=like.stride())
            found[shard.plain_name] = marked(whole)
        return found

    def load_residuals(self, residuals: Mapping[str, Any]) -> None:
        """Restores what `residuals` has returned, after torch.distributed.checkpoint has loaded it for this mesh."""
        residuals = migrate.of_residuals(residuals)
        saved = [(shard, _entry_for(residuals, shard.plain_name)) for shard in self._large_shards()]
        for shard, residual in saved:
            padded = shard.zeros()
            place, own = shard.without_padding(padded), residual.to_local()
            if own.shape != place.shape:
                refuse(f"this rank has {list(place.shape)} of '{shard.name}', but {list(own.shape)} of its residual")
            place.copy_(own)
            if shard.name in self._tensors:
                self._tensors[shard.name].set_residual(padded)
            elif padded.any():
                self._residuals[shard.name] = padded
            else:  # a shard that always travels uncompressed gets no tensor, so its zeros would wait for ever
                self._residuals.pop(shard.name, None)

    def _room(self, size: int) -> torch.Tensor:
        return tensor_room(size)

    def _large_shards(self) -> list[_Shard]:
        return [shard for shard in self._shards.values() if shard.is_large and shard.parameter.requires_grad]

    def _expect_same_shards(self, units: Mapping[Any, Any]) -> None:
        meshes = [unit.mesh_info.mesh for unit in units]
        places = self.comm.allgather(", ".join({f"{m.get_local_rank()} of {m.size()}": 0 for m in meshes}).encode())
        if len(set(places)) > 1:
            self.close()
            refuse(f"the group's ranks have different shards ({b'; '.join(places).decode()}): {_ONE_DIMENSION}")

    def _expect_same_weights(self, call: str) -> None:
        """In backward passes, since the program may set or load weights at any time."""
        shards = {shard.plain_name: shard.parameter.to_local() for shard in self._shards.values()}
        # Subclasses hold quantised weights, in ways of their own.
        plain = {name: each for name, each in shards.items() if type(each) in (torch.Tensor, torch.nn.Parameter)}
        notes = self._roll_call.answer(call, array.array("f", torch_checksums(plain.values())).tobytes())
        found = notes and difference(list(plain), [array.array("f", note) for note in notes], "host")
        if found:
            refuse(f"{found}: give all hosts the same seed or checkpoint, and the same learning rate")

    def _expect_no_new_units(self) -> None:
        """Over a mesh of one host nothing would sum their gradients between the hosts."""
        for name, part in self._module.named_modules():
            unit = part._get_fsdp_state()._fsdp_param_group if hasattr(part, "_get_fsdp_state") else None
            if unit is not None and unit not in self._units:
                refuse(f"'{name}' was sharded after the ShardedState was made: make the state after all fully_shard")

    def _hook(self, unit: Any, buffer: torch.Tensor) -> None:
        """As set_all_reduce_hook calls it. A divide factor stands for the ranks of all hosts, and FSDP applies it."""
        self._reduce(unit, "mean" if unit.gradient_divide_factor is None else "sum", buffer)

    def _all_reduce(self, unit: Any, tensor: torch.Tensor, group: Any, op: Any, async_op: bool = False) -> None:
        """As set_custom_all_reduce calls it."""
        self._reduce(unit, "mean" if op == dist.ReduceOp.AVG else "sum", tensor, group)

    def _reduce(self, unit: Any, op: str, buffer: torch.Tensor, hosts: Any = None) -> None:
        order = getattr(unit, "_reduce_scatter_param_indices", range(len(unit.fsdp_params)))
        shards = [self._shards[unit.fsdp_params[i]] for i in order]
        shards = [shard for shard in shards if shard.parameter.requires_grad]
        reduce = functools.partial(self._sum, shards, op)
        if self._late is None:
            return reduce(buffer)
        has_all = sum(shard.shape.numel() for shard in shards) == buffer.numel()
        can_wait = has_all and self._may_overlap and is_in_backward()
        factor = factor_after_sum(unit, hosts, buffer) if can_wait else None
        if factor is None:
            return self._late.sum_now(buffer, reduce)
        return self._late.sum_later(buffer, reduce, functools.partial(_add_to_gradients, shards, factor))

    def _sum(self, shards: list[_Shard], op: str, buffer: torch.Tensor) -> None:
        lengths = [shard.shape.numel() for shard in shards]
        dtype = str(buffer.dtype).removeprefix("torch.")
        first = shards[0].plain_name
        call = f"the backward pass, with {buffer.numel()} {dtype} gradients of the module that has '{first}'"
        self._check_premises(call)
        if sum(lengths) != buffer.numel():
            self._roll_call.answer(call)
            warn_for_job(
                self.comm,
                f"some parameters that are sharded with '{first}' have no gradient, and FSDP does not say "
                "which: all of them travel uncompressed. Shard the unused ones by themselves, or call "
                "set_reduce_scatter_unused_params(True)",
            )
            self.comm.allreduce(buffer, op, codec="identity")
            return
        parts = list(zip(shards, buffer.split(lengths)))
        large = [(shard, part) for shard, part in parts if shard.is_large]
        tensors = self._tensors_of([shard for shard, _ in large], dtype, call)
        requests = [tensor.iallreduce(part, op) for tensor, (_, part) in zip(tensors, large)]
        self._roll_call.answer(call)
        try:
            reduce_together(self.comm, [part for shard, part in parts if not shard.is_large], op)
        finally:
            for request in requests:
                request.wait()

    def _check_premises(self, call: str) -> None:
        """A backward pass has about one sum for each unit."""
        passes, place = divmod(self._sums, len(self._units))
        self._sums += 1
        if place == 0 and self._is_by_hook:
            self._expect_no_new_units()
        if place == 0 and passes % EVERY_STEPS == 0:
            self._expect_same_weights(f"{call}, and compares weights")

    def _tensors_of(self, shards: list[_Shard], dtype: str, call: str) -> list[Tensor]:
        """Only a sum tells the type in which FSDP reduces."""
        forms = {shard.name: (View(0, dtype, tuple(shard.shape)), self._codecs.get(shard.name)) for shard in shards}
        new = [name for name, (form, _) in forms.items() if not self._fits(name, form)]
        if new:
            self._roll_call.answer(f"{call}, and trains '{new[0]}' for the first time")
            make_room(self._device)
        tensors = self._tensors_for(forms)
        for tensor in tensors:
            if tensor.name in self._residuals:
                tensor.set_residual(self._residuals.pop(tensor.name))
        return tensors


def _add_to_gradients(shards: list[_Shard], factor: float, sums: torch.Tensor) -> None:
    sums = sums if factor == 1 else sums.div_(factor)
    for shard, part in zip(shards, sums.split([shard.shape.numel() for shard in shards])):
        if shard.parameter.grad is not None:
            gradient = local(shard.parameter.grad)
            gradient.add_(shard.without_padding(part.view(shard.shape)).to(gradient.dtype))


def _entry_for(saved: Mapping[str, Any], name: str) -> Any:
    if name in saved:
        return saved[name]
    refuse(f"the checkpoint has nothing for '{name}', but for {', '.join(saved) or 'no parameter'}")


def _shards_of(module: torch.nn.Module, units: Mapping[Any, Any]) -> dict[Any, _Shard]:
    """By FSDP's records. A record learns only in the first forward pass that its parameter has been replaced."""
    names = {id(parameter): name for name, parameter in module.named_parameters()}
    shards = {}
    for sharded in (each for unit in units for each in unit.fsdp_params):
        owner, attribute = sharded._module_info.module, sharded._module_info.param_name
        name = names.get(id(getattr(owner, attribute, None)))
        if name is None:
            refuse(
                f"the '{attribute}' of a {type(owner).__name__} was sharded, and is no longer in the module: replace "
                "layers before fully_shard"
            )
        shards[sharded] = _Shard(name, sharded)
    return shards


def _codecs_of(shards: list[_Shard], codecs: Mapping[str, str]) -> dict[str, str]:
    """A pattern may fit a name with its wrappers or without them."""
    names = {**{shard.plain_name: shard.name for shard in shards}, **{shard.name: shard.name for shard in shards}}
    found: dict[str, str] = {}
    for name, codec in codecs_by_name(list(names), codecs).items():  # in the order of the patterns
        found.setdefault(names[name], codec)
    return found


def _units_of(module: torch.nn.Module) -> dict[Any, Any]:
    """FSDP's groups of parameters that share a buffer, each with a module that owns it."""
    if tuple(map(int, torch.__version__.split(".")[:2])) < (2, 8):
        refuse(f"ShardedState needs PyTorch 2.8 or later, and this is {torch.__version__}")
    from torch.distributed.fsdp import FSDPModule

    if not isinstance(getattr(module, "_orig_mod", module), FSDPModule):
        refuse(f"the {type(module).__name__} is not sharded: call fully_shard on its blocks, then on itself")
    owners = [part for part in module.modules() if isinstance(part, FSDPModule)]
    units = {owner._get_fsdp_state()._fsdp_param_group: owner for owner in owners}
    units.pop(None, None)
    if not units:
        refuse("the module has no sharded parameters")
    for unit in units:
        if unit._all_reduce_hook is not None or isinstance(getattr(unit, "_all_reduce_comm", None), functools.partial):
            refuse("the module has a ShardedState or an all-reduce hook already, and would be averaged twice")
    return units


def _hosts_of(units: Mapping[Any, Any], group: Any) -> Any:
    """The process group of the ranks that have the same shard."""
    meshes = [unit.mesh_info.mesh for unit in units]
    if group is not None:
        if any(mesh.ndim != 1 for mesh in meshes):
            refuse(f"over two dimensions FSDP sums between hosts by itself, before the hook: {_ONE_DIMENSION}")
        return group
    if any(mesh.ndim != 2 for mesh in meshes):
        refuse(
            "the mesh has one dimension, so it does not tell which ranks have the same shard. Shard over a mesh "
            f"(hosts, ranks of a host) with PyTorch 2.16 or later; or {_ONE_DIMENSION}"
        )
    if not all(hasattr(owner, "set_custom_all_reduce") for owner in units.values()):
        refuse(f"PyTorch {torch.__version__} keeps the sum over a mesh of two dimensions to itself: {_ONE_DIMENSION}")
    groups = [mesh.get_group(0) for mesh in meshes]
    if len({tuple(dist.get_process_group_ranks(each)) for each in groups}) > 1:
        refuse("parts of the module are replicated over different ranks: shard all of them over one mesh")
    return groups[0]
