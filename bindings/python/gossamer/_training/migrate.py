"""Turns the checkpoints of earlier versions into today's. No other file of the package knows of those versions.

The library opens the earlier formats of a tensor's state by itself. This file deals with what lies around those states:
keys, the weights that a vector holds, and the names of classes in pickles. Earlier states are bytes, which load like
arrays.
"""

from __future__ import annotations

import collections
import contextlib
import json
import re
import struct
import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, cast

from .._core import communicator, errors
from .._core.communicator import Comm
from .._core.config import final_word
from .._core.news import warn_for_job
from .._core.states import Room, StateDict, is_state, json_in, memory
from .progress import PROGRESS
from .weights import ABOUT

if TYPE_CHECKING:
    from .._torch.module_weights import ModuleWeights
    from .._torch.vectors import Plan
    from .local_steps import LocalSteps

_BEGINS_ANEW = "begins anew"  # States without ABOUT have this key between a change of weights and the next exchange.
_OF_LOCAL_STEPS = re.compile(rf"({ABOUT}|{_BEGINS_ANEW})$|parameters( \d+)? of ")
_WRAPPERS = re.compile(r"\b(_checkpoint_wrapped_module|_orig_mod)\.")
_OF_PACKED_ARRAYS = re.compile(r"codec$|^gains\.")  # Such memory begins anew in a vector of other parameters.
_KEYS_OF_STATES = "codec", "min_compress", "mixing", "outer", "every", "fragments", "late"


# ---- Pickles ---------------------------------------------------------------------------------------------------------


def name_modules() -> None:
    """Programs put statistics, steps and errors into their checkpoints, so these classes keep the names that they have
    in the pickles of all versions. A second name for each module would not be enough: `torch.load` compares a pickle's
    names with the `__module__` of the classes that it is to allow."""
    pickled: dict[str, list[type]] = {
        "gossamer._communicator": [communicator.Stats, communicator.Step],
        "gossamer._errors": [errors.Status, errors.Error, errors.ArgumentError, errors.PeerError, errors.TimeoutError],
    }
    for name, classes in pickled.items():
        sys.modules[name] = sys.modules[classes[0].__module__]
        for each in classes:
            each.__module__ = name


# ---- Keys ------------------------------------------------------------------------------------------------------------


def fit_keys(state: dict[Any, Any], ours: Collection[str], saved: Collection[str], room: Room) -> None:
    """Gives a state the keys of a distributed checkpoint, which loads just the keys of the state that it is to fill.
    ours: the keys of Gossamer's values. saved: the checkpoint's keys for this state."""
    if ABOUT in ours and (theirs := set(filter(_OF_LOCAL_STEPS.match, saved))):
        for key in set(filter(_OF_LOCAL_STEPS.match, ours)) - theirs:
            del state[key]
        state.update({key: room(0) for key in sorted(theirs - state.keys())})
    for key in filter(_WRAPPERS.search, saved):  # of residuals
        if (plain := _WRAPPERS.sub("", key)) in ours and plain not in saved:
            state[key] = state.pop(plain)


def of_residuals(residuals: Mapping[str, Any]) -> dict[str, Any]:
    """The residuals of a ShardedState had the names of `named_parameters`."""
    return {_WRAPPERS.sub("", name): each for name, each in residuals.items()}


def of_keras_optimizer(state: StateDict) -> StateDict:
    """Weights were compared by a tensor, whose state holds nothing of the training."""
    return {name: each for name, each in state.items() if not name.startswith("sample of ")}


def drop_keras_maximum(loaded: dict[str, Any], name: str) -> None:
    """Variables with overwrite_with_gradient were averaged by a tensor. Their maximum needs no state."""
    loaded.pop(name, None)


def of_group(state: StateDict, comm: Comm, weights: ModuleWeights) -> StateDict:
    """A Group averaged the gradients of its local parameters, too, and had another checksum of its weights."""
    progress = {key: each for key, each in json_in(state[PROGRESS]).items() if key != "checksum"}
    names = json_in(state[ABOUT])["names"] if ABOUT in state else list(weights.selection.trained())
    if names != list(weights.parameters):
        progress.pop("weights", None)  # This checksum is of other parameters.
    local = [name for name in weights.trained_alone() if name in state]
    _warn_of_local(comm, local)
    shared = {name: each for name, each in state.items() if name not in local}
    return {**shared, PROGRESS: json.dumps(progress).encode()}


