"""Ranks that make different calls get an error within seconds, and not by timeout.

On one communicator, a roll call tells the ranks at once which call each of them is in. Between several communicators,
channels note what this process has called and waits for, and a watch finds deadlocks.

A thread of each rank tells the other ranks what its process waits for. A rank *holds up* a call if the rank has ended
all calls before it on that channel, and has not begun it. Some ranks are in a deadlock if each of their waits is held
up by one of them. That is a proof even if the ranks have taken their snapshots at different times: the first of these
ranks to go on would need a call that another of them can only begin later.
"""

from __future__ import annotations

import array
import collections
import contextlib
import hashlib
import json
import os
import secrets
import struct
import threading
import time
import weakref
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Callable, NamedTuple, Optional

from .._core.communicator import Comm, _open_communicators
from .._core.config import final_word
from .._core.errors import Error, Status, refuse
from .._core.news import warn_for_job
from .._core.requests import Request

# ---- Channels --------------------------------------------------------------------------------------------------------

#: Each function waits for the compiled steps that this thread has left running. Such steps make calls on other threads.
settlers: list[Callable[[], None]] = []


class Progress(NamedTuple):
    """How far a rank has come on a channel."""

    ranks: int  # that the channel has
    ended: int  # calls
    begun: list[str]  # titles of the calls that have not ended


class Wait(NamedTuple):
    channel: str
    title: str
    words: str  # name the call in the user's terms


class Snapshot(NamedTuple):
    progress: dict[str, Progress]  # by channel
    waits: list[Wait]  # empty unless the process can begin no call before one of these waits has ended


_lock = threading.RLock()  # guards the next three, and the channels' fields. A signal's handler may make calls.
_channels: set[Channel] = set()
_waits: dict[object, tuple[Wait, float]] = {}  # with the times at which they began
_callers: set[threading.Thread] = set()
os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_lock.release)


class Channel:
    """Calls that all ranks of a communicator make together. Calls with the same title belong together, and end in the
    same order on all ranks. Making a channel is collective."""

    def __init__(self, comm: Comm, name: str) -> None:
        self._comm = comm
        self.id = comm.allgather(secrets.token_hex(8).encode())[0].decode()
        self._breaker = comm.tensor(f"abort of {name}", shape=[1], dtype="float64", codec="identity")
        self._is_aborted = False
        self._ended = 0
        self._begun: set[str] = set()
        with _lock:
            _channels.add(self)
            _note_caller()
        comm._before_close.append(self.close)

    def close(self) -> None:
        with _lock:
            _channels.discard(self)
        self._breaker.close()

    def begin(self, title: str = "") -> None:
        with _lock:
            self._begun.add(title)
            _note_caller()

    def end(self, titles: Iterable[str] = ("",), on_all_ranks: bool = True) -> None:
        with _lock:
            self._begun.difference_update(titles)
            self._ended += on_all_ranks

    @contextlib.contextmanager
    def waiting(self, words: str, title: str = "") -> Iterator[None]:
        """While this thread blocks for a call that it has begun."""
        key = object()
        with _lock:
            _waits[key] = Wait(self.id, title, words), time.monotonic()
        try:
            yield
        finally:
            with _lock:
                del _waits[key]

    @contextlib.contextmanager
    def blocking_call(self, words: str) -> Iterator[None]:
        """Around a call of the program, which comes after the steps that the program has started before."""
        settle()
        self.begin()
        has_succeeded = False
        try:
            with self.waiting(words):
                yield
            has_succeeded = True
        finally:
            self.end(on_all_ranks=has_succeeded)

    def _abort(self, reason: str) -> Optional[Request]:
        """Nothing cancels a call that other ranks never join, but a mismatch of ops ends all calls."""
        if self._is_aborted:
            return None
        self._is_aborted = True
        self._comm._abort_reason = reason
        with contextlib.suppress(Error):
            return self._breaker.iallreduce(array.array("d", [0]), "mean" if self._comm.rank else "sum")
        return None


def settle() -> None:
    for each in settlers:
        each()


def _note_caller() -> None:
    """Threads that Python has not started, such as those of XLA and autograd, work for a thread that it has."""
    thread = threading.current_thread()
    if not isinstance(thread, threading._DummyThread):
        _callers.add(thread)


def snapshot(shortest_seconds: float) -> Snapshot:
    """shortest_seconds: for which all waits must have lasted."""
    with _lock:
        _callers.difference_update([each for each in _callers if not each.is_alive()])
        progress = {each.id: Progress(each._comm.size, each._ended, sorted(each._begun)) for each in _channels}
        are_stuck = len(_callers) <= 1 and all(
            time.monotonic() - since >= shortest_seconds
            and wait.channel in progress
            and wait.title in progress[wait.channel].begun
            for wait, since in _waits.values()
        )
        return Snapshot(progress, [wait for wait, _ in _waits.values()] if are_stuck else [])


def abort(channels: Collection[str], reason: str) -> None:
    """All calls on the communicators of these channels raise an error with the reason. All their ranks call this."""
    with _lock:
        requests = [each._abort(reason) for each in sorted(_channels, key=lambda x: x.id) if each.id in channels]
    for request in filter(None, requests):
        with contextlib.suppress(Error):
            request.wait()


# ---- Roll calls ------------------------------------------------------------------------------------------------------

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


# ---- The watch for deadlocks -----------------------------------------------------------------------------------------

CURE = "Give all ranks equally many batches, and let them make the same calls in the same order"

