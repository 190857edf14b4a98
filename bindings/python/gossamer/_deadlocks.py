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
import re
import threading
import warnings
from collections.abc import Sequence

from . import _channels
from ._channels import Channel, Progress, Snapshot, Wait
from ._communicator import Comm
from ._errors import Error

CURE = "Give all ranks equally many batches, and let them make the same calls in the same order"

_ROUND_SECONDS = 0.5
_SHORTEST_WAIT_SECONDS = 2  # ordinary waits then cost no snapshots
# The environment's settings are meant for the gradients.
_CONFIG = "codec==identity topology==ring granularity==tensor node==off on_failure==fail log==error trace=="


def watch(comm: Comm) -> None:
    """Looks for deadlocks between the ranks of the communicator until it is closed. All ranks call this together."""
    if comm.size == 1:
        return
    network = re.findall(r"(?<!\S)(?:transport|interface|timeout)=\S+", comm._config)
    try:
        # A communicator of its own keeps the rounds out of the program's statistics, traces and timeouts.
        own = Comm(" ".join([*network, _CONFIG]), (comm.rank, comm.size, comm.allgather))
    except Error as error:
        text = f"ranks in different calls will wait until their timeout, since a further communicator failed: {error}"
        warnings.warn(text, RuntimeWarning, stacklevel=2)
        return
    is_closing = threading.Event()
    thread = threading.Thread(target=_run, args=(own, is_closing), name="gossamer", daemon=True)
    thread.start()
    own._before_close += [thread.join, is_closing.set]
    comm._before_close.insert(0, own.close)


def watch_own_calls(comm: Comm, *, starts_watch: bool = True) -> None:
    """The program's blocking calls without a tensor take part in the proof. All ranks call this together."""
    if comm._blocking_call is contextlib.nullcontext:
        if starts_watch:
            watch(comm)
        comm._blocking_call = Channel(comm, "the program's calls").blocking_call


def _run(comm: Comm, is_closing: threading.Event) -> None:
    """Ends when any rank closes, or fails. The program's own calls report a failure."""
    told = None
    with contextlib.suppress(Error):
        while True:
            closes = is_closing.wait(_ROUND_SECONDS)
            mine = _channels.snapshot(_SHORTEST_WAIT_SECONDS)
            is_news = bool(mine.waits) and mine != told
            closing, waiting, news = comm.allreduce(array.array("d", [closes, bool(mine.waits), is_news]))
            if closing:
                return
            if waiting >= 2 and news:
                told = mine
                _examine([_parsed(each) for each in comm.allgather(json.dumps(mine).encode())])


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
