"""Streams in Python, between threads and between processes."""

import unittest

import numpy
from tests.ranks import run_processes, run_threads

import gossamer

SIDES = """if True:
    import itertools, os, sys, gossamer, numpy
    victim, when_full, transport = int(sys.argv[1]), sys.argv[2], sys.argv[3]
    comm = gossamer.Comm(f"transport={transport} log=error")
    trains = comm.rank >= 2
    pool = comm.pool(numpy.zeros(9), capacity=20 * trains, stream=True, when_full=when_full, queue_rows=9, min_rows=5)
    for step in itertools.count():
        if step == 30 and comm.rank == victim:
            os._exit(0)
        if step == 30 and victim < 0 and not trains:
            break
        if not trains:
            pool.add(numpy.ones((3, 9)))
        if not pool.deal():
            break
    pool.finish()
    print("finished")
"""


class Streams(unittest.TestCase):
    def test_a_trainer_sends_models_and_stops_the_solver(self):
        def body(comm):
            weights = numpy.zeros((2, 3), "float32")
            pool = comm.pool(numpy.zeros(2), capacity=50 * comm.rank, stream=True, min_rows=10, model=weights)
            if comm.rank == 1:
                self.assertTrue(pool.deal() and len(pool) >= 10)
                self.assertRaisesRegex(gossamer.ArgumentError, "float64", pool.publish, weights.astype("float64"))
                pool.publish(weights + 1)
                pool.publish(weights + numpy.arange(3, dtype="float32"))
                return pool.finish()
            self.assertIsNone(pool.fetch())
            pool.add(numpy.ones((10, 2)))
            while pool.deal():
                pass
            return pool.fetch().tolist(), pool.fetch(), pool.query()

        ended = gossamer.PoolInfo(has_ended=True, dropped_rows=0, waits=0, model=2)
        self.assertEqual(run_threads(2, body)[0], ([[0, 1, 2], [0, 1, 2]], None, ended))

    def test_an_orderly_end_is_no_error(self):
        ended = run_processes(4, SIDES, ["-1", "wait", "tcp"])
        self.assertEqual([(each.stdout, each.stderr) for each in ended], 4 * [("finished\n", "")])

    def test_a_death_is_an_error_on_all(self):
        for victim, when_full, transport in (0, "drop", "tcp"), (3, "drop", "auto"), (2, "wait", "tcp"):
            for rank, each in enumerate(run_processes(4, SIDES, [str(victim), when_full, transport])):
                if rank != victim:
                    self.assertRegex(each.stderr, f"PeerError.*rank {victim}")


if __name__ == "__main__":
    unittest.main()