def of_local_steps(state: StateDict, steps: LocalSteps) -> StateDict:
    """The first states had no ABOUT. Their vectors hold all trained parameters, with the local ones."""
    if steps.about_key in state:
        return state
    vectors = {name: each for name, each in state.items() if name != _BEGINS_ANEW}
    about: dict[str, Any] = {"begins_anew": _BEGINS_ANEW in state, "rank": steps._comm.rank}
    for saved in map(memory, vectors.values()):
        about["rank"] = _origin_of(saved).get("rank", about["rank"])
    if hasattr(steps._weights, "selection"):
        about["names"] = list(steps._weights.selection.trained())
    return {**vectors, steps.about_key: json.dumps(about).encode()}


def _origin_of(saved: memoryview) -> dict[str, int]:
    """Which rank of how many has saved a state of the format GOSSTSR4. Empty for other formats."""
    has_origin = saved[:8] == b"GOSSTSR4" and len(saved) >= 112
    return dict(zip(("rank", "ranks"), struct.unpack_from("=104x2i", saved))) if has_origin else {}


def _warn_of_local(comm: Comm, names: Sequence[str]) -> None:
    if names:
        text = (
            f"gossamer: the checkpoint is of a run that averaged '{names[0]}', which each rank now trains alone. To go "
            "on averaging it, take the parameter out of local= and of the module's _ddp_params_and_buffers_to_ignore"
        )
        warn_for_job(comm, text, RuntimeWarning, 2)


# ---- Vectors ---------------------------------------------------------------------------------------------------------


def repacked(state: StateDict, about: dict[str, Any], steps: LocalSteps) -> StateDict:
    """Returns the state for the vectors that are registered. The saved vectors of a module may hold local parameters
    too, and be narrow, or have other matrices. Then this call is collective, except in a Group."""
    if not hasattr(steps._weights, "selection"):
        return state
    weights = cast("ModuleWeights", steps._weights)
    present, names = weights.selection.present(), about["names"]
    saved = {name: memory(each) for name, each in state.items() if name != steps.about_key and is_state(each)}
    if not weights.parameters.keys() <= set(names) <= present.keys():
        return state  # to be refused
    packing = weights.packing._replace(
        splits_stacks=about.get("splits_stacks", False),
        is_wide=any(name.endswith(" in float32") for name in saved),
        has_single_matrices=about.get("has_single_matrices", False),
    )
    old = weights.plans([present[name] for name in names], packing)
    new = weights.plans(weights.parameters.values(), weights.packing)
    is_same = [(each.name, each.sides) for each in old] == [(each.name, each.sides) for each in new]
    if is_same or saved.keys() != {each.name for each in old}:
        return state
    with _comm_without_vectors(steps, weights) as comm, contextlib.ExitStack() as open_tensors:
        steps._vectors = vectors = [plan.register(comm) for plan in old]
        tensors = [open_tensors.enter_context(each.tensor) for each in vectors]
        steps._load({each: saved[each.name] for each in tensors})
        # The load has checked the states, and a save gives those of earlier formats today's format.
        whole = [each.save() if saved[each.name][:7] == b"GOSSTSR" else saved[each.name] for each in tensors]
    sources = list(map(_Opened.of, old, whole))
    for source, plan in zip(sources, old) if comm is not steps._comm else ():
        if origin := _origin_of(saved[plan.name]):
            source.metadata.update({key: str(each) for key, each in origin.items()}, residual_ranks="0")
    if local := [name for name in names if name not in weights.parameters]:
        _warn_of_local(steps._comm, local)
        about.pop("checksum", None)
        about.pop("local_checksum", None)
    return {plan.name: _state_for(plan, sources) for plan in new}


