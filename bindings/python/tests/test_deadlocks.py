"""The proof of a deadlock, against programs that are played out; and its errors, on processes."""

import random
import unittest

from gossamer._checks.call_order import Progress, Snapshot, Wait, deadlocked
from tests.ranks import run_processes


class Programs:
    """Each rank makes a list of blocking calls, which are channels. A call can end once all ranks of its channel have
    begun it."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.size = size = self.random.randint(2, 6)
        self.members = {name: self.random.sample(range(size), self.random.randint(2, size)) for name in "abc"}
        calls = self.random.choices("abc", k=8)
        self.calls = [[each for each in calls if rank in self.members[each]] for rank in range(size)]
        if seed % 2:
            self.random.shuffle(self.random.choice(self.calls))
        self.ended = [0] * size
        self.waits = [False] * size

    def count(self, rank, channel, with_begun=False):
        return self.calls[rank][: self.ended[rank] + (with_begun and self.waits[rank])].count(channel)

    def can_move(self, rank):
        if not self.waits[rank]:
            return self.ended[rank] < len(self.calls[rank])
        channel = self.calls[rank][self.ended[rank]]
        return all(self.count(each, channel, True) > self.count(rank, channel) for each in self.members[channel])

    def snapshot(self, rank):
        waits = [Wait(self.calls[rank][self.ended[rank]], "", "")] if self.waits[rank] else []
        begun = {wait.channel: [""] for wait in waits}
        mine = [name for name, ranks in self.members.items() if rank in ranks]
        progress = {
            each: Progress(len(self.members[each]), self.count(rank, each), begun.get(each, [])) for each in mine
        }
        return Snapshot(progress, waits)

    def play(self):
        """Until no rank can move. Returns the snapshots of each rank, from first to last."""
        histories = [[self.snapshot(rank)] for rank in range(self.size)]
        while movers := [rank for rank in range(self.size) if self.can_move(rank)]:
            rank = self.random.choice(movers)
            self.ended[rank] += self.waits[rank]
            self.waits[rank] = not self.waits[rank]
            histories[rank].append(self.snapshot(rank))
        return histories


class Proof(unittest.TestCase):
    def test_it_names_all_ranks_that_never_go_on_and_no_others_whenever_they_take_their_snapshots(self):
        deadlocks = 0
        for seed in range(400):
            programs = Programs(seed)
            histories = programs.play()
            stuck = [rank for rank in range(programs.size) if programs.waits[rank]]
            deadlocks += bool(stuck)
            self.assertEqual(deadlocked([history[-1] for history in histories]), stuck, seed)
            for _ in range(30):
                moments = [programs.random.choice(history) for history in histories]
                for rank in deadlocked(moments):
                    self.assertIn(rank, stuck, seed)
                    self.assertIs(moments[rank], histories[rank][-1], seed)
        self.assertGreater(deadlocks, 50)


TWO_COMMUNICATORS = """
import array, threading, time
import gossamer
from gossamer._checks import call_order

call_order._ROUND_SECONDS, call_order._SHORTEST_WAIT_SECONDS = 0.01, 0

def two():
    comms = [gossamer.Comm("timeout=60") for _ in range(2)]
    for comm in comms:
        call_order.watch_own_calls(comm)
    return comms

first, second = two()
rank = first.rank
with first, second:
    for step in range(30):  # ranks that wait for a slow rank
        time.sleep(0.02 * (step % first.size == rank))
        first.barrier()
        second.allgather(b"")

    ones = array.array("d", [1])
    first.iallreduce(ones).wait() if rank == 1 else first.allreduce(ones)
    assert len(set(second.allgather(str(sorted(each._ended for each in call_order._channels)).encode()))) == 1
    assert threading.active_count() == 2  # one watch for both communicators

    def work(comm, is_late):
        comm.barrier()
        both.wait()
        time.sleep(0.3 * is_late)
        comm.barrier()

    both = threading.Barrier(2)
    thread = threading.Thread(target=work, args=(second, rank == 0))  # two threads, in another order on each rank
    thread.start()
    work(first, rank != 0)
    thread.join()
    second.barrier()

first, second = two()
try:
    first.barrier() if rank == 1 else second.allgather(b"")
except gossamer.Error as error:
    print(error.status.name, error)
"""


class Processes(unittest.TestCase):
    def test_slow_ranks_and_threads_pass_and_ranks_in_different_communicators_are_named(self):
        for ended in run_processes(3, TWO_COMMUNICATORS):
            self.assertEqual((ended.returncode, ended.stderr), (0, ""))
            self.assertRegex(ended.stdout, r"MISMATCH .* rank 0 is in comm.allgather\(\); rank 1 is in comm.barrier")
