"""The mean of a module's gradients, in a step of a group."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Optional

import torch

from .._checks.replicas import expect_all_or_none_weighted, real
from .._core.arrays import View
from .._core.communicator import Comm
from .._core.errors import refuse
from .._core.requests import Request
from .._core.states import StateDict
from .._training.notes import Note, Notes, Tally
from .._training.tensors import SMALL
from .buckets import real_form
from .placement import device_of, make_room
from .states import tensor_room
from .vectors import Packing, plans_for


class Gradients:
    """A large parameter is a tensor of its own. The small ones travel together, uncompressed."""

    def __init__(self, comm: Comm, parameters: Mapping[str, torch.Tensor], weighted: bool) -> None:
        expect_all_or_none_weighted(comm, weighted)
        if weighted:  # A newcomer is compared with the members by its kept memory.
            comm.keep("weighted=True", bytearray(1))
        self._comm = comm
        self._parameters = list(parameters.values())
        large = {name: each for name, each in parameters.items() if each.numel() >= SMALL}
        self._tensors = comm._register({name: (View(0, *real_form(each)), None) for name, each in large.items()})
        self._large = list(zip(self._tensors.values(), large.values()))
        small = [each for name, each in parameters.items() if name not in large]
        self._vectors = [plan.register(comm, "identity") for plan in plans_for("parameters", small, Packing())]
        self._has_room = False
        self._notes = Notes(comm, counts=len(parameters))

    def average(self, note: Note, checksum: Optional[int], weight: Optional[float]) -> tuple[Tally, Optional[float]]:
        """Ends the step, and returns the notes and the sum of the weights. As under DistributedDataParallel, a
        parameter for which no rank has a gradient gets none, so that the optimiser leaves it alone; otherwise a rank
        without a gradient counts as zero."""
        own = [each.grad for each in self._parameters]
        if any(each is not None and each.is_sparse for each in own):
            refuse("sparse gradients cannot be averaged: use Embedding(sparse=False), or take outer steps by every=")
        contributes = not note.idle and weight != 0
        are_used = [contributes and each is not None for each in own]
        gradients = {
            id(parameter): gradient if contributes and gradient is not None else torch.zeros_like(parameter)
            for parameter, gradient in zip(self._parameters, own)
        }
        large = [real(gradients[id(each)]) for _, each in self._large]
        copies = [each.contiguous() for each in large]
        for vector in self._vectors:
            vector.read([gradients[id(each)] for each in vector.parameters])
        if not self._has_room:
            make_room(device_of(copies))
            self._has_room = True
        request = self._start(copies, 0 if note.idle and weight is not None else weight)
        self._notes.post(note, checksum, are_used)
        self._comm.step_end()
        tally = self._notes.collect()
        total_weight = None if request is None else request.wait()
        for gradient, copy in zip(large, copies):
            gradient.copy_(copy)  # Even onto itself, so that autograd notices the change.
        for vector in self._vectors:
            vector.write([gradients[id(each)] for each in vector.parameters])
        ranks, idle = tally.notes.ranks, tally.notes.idle
        for parameter, gradient, users in zip(self._parameters, gradients.values(), tally.counts):
            parameter.grad = gradient if users else None
            if users and idle and weight is None:
                real(gradient).mul_(ranks / (ranks - idle))
        return tally, total_weight

    def _start(self, copies: list[torch.Tensor], weight: Optional[float]) -> Optional[Request]:
        """Returns the request of a weighted average. copies: the gradients of the large parameters."""
        tensors = [*self._tensors.values(), *(vector.tensor for vector in self._vectors)]
        arrays = [*copies, *(vector.values for vector in self._vectors)]
        if weight is not None:
            return self._comm.iaverage(tensors, arrays, weight)
        for tensor, array in zip(tensors, arrays):
            tensor.iallreduce(array, "mean")
        return None

    def drop_state(self) -> None:
        for tensor in self._tensors.values():
            tensor.reset()

    def state_dict(self) -> dict[str, Any]:
        return {name: tensor._save(tensor_room) for name, tensor in self._tensors.items()}

    def load_state_dict(self, state: StateDict, *, with_residuals: bool = True) -> None:
        if sorted(state) != sorted(self._tensors):
            saved, mine = (", ".join(names) or "no large parameter" for names in (state, self._tensors))
            refuse(f"the checkpoint has {saved}, and the module has {mine}")
        for name, tensor in self._tensors.items():
            tensor.load(state[name])
            if not with_residuals:
                tensor._drop_residual()
