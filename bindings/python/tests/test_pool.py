"""Pools whose rows are arrays of NumPy or PyTorch."""

import unittest

import numpy
import torch

import gossamer
from gossamer._core.rows import Field
from tests.ranks import run_processes, run_threads


def kept_by_one_rank(arrays, count=40):
    def body(comm):
        pool = comm.pool(*(each[0] for each in arrays), capacity=100)
        pool.add(*arrays)
        pool.add(*(each[:0] for each in arrays))
        pool.deal()
        return pool.draw(count)

    return run_threads(1, body)[0]


class Rows(unittest.TestCase):
    def test_of_numpy_come_back_with_their_types_and_shapes(self):
        numbers = numpy.arange(5)
        records = numpy.array([(n, n / 2) for n in numbers], dtype=[("cell", "i2"), ("mass", "f8")])
        fields = numpy.arange(30.0).reshape(3, 2, 5).T
        arrays = [fields, numbers, numbers % 2 == 0, numbers.astype("f2"), 1j * numbers, records, numbers[::-1]]
        drawn = kept_by_one_rank(arrays)
        self.assertEqual(set(drawn[1]), set(numbers))
        for array, rows in zip(arrays, drawn, strict=True):
            self.assertEqual((rows.dtype, rows.tolist()), (array.dtype, array[drawn[1]].tolist()))

    def test_that_vary_keep_the_padding_of_their_records(self):
        records = numpy.arange(1, 49, dtype="u1").view(numpy.dtype([("kind", "u1"), ("mass", "f8")], align=True))
        copy = Field(gossamer.Varying(records)).copy_of_one(records.ctypes.data, len(records))
        self.assertEqual((copy.dtype, copy.view("u1").tolist()), (records.dtype, list(range(1, 49))))

    def test_of_pytorch_come_back_with_their_types_and_shapes(self):
        labels = torch.arange(5)
        images = torch.rand(5, 3, 2, 2, requires_grad=True).to(memory_format=torch.channels_last)
        arrays = [labels, images, images.bfloat16(), labels > 2, (1j * labels).conj(), torch.ones(1, 2).expand(5, 2)]
        for count in 0, 1, 40:
            drawn = kept_by_one_rank(arrays, count)
            for array, rows in zip(arrays, drawn, strict=True):
                self.assertTrue(rows.dtype == array.dtype and torch.equal(rows, array[drawn[0]]))
                self.assertFalse(rows.requires_grad)

    def test_that_do_not_fit_are_refused(self):
        def body(comm):
            x, y = numpy.zeros((4, 3), "float32"), numpy.zeros(4, "int64")
            pool = comm.pool(x[0], y[0], capacity=9)
            wrong = {
                "float64": lambda: pool.add(x.astype("float64"), y),
                "first dimension": lambda: pool.add(x.T, y),
                "4 and 3 rows": lambda: pool.add(x, y[:3]),
                "1 arrays": lambda: pool.add(x),
                "Python objects": lambda: pool.add(x, [None] * 4),
                "empty": lambda: pool.draw(1),
                "count is -1": lambda: pool.draw(-1),
                "capacity is 1000.0": lambda: comm.pool(x[0], capacity=1e3),
                "'newest'": lambda: comm.pool(x[0], capacity=1, keep="last"),
                r"load\(\*states\)": lambda: pool.load([pool.save()]),
                "closed": lambda: pool.close() or pool.deal(),
            }
            for words, call in wrong.items():
                self.assertRaisesRegex(gossamer.ArgumentError, words, call)
            with self.assertRaisesRegex(gossamer.Error, "int32 .* on rank .*float32|float32 .* on rank .*int32"):
                comm.pool(x[0].astype(["float32", "int32"][comm.rank]), capacity=9)

        run_threads(2, body)


class Ranks(unittest.TestCase):
    def test_all_ranks_hear_of_a_bad_argument_on_one_rank(self):
        def body(comm):
            with self.assertRaisesRegex(gossamer.ArgumentError, "rank 0 cannot" if comm.rank else "capacity is -1"):
                comm.pool(numpy.zeros(2), capacity=comm.rank - 1)
            pool = comm.pool(numpy.zeros(2), capacity=5)
            state = pool.save()
            with self.assertRaisesRegex(gossamer.ArgumentError, "of type list" if comm.rank == 1 else "rank 1 cannot"):
                pool.load([state] if comm.rank == 1 else state)
            pool.load(state)

        run_threads(3, body, "timeout=60")

    def test_pools_of_single_ranks_keep_different_steps(self):
        program = """if True:
            import gossamer, numpy
            with gossamer.Comm("", (0, 1, lambda mine: [mine])) as alone:
                pool = alone.pool(0.0, capacity=5)
                pool.add(numpy.arange(1000.0))
                pool.deal()
                print(numpy.unique(pool.draw(200)))
        """
        self.assertEqual(len({each.stdout for each in run_processes(3, program)}), 3)

    def test_a_solver_gives_samples_and_gets_the_model(self):
        def body(comm):
            pool = comm.pool(torch.zeros(2), capacity=50 * comm.rank)
            if comm.rank == 0:
                pool.add(numpy.full((7, 2), 3, "float32"))
            request, told = pool.ideal(), []
            request.tell(lambda: told.append(True))
            request.wait()
            pool.load(pool.save())
            model = pool.draw(1)[0] if comm.rank else torch.zeros(2)
            comm.tensor("model", model).ibroadcast(model, root=1).wait()
            return len(pool), model.tolist(), told

        self.assertEqual(run_threads(2, body), [(0, [3, 3], [True]), (7, [3, 3], [True])])

    def test_a_solver_that_ends_first_delivers_its_rows_and_a_dead_rank_ends_the_deal(self):
        program = """if True:
            import os, sys, time, gossamer, numpy
            comm = gossamer.Comm("transport=tcp")
            pool = comm.pool(numpy.zeros(1000), capacity=5000 if comm.rank == 0 else 0)
            if comm.rank == 0:
                time.sleep(0.5)
            elif sys.argv[1] == "dies":
                os._exit(0)
            for deal in range(3):
                pool.add(numpy.ones((1000 * comm.rank, 1000)))
                pool.deal()
            print(len(pool))
        """
        self.assertEqual([each.stdout for each in run_processes(2, program, ["lives"])], ["3000\n", "0\n"])
        self.assertIn("PeerError", run_processes(2, program, ["dies"])[0].stderr)
