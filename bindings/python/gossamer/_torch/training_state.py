"""All of a training that members have alike: the module, the optimiser, and whatever else has a state_dict()."""

from __future__ import annotations

import copy
import json
import struct
from collections.abc import Mapping, Sequence
from typing import Any, Optional

import torch

from .._checks.replicas import checksum, checksum_of, gather_json, has_plain_memory, share_tensors
from .._core.communicator import Comm
from .._core.errors import refuse
from .trees import Parts, put_together, take_apart

_MOMENTS = "optimizer.state"
_GROUPS = "optimizer.param_groups"
_TEXT_HEADER = struct.Struct("<II")  # the text's length and checksum
_SMALL_BLOCK = 16 << 10  # bytes; a newcomer that has followed outer steps gets such blocks once more when it is let in


def _form(tensor: torch.Tensor) -> list[Any]:
    strides = [stride if length > 1 else 1 for length, stride in zip(tensor.shape, tensor.stride())]
    return [str(tensor.dtype).removeprefix("torch."), list(tensor.shape), strides, tensor.device.type == "cpu"]


class TrainingState:
    """A newcomer gets the state in two ways.

    The library sends it the *kept memory* while the members train on. Every process must keep blocks of the same names
    and sizes, so those are the tensors that the state has at first, and one text with all else. Once the newcomer is a
    member, `share` sends it whatever still differs: frozen parameters, and tensors that the state has gained.
    """

    def __init__(
        self, comm: Comm, module: torch.nn.Module, optimizer: torch.optim.Optimizer, others: Sequence[Any]
    ) -> None:
        for other in others:
            if not (hasattr(other, "state_dict") and hasattr(other, "load_state_dict")):
                refuse(f"keep= has a {type(other).__name__}, which lacks state_dict() or load_state_dict()")
        self._comm = comm
        self._module = module
        self._optimizer = optimizer
        self._others = list(others)
        self._parameters = [each for group in optimizer.param_groups for each in group["params"]]
        self._lasting = set(module.state_dict())  # without buffers that are only caches
        self._frozen_checksum = 0
        self._kept: dict[str, torch.Tensor] = {}
        self._text = bytearray((1 << 16) + 512 * len(self._parameters))

    def keep_memory(self) -> None:
        """Once, when the founders have the same state."""
        later = take_apart({_MOMENTS: self._first_moments()}).tensors
        for name, tensor in {**later, **take_apart(self._tree()).tensors, **self._module_tensors()}.items():
            self._keep(name, tensor)
        for start in range(0, len(self._text), _SMALL_BLOCK):
            self._comm.keep(f"text from {start}", memoryview(self._text)[start : start + _SMALL_BLOCK])

    def offer(self) -> None:
        """Brings the kept memory up to date, before a step begins."""
        skeleton, tensors = take_apart(self._tree())
        missing = {}
        for name, tensor in {**tensors, **self._module_tensors()}.items():
            if name in self._kept and _form(tensor) == _form(self._kept[name]):
                self._keep(name, tensor)
            else:
                missing[name] = _form(tensor)
        text = json.dumps([skeleton, missing, self._frozen_checksum]).encode()
        if _TEXT_HEADER.size + len(text) > len(self._text):
            text = b""
        _TEXT_HEADER.pack_into(self._text, 0, len(text), checksum([text]))
        self._text[_TEXT_HEADER.size : _TEXT_HEADER.size + len(text)] = text

    def take(self) -> bool:
        """Loads the kept memory, after the library has filled it with the members'. Returns whether that was all that
        this process needs to train as the members do."""
        length, expected = _TEXT_HEADER.unpack_from(self._text)
        text = self._text[_TEXT_HEADER.size : _TEXT_HEADER.size + length]
        if not text or checksum([text]) != expected:  # too long, or from members that differ between outer steps
            return False
        skeleton, missing, frozen_checksum = json.loads(text)
        tensors = {**self._kept, **{name: self._zeros(form) for name, form in missing.items()}}
        tree = put_together(skeleton, tensors, self._tree())
        if any(name.startswith(_MOMENTS) for name in missing):
            tree[_MOMENTS] = {}  # an optimiser can begin anew, but not go on with a part of its moments
        self._load(tree)
        return not missing and frozen_checksum == self._frozen_checksum

    def share(self, root: int, *, moments: bool, takes: bool = True) -> None:
        """Collective. Ranks that pass `takes` get the kept objects and the optimiser's settings of rank `root`, and
        with `moments` the rest of its optimiser. Call it after the module has been shared."""
        frozen = [each for each in self._module.parameters() if not each.requires_grad and has_plain_memory(each)]
        self._frozen_checksum = checksum_of(frozen)
        if self._comm.size == 1:
            return
        own = self._tree()
        if not moments:
            del own[_MOMENTS]
        mine = take_apart(own)
        is_root = self._comm.rank == root
        shown = [mine.skeleton, {name: _form(each) for name, each in mine.tensors.items()}] if is_root else None
        skeleton, forms = gather_json(self._comm, shown)[root]
        takes = takes and not is_root
        tensors = self._room_for(forms, mine) if takes else mine.tensors
        has_got = share_tensors(self._comm, tensors, root, takes)
        is_new = any(tensor is not mine.tensors.get(name) for name, tensor in tensors.items())
        if takes and (has_got or is_new or skeleton != mine.skeleton):
            self._load(put_together(skeleton, tensors, own))

    def _tree(self) -> dict[str, Any]:
        state, groups = self._optimizer.state, self._optimizer.param_groups
        return {
            _MOMENTS: {index: state[each] for index, each in enumerate(self._parameters) if state.get(each)},
            _GROUPS: [{key: each for key, each in group.items() if key != "params"} for group in groups],
            "keep": [other.state_dict() for other in self._others],
        }

    def _load(self, tree: Mapping[str, Any]) -> None:
        if len(tree["keep"]) != len(self._others):
            refuse(f"the members have {len(tree['keep'])} objects in keep=, this process has {len(self._others)}")
        if _MOMENTS in tree:
            for index, parameter in enumerate(self._parameters):
                self._optimizer.state.pop(parameter, None)
                if index in tree[_MOMENTS]:
                    self._optimizer.state[parameter] = tree[_MOMENTS][index]
        for group, settings in zip(self._optimizer.param_groups, tree[_GROUPS]):
            group.update(settings)
        for other, state in zip(self._others, tree["keep"]):
            other.load_state_dict(state)

    def _module_tensors(self) -> dict[str, torch.Tensor]:
        trained = [(name, each) for name, each in self._module.named_parameters() if each.requires_grad]
        buffers = [(name, each) for name, each in self._module.named_buffers() if name in self._lasting]
        return {f"module.{name}": each for name, each in [*trained, *buffers] if has_plain_memory(each)}

    def _keep(self, name: str, tensor: torch.Tensor) -> None:
        array = self._comm._kept.get(name)
        if array is None or array.data_ptr() != tensor.data_ptr():
            self._comm.keep(name, tensor.detach())
        self._kept[name] = tensor

    def _room_for(self, forms: Mapping[str, Any], mine: Parts) -> dict[str, torch.Tensor]:
        def room(name: str) -> torch.Tensor:
            own: Optional[torch.Tensor] = mine.tensors.get(name)
            return own if own is not None and _form(own)[:2] == forms[name][:2] else self._zeros(forms[name])

        return {name: room(name) for name in forms}

    def _zeros(self, form: Sequence[Any]) -> torch.Tensor:
        dtype, shape, strides, is_on_host = form
        device = "cpu" if is_on_host else self._parameters[0].device
        return torch.empty_strided(shape, strides, dtype=getattr(torch, dtype), device=device).zero_()

    def _first_moments(self) -> dict[int, Any]:
        """An optimiser makes its moments in its first step, and a newcomer needs their memory before. So a copy of the
        optimiser takes a step. If it cannot, as without a closure, the moments are left to `share`."""
        if all(self._optimizer.state.get(each) or not each.requires_grad for each in self._parameters):
            return {}
        try:
            frozen = {id(each): each.detach() for each in self._parameters if not each.requires_grad}  # not copied
            trial = copy.deepcopy(self._optimizer, frozen)
            parameters = [each for group in trial.param_groups for each in group["params"]]
            for parameter in parameters:
                parameter.grad = torch.zeros_like(parameter) if parameter.requires_grad else None
            type(trial).step(trial)
        except Exception:
            return {}
        return {index: trial.state[each] for index, each in enumerate(parameters) if trial.state.get(each)}
