"""What ranks tell each other beside their gradients or weights."""

from __future__ import annotations

import array
from collections.abc import Sequence
from typing import NamedTuple, Optional

from .._core.communicator import Comm
from .._core.requests import Request

_CHECKSUM_BITS = 20  # so that the squares of thousands of ranks add up without rounding
# All ranks send this largest number, so that the library finds no rank with far larger values in the notes.
_CEILING = 2.0**100


class Note(NamedTuple):
    """A rank's note has 0 or 1 in most fields. The sum of all ranks' notes has the same form."""

    ranks: int = 1
    flushes: int = 0
    loaded: int = 0  #: the program has loaded weights
    changed: int = 0  #: the program trains other parameters than before
    frozen: int = 0  #: some exchanged parameters have been frozen for a whole period
    nonfinite: int = 0  #: the weights were not finite
    adam: int = 0  #: the optimiser has second moments to share
    new: int = 0  #: a newcomer that has yet to compare its state with the members'
    idle: int = 0  #: a newcomer that lacks a part of that state, and so contributes nothing
    steps: int = 0  #: with the next field: the Progress of a member under outer steps, for newcomers that follow
    local_steps: int = 0

    @property
    def begins_anew(self) -> bool:
        """Whether the weights do not continue the common model of outer steps."""
        return bool(self.loaded or self.changed)


class Tally(NamedTuple):
    """The same on all ranks."""

    notes: Note
    are_alike: Optional[bool]  #: whether all checksums are equal; None unless every rank has given one
    counts: Sequence[float]


class Notes:
    """Sums the ranks' notes by one small all-reduce. Unlike an all-gather it need not block, and a step of a group
    makes it again when a member dies. counts: how many further numbers each rank adds."""

    def __init__(self, comm: Comm, counts: int = 0, name: str = "notes") -> None:
        self._numbers = array.array("d", [0] * (len(Note()) + 3 + counts + 1))
        self._tensor = comm.tensor(name, shape=[len(self._numbers)], dtype="float64", codec="identity")
        self._request: Optional[Request] = None

    @property
    def are_under_way(self) -> bool:
        return self._request is not None

    def post(self, note: Note, checksum: Optional[int] = None, counts: Sequence[float] = ()) -> None:
        short = (checksum or 0) % 2**_CHECKSUM_BITS
        self._numbers[:] = array.array("d", [*note, checksum is not None, short, short**2, *counts, _CEILING])
        self._request = self._tensor.iallreduce(self._numbers)

    def collect(self) -> Tally:
        """Waits for the sum. In a step of a group, call it after the step has ended."""
        request, self._request = self._request, None
        if request is not None:
            request.wait()
        end = len(Note()) + 3
        *fields, checksums, total, squares = map(int, self._numbers[:end])
        notes = Note(*fields)
        # Numbers are all equal if and only if their variance is 0.
        are_alike = checksums * squares == total**2 if checksums == notes.ranks else None
        return Tally(notes, are_alike, self._numbers[end:-1])
