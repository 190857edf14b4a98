"""Ranks share the second moments of Adam: lib/outer/second_moments.hpp says why and how."""

from __future__ import annotations

import abc
import array
import base64
import ctypes
import itertools
from collections.abc import Iterator, Sequence
from typing import Optional

from .._core.arrays import FLOATS, View
from .._core.communicator import Comm
from .._core.errors import check
from .._core.library import Moments, library
from .._core.requests import Request

#: A weight's number; the address, the type and the count of its moments, which are in host memory; and
#: Adam's bias correction.
Found = tuple[int, int, str, int, float]

_BYTES_OF_SUM = 2


class SecondMoments(abc.ABC):
    """Those of a framework's optimiser. Each exchanged weight has a number, and may lack moments on any rank."""

    def find_optimisers(self) -> None:  # noqa: B027
        """Searches for optimisers that the program has not named. Only the first call is slow."""

    @abc.abstractmethod
    def are_kept(self) -> bool:
        """Whether an optimiser of Adam's family trains some of the weights."""

    @abc.abstractmethod
    def sides(self) -> Sequence[tuple[int, int]]:
        """The rows and columns of each weight."""

    @abc.abstractmethod
    def each(self, *, writes: bool) -> Iterator[Found]:
        """An address is valid until the iterator advances. With `writes`, that is also when the optimiser gets what has
        been written there."""


def _address(sums: array.array[int]) -> int:
    return sums.buffer_info()[0]


def as_bfloat16(sums: array.array[int]) -> View:
    return View(_address(sums), "bfloat16", (len(sums),), sums)


class SharedMoments:
    """Takes the sums that travel, and fits the moments to the sums that come back."""

    def __init__(self, comm: Comm, moments: SecondMoments) -> None:
        self._comm = comm
        self._moments = moments
        sides = moments.sides()
        self._arrays = [(Moments(rows=rows, columns=columns), rows * columns) for rows, columns in sides]
        self._starts = list(itertools.accumulate(itertools.starmap(library.goss_moments_count, sides), initial=0))
        self._under_way: Optional[tuple[array.array[int], array.array[int]]] = None  # this rank's sums, and all ranks'
        self._request: Optional[Request] = None

    def are_kept(self, *, may_search: bool = True) -> bool:
        if may_search and self._comm.size > 1:
            self._moments.find_optimisers()
        return self._moments.are_kept()

    def are_due(self, steps: int) -> bool:
        due = ctypes.c_int()
        check(library.goss_moments_due(self._comm._handle, steps, ctypes.byref(due)))
        return bool(due.value) and self._comm.size > 1

    def zeros(self) -> array.array[int]:
        return array.array("H", bytes(_BYTES_OF_SUM * self._starts[-1]))

    def sums(self) -> array.array[int]:
        sums = self.zeros()
        address = _address(sums)
        for offset, moments, correction in self._each(writes=False):
            check(library.goss_moments_sum(moments, correction, address + offset))
        return sums

    def fit(self, own: array.array[int], everybodys: array.array[int]) -> None:
        mine, theirs, ranks = _address(own), _address(everybodys), self._comm.size
        for offset, moments, _ in self._each(writes=True):
            check(library.goss_moments_fit(moments, mine + offset, theirs + offset, ranks))

    def _each(self, writes: bool) -> Iterator[tuple[int, int, float]]:
        """Yields where a weight's sums begin, in bytes, the address of its goss_moments, and the bias correction."""
        for number, address, dtype, count, correction in self._moments.each(writes=writes):
            moments, registered_count = self._arrays[number]
            if count == registered_count:  # The program may have resized the weight.
                moments.dtype, moments.values = FLOATS[dtype], address
                yield _BYTES_OF_SUM * self._starts[number], ctypes.addressof(moments), correction

    # ---- By an all-reduce --------------------------------------------------------------------------------------------

    def post(self) -> None:
        """Collective, after `collect`."""
        own, everybodys = self.sums(), self.zeros()
        self._request = self._comm.iallreduce(as_bfloat16(own), out=as_bfloat16(everybodys))
        self._under_way = own, everybodys

    def collect(self) -> None:
        """Fits the moments to the sums that are under way, if there are any."""
        self._wait()
        under_way, self._under_way = self._under_way, None
        if under_way is not None:
            self.fit(*under_way)

    def state(self) -> list[str]:
        """The sums that `collect` has yet to apply."""
        self._wait()
        return [base64.b64encode(each).decode() for each in self._under_way or ()]

    def load(self, state: Sequence[str]) -> None:
        self._wait()
        sums = [array.array("H", base64.b64decode(each)) for each in state]
        self._under_way = (sums[0], sums[1]) if list(map(len, sums)) == [self._starts[-1]] * 2 else None

    def _wait(self) -> None:
        request, self._request = self._request, None
        under_way, self._under_way = self._under_way, None  # A failed sum is never applied.
        if request is not None:
            request.wait()
        self._under_way = under_way
