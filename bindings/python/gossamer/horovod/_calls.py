"""Calls that ranks may make in any order: a thread matches them by their names, as Horovod does."""

from __future__ import annotations

import collections
import contextlib
import json
import threading
from collections.abc import Collection, Sequence
from typing import Any, Callable, Optional

from .._checks.call_order import Channel, settle
from .._core.communicator import Comm
from .._core.errors import Error, Status, refuse
from .._training.shard_pool import ShardPool

_PAUSE_SECONDS = 0.002  # before ranks that have no call in common compare again
_CURE = "Give all ranks equally many batches, and let them make the same calls with the same names"


class Call:
    """form: describes the arguments, and must be equal on all ranks. make(comm): runs the call, and returns the result.
    A call without `make` is a meeting: its result is the `note` of every rank, which is anything that JSON can hold."""

    def __init__(self, form: str, make: Optional[Callable[[Comm], Any]], note: Any = None) -> None:
        self.form = form
        self.make = make
        self.note = note
        self.is_awaited = False
        self.waiting: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext
        self._ended = threading.Event()
        self._result: Any = None
        self._error: Optional[BaseException] = None

    def done(self) -> bool:
        return self._ended.is_set()

    def wait(self) -> Any:
        self.is_awaited = True
        if not self.done():
            settle()
            with self.waiting():
                self._ended.wait()
        if self._error is not None:
            raise self._error
        return self._result

    def end(self, result: Any = None, error: Optional[BaseException] = None) -> None:
        self._result, self._error = result, error
        self._ended.set()


class Calls:
    """The pending calls of a process set. Only this object's thread uses the communicator.

    where: follows the title of a call in the error of a deadlock.
    """

    def __init__(self, comm: Comm, where: str) -> None:
        self.comm = comm
        self.shards = ShardPool(comm)
        self._where = where
        self._channel = Channel(comm, "calls")
        self._pending: dict[str, Call] = {}
        self._unnamed: collections.Counter[str] = collections.Counter()
        self._is_closing = False
        self._changed = threading.Condition()
        self._thread = threading.Thread(target=self._run, name="gossamer", daemon=True)
        self._thread.start()
        comm._before_close.append(self._stop)

    def post(self, kind: str, name: Optional[str], form: str, make: Callable[[Comm], Any]) -> Call:
        """Calls of a kind that have no name are matched in their order."""
        with self._changed:
            if name is None:
                self._unnamed[kind] += 1
            title = f"{kind} number {self._unnamed[kind]}" if name is None else f"{kind} '{name}'"
            return self.add(title, Call(form, make))

    def add(self, title: str, call: Call) -> Call:
        """The ranks' calls of the same title belong together."""
        with self._changed:
            if self._is_closing:
                refuse("the process set is closed")
            if title in self._pending:
                refuse(f"{title} is under way already: synchronize it first, or take another name")
            self._pending[title] = call
            self._channel.begin(title)
            call.waiting = lambda: self._channel.waiting(title + self._where, title)
            self._changed.notify()
        return call

    def _stop(self) -> None:
        with self._changed:
            self._is_closing = True
            self._changed.notify()
        self._thread.join()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._pending or self._is_closing)
                mine = dict(self._pending)
                awaited = [title for title, call in mine.items() if call.is_awaited or self._is_closing]
            if not mine:
                return
            try:
                self._match(mine, awaited)
            except Error as error:
                for call in self._take(mine.keys() & self._pending.keys()):
                    call.end(error=error)

    def _match(self, mine: dict[str, Call], awaited: list[str]) -> None:
        said = json.dumps([{title: (call.form, call.note) for title, call in mine.items()}, awaited])
        calls, awaits = zip(*map(json.loads, self.comm.allgather(said.encode())))
        common = [title for title in calls[0] if all(title in theirs for theirs in calls)]
        for title in common:
            self._make(title, *zip(*(theirs[title] for theirs in calls)))
        if common:
            return
        if all(awaits):
            waits = "; ".join(f"rank {rank} for {titles[0]}" for rank, titles in enumerate(awaits))
            for call in self._take(awaited):
                call.end(error=Error(Status.MISMATCH, f"all ranks wait, for different calls: {waits}. {_CURE}"))
        with self._changed:
            self._changed.wait(_PAUSE_SECONDS)

    def _make(self, title: str, forms: Sequence[str], notes: Sequence[Any]) -> None:
        try:
            for rank, form in enumerate(forms):
                if form != forms[0]:
                    raise Error(Status.MISMATCH, f"{title} is {form} on rank {rank}, and {forms[0]} on rank 0")
            make = self._pending[title].make
            result = list(notes) if make is None else make(self.comm)
        except Exception as error:
            self._take([title])[0].end(error=error)
        else:
            self._take([title])[0].end(result)

    def _take(self, titles: Collection[str]) -> list[Call]:
        """All ranks call this equally often."""
        with self._changed:
            self._channel.end(titles)
            return [self._pending.pop(title) for title in titles]
