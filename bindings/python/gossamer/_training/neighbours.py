"""Helpers for ranks that gossip with their neighbours, and so have no common model."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from typing import Callable

from .._checks.replicas import gather_json
from .._core.communicator import Comm
from .._core.errors import Error, Status
from .weights import Vector

_ROUNDING = 1e-9  # of a push-sum weight that is 1 on paper


def is_survived(error: Error, comm: Comm) -> bool:
    """Whether a call that needs all ranks has failed by a death, after which gossip goes on."""
    return error.status == Status.PEER and comm.config_value("on_failure") == "continue"


def read_step(vector: Vector, read: Callable[[], None]) -> None:
    """Calls `read`, and divides the weights' move since the last exchange by the push-sum weight. The move then changes
    the rank's mass, as in stochastic gradient push, and all ranks' data count alike."""
    weight = vector.tensor.weight()
    if abs(weight - 1) < _ROUNDING:
        read()
        return
    before = vector.values * 1  # a copy, under any framework
    read()
    vector.values[:] = before + (vector.values - before) / weight


def is_one_ranks_state(comm: Comm, states: Iterable[memoryview], fits: bool) -> bool:
    """Collective. Whether all ranks have got the same states, which fit some of the ranks only. A gossip method's
    memory is of use only to the rank that has saved it."""
    digest = [hashlib.sha256(each).hexdigest() for each in states]
    try:
        digests, fitting = zip(*gather_json(comm, [digest, fits]))
    except Error as error:
        if is_survived(error, comm):
            return False
        raise
    return all(each == digest for each in digests) and any(fitting) and not all(fitting)
