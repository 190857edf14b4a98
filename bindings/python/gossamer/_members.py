"""A training of PyTorch whose ranks die, return and join."""

from __future__ import annotations

import itertools
import re
from collections.abc import Iterator, Sequence
from typing import Any, NoReturn

import torch

from ._arrays import View
from ._buckets import real_form
from ._closing import Closing
from ._communicator import Comm, Stats, Step
from ._errors import refuse
from ._groups import OUTER_DEFAULTS, says, with_defaults
from ._tensors import SMALL
from ._training_state import TrainingState
from ._vectors import real, trained_parameters, vectors_of


class Group(Closing):
    """Ranks that train together whoever of them lives (docs/members.md):

        group = gossamer.torch.Group(model, optimizer, "codec=int8")
        for step in group.steps(10_000):
            loss_of(model, batches[step.batch]).backward()
            group.average()
            optimizer.step()
            optimizer.zero_grad()

    module: not inside DistributedDataParallel. Founders begin with rank 0's parameters; a newcomer gets the members'
    parameters, buffers and optimiser. Frozen parameters stay each rank's own. config: see docs/configuration.md; with
    `every=` the ranks take outer steps, as by `Outer`. group: as for `Comm`, of the founders. keep: what else all ranks
    have alike, with `state_dict()` and `load_state_dict()`, such as a scheduler.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        optimizer: torch.optim.Optimizer,
        config: str = "",
        group: Any = None,
        *,
        keep: Sequence[Any] = (),
    ) -> None:
        parameters = trained_parameters(module, "Group")
        known = set(map(id, parameters.values()))
        if any(x.requires_grad and id(x) not in known for each in optimizer.param_groups for x in each["params"]):
            refuse("the optimiser trains parameters that the module has not, and that ranks would not average")
        self._is_outer = says(config, "every")
        defaults = OUTER_DEFAULTS if self._is_outer else {"nonfinite": "spread"}
        self.comm = Comm(with_defaults(config, on_failure="shrink", **defaults), group)
        self._state = TrainingState(self.comm, module, optimizer, keep)
        self._is_due = False  # average()
        large = {name: each for name, each in parameters.items() if each.numel() >= SMALL and not self._is_outer}
        tensors = self.comm._register({name: (View(0, *real_form(each)), None) for name, each in large.items()})
        self._large = [(tensors[name], each) for name, each in large.items()]
        rest = [each for name, each in parameters.items() if name not in large]
        self._vectors = vectors_of(self.comm, "parameters", rest, None if self._is_outer else "identity")
        self._start_alike()

    @property
    def rank(self) -> int:
        """Changes with the members; -1 while this process is none."""
        return self.comm.rank

    def steps(self, stop: int, start: int = 0) -> Iterator[Step]:
        """All steps of the training, those before number `stop`; a newcomer's begin where the others are. start: of
        founders who have loaded a checkpoint. After the last step all members have the same parameters."""
        if self._state.stop is not None:
            refuse("steps() is for the whole training, since a newcomer begins at any step: find epochs by step.number")
        self._state.steps, self._state.stop = start, stop
        while True:
            self._state.offer()
            was_outside = self.comm.rank < 0
            step = self.comm.step_begin()
            self._state.take(was_outside)
            if self._state.stop != stop:
                self.close()
                refuse(f"the members train until step {self._state.stop}, this process until {stop}")
            if self._state.steps >= stop:
                return self.comm.step_end()
            if self._is_outer:
                yield from self._local_steps(step, stop)
                continue
            self._is_due = True
            self._state.steps += 1
            yield step._replace(number=self._state.steps - 1)
            if self._is_due:
                refuse(f"step {self._state.steps - 1} has ended without group.average()")

    def average(self) -> None:
        """Once in each step, before gradients are clipped or used: they become the mean over all who live. Parameters
        without a gradient get one. Does nothing under outer steps."""
        if self._is_outer:
            return
        if not self._is_due:
            refuse("average() belongs in a loop over group.steps(), once in each step")
        self._is_due = False
        copies = [real(_gradient(parameter)).contiguous() for _, parameter in self._large]
        for (tensor, _), copy in zip(self._large, copies):
            tensor.iallreduce(copy, "mean")
        for vector in self._vectors:
            vector.read([_gradient(each) for each in vector.parameters])
            vector.tensor.iallreduce(vector.values, "mean")
        self.comm.step_end()
        for (_, parameter), copy in zip(self._large, copies):
            real(_gradient(parameter)).copy_(copy)
        for vector in self._vectors:
            vector.write([_gradient(each) for each in vector.parameters])

    def stats(self) -> Stats:
        """Bytes and times so far, on this rank."""
        return self.comm.stats()

    def close(self) -> None:
        """Leaves the group."""
        self.comm.close()

    def __getstate__(self) -> NoReturn:
        refuse("a Group has connections, which cannot be pickled: save the module and the optimiser")

    def _start_alike(self) -> None:
        for tensor, parameter in self._large:
            real(parameter).copy_(tensor.broadcast(real(parameter).contiguous()))
        for vector in self._vectors:
            vector.broadcast()
            if self._is_outer:
                vector.tensor.flush_next_mix()
                vector.tensor.mix(vector.values)

    def _local_steps(self, step: Step, stop: int) -> Iterator[Step]:
        """One step of the library's: until an exchange is due, or the training ends."""
        every = int(re.findall(r" every=(\d+)", self.comm.describe())[0])
        for index in itertools.count():
            self._state.steps += 1
            yield step._replace(number=self._state.steps - 1, batch=step.batch * every + index)
            is_due = self._vectors[0].tensor.mix_is_due()
            if is_due or self._state.steps == stop:
                break
            for vector in self._vectors:
                vector.tensor.mix(vector.values)  # only counts
        for vector in self._vectors:
            vector.read()
            if not is_due:
                vector.tensor.flush_next_mix()
            vector.tensor.imix(vector.values)
        self.comm.step_end()
        for vector in self._vectors:
            vector.write()


def _gradient(parameter: torch.Tensor) -> torch.Tensor:
    if parameter.grad is None:
        parameter.grad = torch.zeros_like(parameter)
    if parameter.grad.is_sparse:
        refuse("sparse gradients cannot be averaged: use Embedding(sparse=False)")
    return parameter.grad