_ROUND_SECONDS = 0.5
_SHORTEST_WAIT_SECONDS = 2  # ordinary waits then cost no snapshots
# The environment's settings are meant for the gradients.
_NETWORK_KEYS = ("transport", "interface", "timeout", "secret_file", "encrypt")
_CONFIG = (
    "codec==identity granularity==tensor node==off topology==ring shortcuts==off weights==auto mixing==average "
    "fragments==1 late==0 on_failure==fail log==error trace== report==off max_norm_ratio==none"
)
_CLOSING_SECONDS = 5  # for which a rank that closes waits for the threads of the other ranks


class _Watch:
    """A thread of each rank, with a communicator of its own. That keeps the rounds out of the program's statistics,
    traces and timeouts. The watch ends when any rank closes it, or fails."""

    def __init__(self, comm: Comm) -> None:
        network = {key: comm.config_value(key) for key in _NETWORK_KEYS}
        if network["transport"] == "mpi":  # The watch's thread may not be allowed to call MPI.
            network["transport"] = "auto"
        words = [final_word(key, value) for key, value in network.items()]
        self._comm = Comm(" ".join([*words, _CONFIG]), (comm._rank_between_steps, comm.size, comm.allgather))
        del _open_communicators[self._comm]  # only the thread closes it
        self.id = self._comm.allgather(secrets.token_hex(8).encode())[0].decode()
        self._users = 0
        self._is_closing = threading.Event()
        self._thread = threading.Thread(target=self._run, name="gossamer", daemon=True)
        self._thread.start()

    @property
    def is_open(self) -> bool:
        return self._thread.is_alive() and not self._is_closing.is_set()

    def serve(self, comm: Comm) -> None:
        """The watch lasts until all communicators that it serves are closed."""
        self._users += 1
        comm._before_close.insert(0, self._release)

    def _release(self) -> None:
        self._users -= 1
        if self._users == 0:
            self._is_closing.set()
            self._thread.join(_CLOSING_SECONDS)

    def _run(self) -> None:
        told = None
        with self._comm, contextlib.suppress(Error):  # the program's own calls report a failure
            while True:
                closes = self._is_closing.wait(_ROUND_SECONDS)
                mine = snapshot(_SHORTEST_WAIT_SECONDS)
                is_news = bool(mine.waits) and mine != told
                closing, waiting, news = self._comm.allreduce(array.array("d", [closes, bool(mine.waits), is_news]))
                if closing:
                    return
                if waiting >= 2 and news:
                    told = mine
                    _examine([_parsed(each) for each in self._comm.allgather(json.dumps(mine).encode())])


_watches: weakref.WeakSet[_Watch] = weakref.WeakSet()


def watch(comm: Comm) -> None:
    """Looks for deadlocks between the ranks of the communicator until it is closed. All ranks call this together."""
    if comm.size == 1:
        return
    mine = {each.id: each for each in list(_watches) if each.is_open}
    common = set.intersection(*(set(ids.decode().split()) for ids in comm.allgather(" ".join(mine).encode())))
    try:
        found = mine[min(common)] if common else _Watch(comm)
    except Error as error:
        text = f"ranks in different calls will wait until their timeout, since a further communicator failed: {error}"
        warn_for_job(comm, text, RuntimeWarning, stacklevel=2)
        return
    _watches.add(found)
    found.serve(comm)


def watch_own_calls(comm: Comm) -> None:
    """`watch`, in which the program's blocking calls without a tensor take part. All ranks call this together."""
    if comm._blocking_call is contextlib.nullcontext:
        watch(comm)
        channel = Channel(comm, "the program's calls")
        comm._blocking_call, comm._count_posted_call = channel.blocking_call, lambda: channel.end(())


def _parsed(text: bytes) -> Snapshot:
    progress, waits = json.loads(text)
    return Snapshot({key: Progress(*each) for key, each in progress.items()}, [Wait(*each) for each in waits])


def _examine(snapshots: Sequence[Snapshot]) -> None:
    ranks = deadlocked(snapshots)
    if not ranks:
        return
    first_ranks = {snapshots[rank].waits[0].words: rank for rank in reversed(ranks)}
    places = "; ".join(f"rank {rank} is in {words}" for rank, words in sorted(zip(first_ranks.values(), first_ranks)))
    channels = {wait.channel for rank in ranks for wait in snapshots[rank].waits}
    abort(channels, f"the ranks wait for each other in different calls: {places}. {CURE}")


def deadlocked(snapshots: Sequence[Snapshot]) -> list[int]:
    """The ranks that can never go on, in order. snapshots: by rank."""
    present = collections.Counter(channel for each in snapshots for channel in each.progress)
    stuck = {rank for rank, each in enumerate(snapshots) if each.waits}
    while True:
        # For each channel and number of ended calls: the calls that all stuck ranks at that number have begun.
        begun: dict[tuple[str, int], set[str]] = {}
        for rank in stuck:
            for channel, progress in snapshots[rank].progress.items():
                if present[channel] == progress.ranks:  # else the channel has ranks that this watch cannot reach
                    begun.setdefault((channel, progress.ended), set(progress.begun)).intersection_update(progress.begun)
        free = {
            rank
            for rank in stuck
            for channel, title, _ in snapshots[rank].waits
            if title in begun.get((channel, snapshots[rank].progress[channel].ended), {title})
        }
        if not free:
            return sorted(stuck)
        stuck -= free
