"""Ranks that wait for each other on different communicators get an error within seconds, and not by timeout.

A thread of each rank tells the other ranks what its process waits for. A rank *holds up* a call if the rank has ended
all calls before it on that channel, and has not begun it. Some ranks are in a deadlock if each of their waits is held
up by one of them. That is a proof even if the ranks have taken their snapshots at different times: the first of these
ranks to go on would need a call that another of them can only begin later.
"""

from __future__ import annotations

import array
import collections
import contextlib
import json
import secrets
import threading
import warnings
import weakref
from collections.abc import Sequence

from .._core.communicator import Comm, _open_communicators
from .._core.config import final_word
from .._core.errors import Error
from . import channels as _channels
from .channels import Channel, Progress, Snapshot, Wait

CURE = "Give all ranks equally many batches, and let them make the same calls in the same order"

_ROUND_SECONDS = 0.5
_SHORTEST_WAIT_SECONDS = 2  # ordinary waits then cost no snapshots
# The environment's settings are meant for the gradients.
_NETWORK_KEYS = ("transport", "interface", "timeout", "secret_file", "encrypt")
_CONFIG = (
    "codec==identity granularity==tensor node==off topology==ring shortcuts==off weights==auto mixing==average "
    "fragments==1 late==0 on_failure==fail log==error trace=="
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
        self._comm = Comm(" ".join([*words, _CONFIG]), (comm.rank, comm.size, comm.allgather))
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
                mine = _channels.snapshot(_SHORTEST_WAIT_SECONDS)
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
        warnings.warn(text, RuntimeWarning, stacklevel=2)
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
    _channels.abort(channels, f"the ranks wait for each other in different calls: {places}. {CURE}")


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
