"""What may happen to a run. A trouble strikes the last rank, after the first steps."""

import dataclasses
import os
import signal
import time


@dataclasses.dataclass(frozen=True)
class Trouble:
    name: str
    strike: object = None  # called with the rank and the number of ranks; true if the rank then leaves
    value: float = None  # takes the place of one value of the last rank's gradient
    stderr: str = "file"  # or broken, closed, full
    needs_processes: bool = False  # one for each rank
    ends_by_timeout: bool = False  # Ranks may wait for each other in vain, so the run gets a short timeout.

    @property
    def waits(self):
        """Whether a run spends much of its time without computing."""
        return self.ends_by_timeout or self in (STALL, SLOW_LINK, SLOW_RANK)


def _leave(rank, ranks):
    return rank == ranks - 1


def _stall(rank, ranks):
    if rank == ranks - 1:
        time.sleep(3)  # Members repeat a step ten times before a timeout ends them.


def _freeze(rank, ranks):
    if rank == ranks - 1:
        os.kill(os.getpid(), signal.SIGSTOP)  # The parent wakes it.


def _die(rank, ranks):
    if rank >= ranks - ranks // 2:
        os.kill(os.getpid(), signal.SIGKILL)


CALM = Trouble("all is well")
NAN = Trouble("a rank has NaN", value=float("nan"))
HUGE_VALUE = Trouble("a rank has a huge value", value=1e20)
DEPARTURE = Trouble("a rank leaves", _leave, ends_by_timeout=True)
STALL = Trouble("a rank stalls", _stall)
FREEZE = Trouble("a rank is stopped", _freeze, needs_processes=True, ends_by_timeout=True)
DEATH = Trouble("half of the ranks die", _die, needs_processes=True, ends_by_timeout=True)
STRANGER = Trouble("a rank lacks the secret", ends_by_timeout=True)
BROKEN_STDERR = Trouble("stderr is broken", stderr="broken")
CLOSED_STDERR = Trouble("stderr is closed", stderr="closed", ends_by_timeout=True)
FULL_DISK = Trouble("the disk is full", stderr="full")
SLOW_LINK = Trouble("the network is slow")
SLOW_RANK = Trouble("a rank is slow")
