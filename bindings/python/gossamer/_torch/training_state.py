"""All of a training that members have alike: the module, the optimiser, and whatever else has a state_dict()."""

from __future__ import annotations

import json
import operator
import struct
from collections.abc import Mapping, Sequence
from typing import Any, Optional

import torch

from .._checks.replicas import average_tensors, checksum, checksum_of, gather_json, has_plain_memory, share_tensors
from .._core.communicator import Comm
from .._core.errors import Error, refuse
from .._training.neighbours import is_survived
from .first_moments import first_moments, placed
from .module_weights import ModuleWeights
from .optimisers import parameters_of
from .trees import PLAIN, Parts, put_together, take_apart

_MOMENTS = "optimizer.state"
_GROUPS = "optimizer.param_groups"
_TEXT_HEADER = struct.Struct("<II")  # the text's length and checksum
_SMALL_BLOCK = 16 << 10  # bytes; a newcomer that has followed outer steps gets such blocks once more when it is let in


def _form(tensor: torch.Tensor) -> list[Any]:
    strides = [stride if length > 1 else 1 for length, stride in zip(tensor.shape, tensor.stride())]
    return [str(tensor.dtype).removeprefix("torch."), list(tensor.shape), strides, tensor.device.type == "cpu"]


def _of_module(tensors: Mapping[str, torch.Tensor]) -> dict[str, torch.Tensor]:
    return {f"module.{name}": each for name, each in tensors.items() if has_plain_memory(each)}


def _contents(moments: Mapping[int, Mapping[Any, Any]]) -> list[Any]:
    contents: list[Any] = []
    for entry in moments.items():
        contents += entry
        for inner in entry[1].items():
            contents += inner
    return contents


class _Offered:
    """The optimisers' moments as they were last offered. Most optimisers only write into the same tensors in each step,
    which leaves the offer true. missing: the forms of the tensors that are not in the kept memory."""

    def __init__(self, moments: Mapping[int, Any], parts: Parts, missing: dict[str, Any]) -> None:
        self.entry = json.dumps(parts.skeleton[1][0])  #: in the skeleton of the whole state
        self.missing = missing
        self._contents: Optional[list[Any]] = None  # None if the moments may change without a sign
        self._tensors = list(parts.tensors.values())
        self._addresses = [each.data_ptr() for each in self._tensors]
        in_place = set(map(id, self._tensors))
        if all(isinstance(state, dict) for state in moments.values()):
            values = (each for state in moments.values() for each in state.values())
            if all(id(each) in in_place or isinstance(each, PLAIN) for each in values):
                self._contents = _contents(moments)

    def are_as_before(self, moments: Mapping[int, Any]) -> bool:
        if self._contents is None or len(contents := _contents(moments)) != len(self._contents):
            return False
        are_same = all(map(operator.is_, contents, self._contents))
        return are_same and [each.data_ptr() for each in self._tensors] == self._addresses


