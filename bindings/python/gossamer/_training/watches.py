"""What the exchanges show to be wrong with a training."""

from __future__ import annotations

import warnings
from typing import Optional

from .._core.communicator import Comm
from .._core.errors import Error, Status, refuse
from .._core.groups import ALONE, Group, of_all_ranks, or_alone
from .._core.news import warn_for_job
from .notes import Tally
from .weights import Weights

_MOST_NONFINITE_EXCHANGES = 10  # in a row; a rank that is not healed by then never will be
_MOST_COMPARISONS = 3  # of the ranks' local steps; a warm-up may leave the weights unchanged at first


class NonFiniteWatch:
    """Looks for NaN and Inf in this rank's weights before each exchange."""

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._comm = comm
        self._weights = weights
        self.needs_healing = False  #: `check` sets it. It is reset when a healthy rank has handed its buffers round.
        self._in_a_row = 0  # exchanges before which the weights were not finite
        self._in_all = 0  # The warning has this number, since Python shows equal warnings only once.

    def check(self) -> bool:
        """Returns whether the weights are sound. Otherwise clears the optimiser's moments. After an exchange that has
        left this rank out, its moments have blown up, too, and have spoilt its steps since then."""
        was_dropped, is_finite = self._comm.mix_dropped(), self._weights.are_finite()
        self._in_a_row = 0 if is_finite else self._in_a_row + 1
        self._in_all += not is_finite
        if is_finite and not was_dropped:
            return True
        self.needs_healing = True
        self._weights.clear_moments()
        return False

    def warn(self) -> None:
        if self._in_a_row:
            warnings.warn(
                f"gossamer: the weights of rank {self._comm.rank} had NaN or Inf (time {self._in_all}). The rank has "
                "dropped its steps since the last exchange, and goes on from the common model",
                RuntimeWarning,
                stacklevel=2,
            )

    def expect_recovery(self) -> None:
        if self._in_a_row >= _MOST_NONFINITE_EXCHANGES:
            raise Error(
                Status.NUMERIC,
                f"the weights of rank {self._comm.rank} had NaN or Inf before {self._in_a_row} exchanges in a "
                "row. Lower the learning rate, and check this rank's data. Give an Outer of PyTorch all optimisers in "
                "optimizer=, so that it can clear moments that are NaN",
            )


class SameStepsWatch:
    """In the first exchanges the ranks compare checksums, which are equal if all ranks have made the same steps."""

    def __init__(self, comm: Comm, weights: Weights) -> None:
        self._comm = comm
        self._weights = weights
        self._comparisons_left = 0
        self._last_checksum = 0  # of the weights after the last exchange, while comparisons are left

    def start(self) -> None:
        self._comparisons_left = _MOST_COMPARISONS if self._comm.size > 1 else 0

    def stop(self) -> None:
        self._comparisons_left = 0

    def checksum(self) -> Optional[int]:
        """What this rank sends beside its note. None if there is nothing to compare."""
        if self._comparisons_left == 0:
            return None
        self._comparisons_left -= 1
        checksum = self._weights.checksum()
        return None if checksum == self._last_checksum else checksum

    def remember_weights(self) -> None:
        """After an exchange. A step that leaves these weights as they are is not compared."""
        if self._comparisons_left:
            self._last_checksum = self._weights.checksum()

    def judge(self, tally: Tally) -> None:
        if tally.are_alike is not None:
            self.stop()
        self.remember_weights()
        if tally.are_alike and tally.notes.ranks > 1 and not (tally.notes.loaded or tally.notes.nonfinite):
            self._weights.expect_no_averaging()
            self.warn()

    def warn(self) -> None:
        warn_for_job(
            self._comm,
            "gossamer: all ranks have made the same local steps, so outer steps gain nothing from the other ranks. "
            "Give each rank data of its own, and do not average the gradients",
            RuntimeWarning,
            stacklevel=2,
        )


class SolitudeWatch:
    """A process without a launcher is a single rank. That is a mistake if the process meets other ranks later.

    Attributes:
        group: What `or_alone` makes of the arguments.
    """

    def __init__(self, group: Group, config: str, *, may_join: bool = False) -> None:
        self.group = or_alone(group, config, may_join=may_join)
        self._config = config
        self._is_alone_unasked = group is None and self.group is ALONE

    def check(self) -> None:
        others = of_all_ranks(self._config) if self._is_alone_unasked else None
        if others is not None and others.size() > 1:
            refuse(
                f"this process would train alone, although torch.distributed has {others.size()} ranks. Call "
                "init_process_group before you give the module to Gossamer. To train alone, pass a group= of one rank"
            )
