"""Exchanges by the library. Each rank is a communicator of this process."""

from __future__ import annotations

import ctypes
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, TypeVar

import torch

import gossamer
from gossamer._core.library import library
from gossamer._torch.vectors import sides_of

from .training import Exchange, Layout

Result = TypeVar("Result")


class Ranks(Exchange):
    def __init__(self, ranks: int, config: str, are_apart: bool = False) -> None:
        """are_apart: each rank has a communicator of its own."""
        self._threads = ThreadPoolExecutor(ranks)
        self._ranks = range(ranks)
        blobs = [b""] * ranks
        barrier = threading.Barrier(ranks)

        def connect(rank: int) -> gossamer.Comm:
            def allgather(mine: bytes) -> list[bytes]:
                blobs[rank] = mine
                barrier.wait()
                everybodys = list(blobs)
                barrier.wait()
                return everybodys

            group = (0, 1, lambda mine: [mine]) if are_apart else (rank, ranks, allgather)
            return gossamer.Comm(f"transport=inproc node=off threads=1 timeout=600 {config}", group)

        self._comms = self._on_all(connect)

    def _on_all(self, work: Callable[[int], Result]) -> list[Result]:
        return list(self._threads.map(work, self._ranks))

    def bytes_sent(self) -> float:
        """The mean over the ranks."""
        return sum(comm.stats().bytes_sent for comm in self._comms) / len(self._comms)

    def close(self) -> None:
        self._on_all(lambda rank: self._comms[rank].close())
        self._threads.shutdown()


class Gradients(Ranks):
    """All-reduces each tensor's gradient in every step."""

    has_one_model = False

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        self._gradients = torch.zeros_like(models)
        self._arrays = [{name: each.numpy() for name, each in layout.tensors(row).items()} for row in self._gradients]
        self._tensors = self._on_all(lambda rank: self._comms[rank].tensors(self._arrays[rank]))

    def after_gradients(self, gradients: torch.Tensor, step: int) -> None:
        def average(rank: int) -> None:
            self._comms[rank].average(self._tensors[rank].values(), self._arrays[rank].values())

        self._gradients.copy_(gradients)
        self._on_all(average)
        gradients.copy_(self._gradients)


class Models(Ranks):
    """Mixes the models as one vector, as `gossamer.torch.Outer` does."""

    has_one_model = False

    def begin(self, models: torch.Tensor, layout: Layout, optimiser: torch.optim.Optimizer) -> None:
        sides = [pair for each in layout.tensors(models[0]).values() for pair in sides_of(each)]
        self._tensors = self._on_all(lambda rank: self._comms[rank]._packed_tensor("model", sides, "float32", None))
        self._rows = list(models.numpy())
        self._optimiser = optimiser
        self._is_gossip = self._comms[0].config_value("mixing") != "mean"
        if not self._is_gossip:
            self._mix(flushes=True)

    def after_step(self, models: torch.Tensor, step: int, is_last: bool) -> None:
        if is_last and self._is_gossip:
            models[0] = models.mean(0)
        else:
            self._mix(flushes=is_last)
            self._share_moments()

    def _share_moments(self) -> None:
        (state,) = self._optimiser.state.values() or [{}]
        due = ctypes.c_int()
        library.goss_moments_due(self._comms[0]._handle, self._tensors[0].mix_steps(), ctypes.byref(due))
        if due.value and "exp_avg_sq" in state:
            self._on_all(lambda rank: self._tensors[rank].mix_moments(state["exp_avg_sq"][rank]))

    def _mix(self, flushes: bool) -> None:
        if flushes:
            for tensor in self._tensors:
                tensor.flush_next_mix()
        if self._tensors[0].mix_is_due():
            self._on_all(lambda rank: self._tensors[rank].mix(self._rows[rank]))
        else:
            for tensor, row in zip(self._tensors, self._rows, strict=True):
                tensor.mix(row)