@contextlib.contextmanager
def _comm_without_vectors(steps: LocalSteps, weights: ModuleWeights) -> Iterator[Comm]:
    """A communicator on which the names of the vectors are free. A member of a Group may load a state alone."""
    vectors = steps.vectors
    if weights._is_fixed:
        words = [final_word(key, steps._comm.config_value(key)) for key in _KEYS_OF_STATES]
        words += [final_word("transport", "inproc"), final_word("on_failure", "fail"), final_word("log", "error")]
        try:
            with Comm(" ".join(words), (0, 1, lambda mine: [mine])) as alone:
                yield alone
        finally:
            steps._vectors = vectors
        return
    for vector in vectors:
        vector.tensor.close()
    try:
        yield steps._comm
    finally:
        steps._register()


class _Opened(NamedTuple):
    """A vector's state, which is a safetensors file."""

    metadata: dict[str, str]
    arrays: dict[str, tuple[str, memoryview]]  # the type and the bytes
    places: dict[int, range]  # the elements of each parameter, by its id

    @classmethod
    def of(cls, plan: Plan, state: bytes | memoryview) -> _Opened:
        begin = 8 + int.from_bytes(state[:8], "little")
        header, data = json_in(state[8:begin]), memoryview(state)[begin:]
        metadata = header.pop("__metadata__")
        header.pop("checksum", None)
        arrays = {name: (each["dtype"], data[slice(*each["data_offsets"])]) for name, each in header.items()}
        return cls(metadata, arrays, plan.places())

    def elements_of(self, name: str) -> range:
        """Empty unless the array has a value for each element. A codec's memory only belongs to its elements."""
        first, count = json.loads(self.metadata.get(f"{name}.elements", "[0,0]"))
        return range(0) if name.endswith("codec") else range(first, first + count)


def _state_for(plan: Plan, sources: Sequence[_Opened]) -> bytes:
    """Moves the values of each element to that element's new place. The counters are the same in all sources."""
    places = plan.places()
    source_of = {key: source for source in sources for key in source.places}
    first = source_of[next(iter(places))]
    count = sum(map(len, places.values()))
    shape = json.dumps(plan.sides[0] if plan.is_matrix else [count])
    metadata = {**first.metadata, "name": plan.name, "dtype": plan.dtype, "shape": shape, "checksum": "none"}
    if metadata["mixed"] != "0":
        metadata["mixed"] = str(count)
    arrays: dict[str, tuple[str, Any]] = {
        name: each
        for name, each in first.arrays.items()
        if not first.elements_of(name) and (first.places == places or not _OF_PACKED_ARRAYS.search(name))
    }
    pieces = collections.defaultdict(list)
    for key, place in places.items():
        source = source_of[key]
        was = source.places[key]
        for name, (dtype, data) in source.arrays.items():
            held = source.elements_of(name)
            low, high = max(was.start, held.start), min(was.stop, held.stop)
            if low < high:
                part = data[(low - held.start) * _size_of(dtype) : (high - held.start) * _size_of(dtype)]
                pieces[name, dtype].append((place.start + low - was.start, part))
    for (name, dtype), parts in pieces.items():
        size, begin, values = _size_of(dtype), parts[0][0], bytearray()
        for element, part in parts:
            values += bytes((element - begin) * size - len(values))
            values += part
        arrays[name], metadata[f"{name}.elements"] = (dtype, values), f"[{begin},{len(values) // size}]"
    if "late.correction" not in arrays:
        metadata["late.stage"] = "0"
    return _safetensors(metadata, arrays)


def _size_of(dtype: str) -> int:
    return int(dtype[1:]) // 8


def _safetensors(metadata: Mapping[str, str], arrays: Mapping[str, tuple[str, Any]]) -> bytes:
    header: dict[str, Any] = {"__metadata__": metadata}
    end = 0
    for name, (dtype, data) in arrays.items():
        header[name] = {"dtype": dtype, "shape": [len(data) // _size_of(dtype)], "data_offsets": [end, end + len(data)]}
        end += len(data)
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)
    return b"".join([len(text).to_bytes(8, "little"), text, *(data for _, data in arrays.values())])
