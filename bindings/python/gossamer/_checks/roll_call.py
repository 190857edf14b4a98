"""Ranks tell each other which call they are in, so that ranks in different calls fail at once, and not by timeout."""

from __future__ import annotations

import array
import contextlib
import hashlib
import struct
import time
from collections.abc import Sequence
from typing import Optional

from .._core.communicator import Comm
from .._core.errors import Error, Status, refuse
from .._core.requests import Request
from .channels import Channel, abort, settle

_PIECES = 4  # of a digest. Each has 16 bits, so that float64 holds the sums of their squares exactly.
_PAUSE_SECONDS = 0.0005


class RollCall:
    """Every collective call of an adapter answers the roll call of its communicator. While the ranks agree, that costs
    one all-reduce of a few numbers, which may travel beside the gradients.

    Making a roll call is collective. who: the user's word for a rank of this communicator. owner: tells the calls of
    this roll call from those of others, in the error of a deadlock.
    """

    def __init__(self, comm: Comm, name: str = "roll call", who: str = "rank", owner: str = "") -> None:
        self.comm = comm
        self.who = who
        self._owner = f" ({owner})" if owner else ""
        self._tensor = comm.tensor(name, shape=[2 * _PIECES + 1], dtype="float64", codec="identity")
        self._channel = Channel(comm, name)

    @property
    def is_open(self) -> bool:
        return self._tensor.handle is not None and self.comm._abort_reason is None

    def close(self) -> None:
        self._channel.close()
        self._tensor.close()

    def answer(self, call: str, note: bytes = b"") -> Optional[list[bytes]]:
        """Returns None if all ranks give the same note, and otherwise the notes by rank. If the ranks name different
        calls, the communicator fails, and with it all calls that are under way."""
        return self._end(self._start(call, note, is_among_several=False), call, note)

    def expect_same(self, call: str, things: Sequence[str], cure: str) -> None:
        """Refuses on all ranks unless they describe the same things, in the same order."""
        notes = self.answer(call, "\n".join(things).encode())
        if notes is not None:
            refuse(f"{first_disagreement([note.decode().splitlines() for note in notes], self.who)}: {cure}")

    def _start(self, call: str, note: bytes, is_among_several: bool) -> Request:
        if self.comm._abort_reason is not None:  # JAX may not yet have told the program of it
            raise Error(Status.MISMATCH, self.comm._abort_reason)
        self._channel.begin()
        pieces = struct.unpack_from(f"<{_PIECES}H", hashlib.sha256(call.encode() + b"\0" + note).digest())
        return self._tensor.iallreduce(array.array("d", [*pieces, *(x * x for x in pieces), is_among_several]))

    def _agree(self, sums: Sequence[float]) -> bool:
        """Numbers are all equal if and only if their variance is zero."""
        return all(int(sums[i]) ** 2 == self.comm.size * int(sums[_PIECES + i]) for i in range(_PIECES))

    def _waiting(self, call: str) -> contextlib.AbstractContextManager[None]:
        return self._channel.waiting(call + self._owner)

    def _end(self, request: Request, call: str, note: bytes) -> Optional[list[bytes]]:
        try:
            with self._waiting(call):
                sums = request.wait()
        finally:
            self._channel.end()
        if self._agree(sums):
            return None
        answers = [each.partition(b"\0") for each in self.comm.allgather(call.encode() + b"\0" + note)]
        calls = [theirs.decode() for theirs, _, _ in answers]
        if len(set(calls)) == 1:
            return [theirs for _, _, theirs in answers]
        places = "; ".join(f"{self.who} {calls.index(each)} is in {each}" for each in dict.fromkeys(calls))
        reason = (
            f"the {self.who}s make different calls: {places}. Give all {self.who}s equally many batches, and let them "
            "make the same calls in the same order"
        )
        with contextlib.suppress(Error):
            self.comm.barrier()  # so that all ranks have the answers
        abort([self._channel.id], reason)
        raise Error(Status.MISMATCH, reason)


def answer_all(roll_calls: Sequence[RollCall], call: str) -> None:
    """For a call outside of steps: another rank may be in the step of any of these communicators."""
    if roll_calls:
        settle()
    pending = {each: each._start(call, b"", is_among_several=True) for each in roll_calls}
    with contextlib.ExitStack() as waits:
        for each in pending:
            waits.enter_context(each._waiting(call))
        while len(pending) > 1 and not all([request.done() for request in pending.values()]):
            for each, request in pending.items():
                # A rank that is in a step answers nowhere else.
                if request.done() and request.wait()[-1] < each.comm.size:
                    each._end(request, call, b"")
            time.sleep(_PAUSE_SECONDS)
    for each, request in pending.items():
        each._end(request, call, b"")


def first_disagreement(everybodys: Sequence[Sequence[str]], who: str = "rank") -> str:
    """Names the first thing that a rank has, and rank 0 has not. everybodys: the descriptions of things, by rank."""
    first = everybodys[0]
    rank, theirs = next((rank, theirs) for rank, theirs in enumerate(everybodys) if theirs != first)
    pairs = zip([*theirs, "nothing more"], [*first, "nothing more"])
    has, expected = next(pair for pair in pairs if pair[0] != pair[1])
    return f"{who} {rank} has {has} where {who} 0 has {expected}"
