"""Outer steps for a module of PyTorch."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from types import TracebackType
from typing import Any, Optional

import torch

from .._checks.replicas import average_tensors
from .._core.closing import Stateful
from .._core.communicator import Comm, Stats
from .._core.config import final_word, with_defaults
from .._core.devices import on_device
from .._core.errors import refuse
from .._core.news import tell_of_own_checkpoint
from .._core.report import Report
from .._core.states import StateDict
from .._training.local_steps import LocalSteps
from .._training.outer_steps import outer_steps_for
from .._training.rules import Rule, has_period
from .._training.watches import SolitudeWatch
from .first_step import FirstStep
from .islands import Island
from .layers import Layers
from .master_weights import MasterWeights
from .module_weights import ModuleWeights
from .moments import save_moments_of_one_rank
from .optimisers import OneOrSeveral, Optimisers, hides_its_groups
from .placement import device_of
from .selection import expect_known
from .training_state import TrainingState


class _ReplicasSteps:
    """Takes the place of LocalSteps on a rank that gets the results from the first of its replicas."""

    def __init__(self, comm: Comm, weights: ModuleWeights) -> None:
        self._comm = comm
        self._weights = weights
        self.steps = self.steps_since_anew = 0

    def is_due(self) -> bool:
        return self._comm._steps_until_due(self.steps_since_anew) == 1

    def step(self) -> None:
        if self.is_due():
            self.flush()
        self.steps += 1
        self.steps_since_anew += 1

    def flush(self) -> None:
        if not self._weights.are_finite():
            self._weights.clear_moments()

    def start(self) -> None: ...

    def reset(self) -> None: ...

    def allow_same_weights(self) -> None: ...

    def state_dict(self) -> dict[str, Any]:
        return {}


class Outer(Stateful):
    """Ranks train their own copies of a module, and periodically average their deltas.

    Use it in place of DistributedDataParallel (docs/outer_steps.md). All ranks make the object together, and begin with
    the parameters and buffers of rank 0. Call `step` after each step of the optimiser, and `flush` at the end.

    Args:
        module: The model. DistributedDataParallel or FSDP2 may join the ranks of an island.
        config: Settings as text. Unset keys get the defaults of outer steps (docs/configuration.md#defaults).
        group: How the ranks find each other, as for `gossamer.Comm`. A process without a launcher is a single rank.
        optimizer: The module's optimiser, or a list of its optimisers (docs/pytorch.md#optimisers). Without the
            argument `Outer` searches the process for them.
        local: The names of parameters, buffers and layers that stay local to each rank. The names in the module's
            `_ddp_params_and_buffers_to_ignore` count, too.
        keep: Further objects that a flush synchronises, such as a moving average of the weights. Each needs
            `state_dict()` and `load_state_dict()`.

    Attributes:
        comm: The `gossamer.Comm` that carries the exchanges. It may carry other calls, too.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        config: str = "",
        group: Any = None,
        *,
        optimizer: Optional[OneOrSeveral] = None,
        local: Sequence[str] = (),
        keep: Sequence[Any] = (),
    ) -> None:
        self._island = island = Island(module, local)
        expect_known(island.module, local)
        if island.is_parallel and has_period(config):
            Rule.ISLAND_WITH_PERIOD.refuse()
        if island.is_parallel and keep:
            Rule.ISLAND_WITH_KEEP.refuse()
        optimisers = Optimisers(None if hides_its_groups(optimizer) else optimizer)
        layers = Layers(island.module)
        self._masters = MasterWeights(layers, optimisers)
        outside = self._masters.foreign_parameters()
        if island.is_parallel and outside:
            refuse("the optimiser trains parameters that the island would not average: make them part of the module")
        self._weights = ModuleWeights(
            layers, optimisers, local, island.shard, outside=outside, in_island=island.is_parallel
        )
        quiet = "" if island.exchanges else f" {final_word('log', 'error')}"  # A replica would call all keys idle.
        with self._on_device():
            self._solitude = SolitudeWatch(island.peers(group), config)
            self.comm = Comm(with_defaults(config, purpose="outer") + quiet, self._solitude.group)
        self._kept = TrainingState(self.comm, self._weights, (), keep) if keep else None
        self._steps = self._local_steps() if island.exchanges else _ReplicasSteps(self.comm, self._weights)
        with self._exchanging():
            self._steps.start()
            if self._kept is not None:
                self._kept.share(0, moments=False)
                self._weights.were_loaded()  # A kept object may have loaded the module.
        self._first_step = FirstStep(self.comm, self._weights)
        self._first_step.expect()
        self._has_stepped = False  # since the last flush

    def __exit__(
        self, kind: Optional[type[BaseException]], error: Optional[BaseException], trace: Optional[TracebackType]
    ) -> None:
        if error is None and self.comm._handle and self._owes_flush():
            self.flush()
        super().__exit__(kind, error, trace)

    @property
    def steps(self) -> int:
        """The steps of the training so far. Under `period=` the number includes the steps that this rank has skipped,
        and all ranks reach each multiple of `every`."""
        return self._steps.steps

    def step(self) -> None:
        """Counts a step of the optimiser, and makes an exchange if one is due. All ranks call it equally often, or
        under `period=` until `steps` is the same multiple of `every`.

        A rank whose weights have NaN or Inf warns, drops its steps since the last exchange, and gets the common model.
        If that happens in ten exchanges in a row, the rank raises an `Error` with the status NUMERIC. After a NaN the
        ranks clear all moments of their optimisers.
        """
        self._first_step.end()
        self._masters.check()
        self._has_stepped = True
        self._weights.batch_norms.end_step()
        if not self._steps.is_due():
            return self._steps.step()
        with self._weights.layers.unchanged(), self._exchanging():
            self._steps.step()

    def flush(self) -> None:
        """Gives all ranks the same model: the mean of their parameters, as far as the codec carries it, statistics of
        batch norms that fit these parameters, and the other buffers of rank 0 (docs/pytorch.md#what-is-exchanged). All
        ranks call it in the same step, before the model is evaluated or saved, and after the last step. The end of a
        `with` block flushes if a step has come since, unless an exception ends the block."""
        self._first_step.end()
        self._has_stepped = False
        with self._exchanging():
            self._steps.flush()
            if self._kept is not None:
                self._kept.average_kept()

    def reset(self) -> None:
        """Declares that the program has overwritten the parameters, so that the next exchange restarts from them,
        without momentum (docs/pytorch.md#changing-the-model). If only some ranks call it, all ranks get the parameters
        of the first of those. Under gossip with neighbours all ranks must call it, unless `flush` comes next."""
        self._island.reshard()
        self._weights.loaded_about = {}
        self._steps.reset()

    def state_dict(self) -> dict[str, Any]:
        """Returns the common model, its momentum and this rank's residuals. Save that state with the module. After a
        flush the state of one rank is enough, or under FSDP2 the states of one island."""
        save_moments_of_one_rank()
        self._island.reshard()
        return self._steps.state_dict()

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned. Load the module after this object is made, too, in any order.
        All ranks load a state. Any number of ranks may load the same state, also under another `codec=` or
        `outer=`."""
        self._island.reshard()
        if isinstance(self._steps, LocalSteps):
            self._steps.load_state_dict(state)
        self._first_step.expect()
        self._hand_round([])
        if self._speaks_for_island():
            tell_of_own_checkpoint(self.comm, self.steps)

    def stats(self) -> Stats:
        """Returns this rank's `Stats` so far."""
        return self.comm.stats()

    def report(self) -> Report:
        """Returns the `Report` of the job so far. All ranks call this together."""
        return self.comm.report()

    def close(self) -> None:
        """Closes the connections, after the last step. Does not flush."""
        self._first_step.close()
        self._weights.close()
        self.comm.close()

    def _owes_flush(self) -> bool:
        return self._has_stepped

    def _local_steps(self) -> LocalSteps:
        return outer_steps_for(self.comm, self._weights)

    def _average(self) -> None:
        """Collective, without islands. Makes the ranks alike as a flush does, but leaves the common model and the
        master weights alone. So the program may put other weights back afterwards."""
        average_tensors(self.comm, self._weights.parameters)
        self._weights.finish_flush(self.comm)
        if self._kept is not None:
            self._kept.average_kept()
        self._steps.allow_same_weights()

    @contextlib.contextmanager
    def _exchanging(self) -> Iterator[None]:
        self._island.reshard()
        self._solitude.check()
        save_moments_of_one_rank()
        self.comm.set_step(self.steps)
        shares = self._weights.shares
        with self._masters.writing() as masters, self._weights.beside(masters):
            yield
            self._hand_round(list(self._weights.parameters) if self._weights.shares == shares else None)

    def _hand_round(self, names: Optional[list[str]]) -> None:
        """Gives the other replicas the count of the steps, and these parameters. None stands for the whole module."""
        steps, moments = self._steps, self._weights.second_moments()
        written, moments.written = moments.written, {}
        if not self._island.is_parallel:
            return
        with self._on_device():
            names, written, *counts = self._island.hand_round((names, written, steps.steps, steps.steps_since_anew))
        self._island.hand_weights_round(names)
        for tensor in moments.counterparts(written) if written else ():
            self._island.broadcast(tensor)
        if isinstance(steps, _ReplicasSteps):
            steps.steps, steps.steps_since_anew = counts

    def _speaks_for_island(self) -> bool:
        """Each shard has a rank 0 of its own."""
        return not self._island.is_parallel or torch.distributed.get_rank() == 0

    def _on_device(self) -> contextlib.AbstractContextManager[Any]:
        """A process group of NCCL sends our bytes by the current device."""
        return on_device(device_of(self._weights.layers.parameters().values()))