class TrainingState:
    """A newcomer gets the state in two ways.

    The library sends it the *kept memory* while the members train on. Every process must keep blocks of the same names
    and sizes, so those are the tensors that the state has at first, and one text with all else. Once the newcomer is a
    member, `share` sends it whatever still differs: frozen parameters, and tensors that the state has gained.
    """

    def __init__(
        self, comm: Comm, weights: ModuleWeights, optimisers: Sequence[torch.optim.Optimizer], others: Sequence[Any]
    ) -> None:
        for other in others:
            if not (hasattr(other, "state_dict") and hasattr(other, "load_state_dict")):
                refuse(f"keep= has a {type(other).__name__}, which lacks state_dict() or load_state_dict()")
        self._comm = comm
        self._weights = weights
        self._optimisers = optimisers
        self._others = list(others)
        local = set(map(id, weights.selection.local()))
        owned = [(optimiser, each) for optimiser in optimisers for each in parameters_of(optimiser)]
        #: The moments of these parameters belong to the state, by the parameter's number in all optimisers.
        self._owned = {index: pair for index, pair in enumerate(owned) if id(pair[1]) not in local}
        self._lasting = weights.layers.buffers().keys() & weights.module.state_dict()  # Other buffers are only caches.
        self._parameters = _of_module(weights.parameters)  # Those of a Group stay the same.
        self._frozen_checksum = 0
        self._kept: dict[str, torch.Tensor] = {}
        self._addresses: dict[str, int] = {}  # that the library has of the kept tensors
        self._offered: Optional[_Offered] = None
        self._text = bytearray((1 << 16) + 512 * len(owned))

    def keep_memory(self) -> None:
        """Once, when the founders have the same state."""
        later = take_apart({_MOMENTS: self._first_moments()}).tensors
        for name, tensor in {**later, **self._take_apart(self._tree()).tensors, **self._module_tensors()}.items():
            self._keep(name, tensor)
        for start in range(0, len(self._text), _SMALL_BLOCK):
            self._comm.keep(f"text from {start}", memoryview(self._text)[start : start + _SMALL_BLOCK])

    def offer(self) -> None:
        """Brings the kept memory up to date, before a step begins."""
        tree = self._tree()
        moments = tree.pop(_MOMENTS)
        if self._offered is None or not self._offered.are_as_before(moments):
            parts = self._take_apart({_MOMENTS: moments})
            self._offered = _Offered(moments, parts, self._keep_all(parts.tensors))
        (_, entries), tensors = self._take_apart(tree)
        missing = {**self._offered.missing, **self._keep_all({**tensors, **self._module_tensors()})}
        skeleton = f'["dict", [{", ".join([self._offered.entry, *map(json.dumps, entries)])}]]'
        text = f"[{skeleton}, {json.dumps(missing)}, {self._frozen_checksum}]".encode()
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
        self._frozen_checksum = checksum_of(self._weights.selection.frozen().values()) if self._optimisers else 0
        if self._comm.size == 1:
            return
        own = self._tree()
        if not moments:
            del own[_MOMENTS]
        mine = self._take_apart(own)
        is_root = self._comm._rank_between_steps == root
        shown = [mine.skeleton, {name: _form(each) for name, each in mine.tensors.items()}] if is_root else None
        skeleton, forms = gather_json(self._comm, shown)[root]
        takes = takes and not is_root
        tensors = self._room_for(forms, mine) if takes else mine.tensors
        has_got = share_tensors(self._comm, tensors, root, takes)
        is_new = any(tensor is not mine.tensors.get(name) for name, tensor in tensors.items())
        if takes and (has_got or is_new or skeleton != mine.skeleton):
            self._load(put_together(skeleton, tensors, own))

    def average_kept(self) -> None:
        """Collective. Between outer steps the kept objects may follow each rank's own weights. Their floats get the
        mean, and all else gets the values of rank 0."""
        if not self._others:
            return
        own = {"keep": self._tree()["keep"]}
        skeleton, tensors = self._take_apart(own)
        try:
            if average_tensors(self._comm, tensors):
                self._load_kept(put_together(skeleton, tensors, own)["keep"])
            self.share(0, moments=False)
        except Error as error:
            if not is_survived(error, self._comm):
                raise
            self._weights.average_among_survivors(tensors)
            self._load_kept(put_together(skeleton, tensors, own)["keep"])
        self._weights.were_loaded()  # A kept object may have loaded the module.

    def _take_apart(self, tree: Any) -> Parts:
        """A kept object may have the module's own tensors in its state, and so the local ones."""
        return take_apart(tree, {each.data_ptr() for each in self._weights.selection.local() if has_plain_memory(each)})

    def _groups(self) -> list[dict[str, Any]]:
        return [group for optimiser in self._optimisers for group in optimiser.param_groups]

    def _tree(self) -> dict[str, Any]:
        return {
            _MOMENTS: {i: state for i, (owner, each) in self._owned.items() if (state := owner.state.get(each))},
            _GROUPS: [{key: each for key, each in group.items() if key != "params"} for group in self._groups()],
            "keep": [other.state_dict() for other in self._others],
        }

    def _load(self, tree: Mapping[str, Any]) -> None:
        if len(tree["keep"]) != len(self._others):
            refuse(f"the members have {len(tree['keep'])} objects in keep=, this process has {len(self._others)}")
        for group, settings in zip(self._groups(), tree[_GROUPS]):
            group.update(settings)
        if _MOMENTS in tree:
            group_of = {id(each): group for group in self._groups() for each in group["params"]}
            for index, (owner, parameter) in self._owned.items():
                owner.state.pop(parameter, None)
                if index in tree[_MOMENTS]:
                    owner.state[parameter] = placed(tree[_MOMENTS][index], parameter, group_of[id(parameter)])
        self._load_kept(tree["keep"])

    def _load_kept(self, states: Sequence[Any]) -> None:
        for other, state in zip(self._others, states):
            other.load_state_dict(state)

    def _module_tensors(self) -> dict[str, torch.Tensor]:
        buffers = self._weights.buffers() if self._lasting else {}
        lasting = {name: each for name, each in buffers.items() if name in self._lasting}
        return {**self._parameters, **_of_module(lasting)}

    def _keep_all(self, tensors: Mapping[str, torch.Tensor]) -> dict[str, Any]:
        """Returns the forms of the tensors that fit no block of the kept memory."""
        missing = {}
        for name, tensor in tensors.items():
            if self._addresses.get(name) == tensor.data_ptr() and self._kept[name] is tensor:
                continue
            if name in self._kept and _form(tensor)[:3] == _form(self._kept[name])[:3]:
                self._keep(name, tensor)
            else:
                missing[name] = _form(tensor)
        return missing

    def _keep(self, name: str, tensor: torch.Tensor) -> None:
        if self._addresses.get(name) != tensor.data_ptr():
            self._comm.keep(name, tensor.detach())
        self._kept[name], self._addresses[name] = tensor, tensor.data_ptr()

    def _room_for(self, forms: Mapping[str, Any], mine: Parts) -> dict[str, torch.Tensor]:
        def room(name: str) -> torch.Tensor:
            own: Optional[torch.Tensor] = mine.tensors.get(name)
            return own if own is not None and _form(own)[:2] == forms[name][:2] else self._zeros(forms[name])

        return {name: room(name) for name in forms}

    def _zeros(self, form: Sequence[Any]) -> torch.Tensor:
        dtype, shape, strides, is_on_host = form
        device = "cpu" if is_on_host else next(self._weights.module.parameters()).device
        return torch.empty_strided(shape, strides, dtype=getattr(torch, dtype), device=device).zero_()

    def _first_moments(self) -> dict[int, Any]:
        tried = {id(optimiser): first_moments(optimiser) for optimiser in self._optimisers}
        owned = self._owned.items()
        return {index: tried[id(owner)][id(each)] for index, (owner, each) in owned if id(each) in tried[id(owner)]}
