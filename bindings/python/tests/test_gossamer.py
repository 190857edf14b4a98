"""The module `gossamer`: results against NumPy, arrays of every kind, errors, requests, and state."""

from __future__ import annotations

import array
import asyncio
import ctypes
import gc
import json
import os
import pickle
import subprocess
import sys
import tempfile
import threading
import unittest
import weakref
from pathlib import Path
from typing import Any
from unittest import mock

import numpy
import torch

import gossamer
import gossamer.torch
from gossamer._checks.replicas import gather_json
from gossamer._core import library as _library
from gossamer._core.config import final_word, given, says
from tests.ranks import run_processes, run_threads


def values(rank: int, shape: tuple[int, ...], dtype: str = "float32") -> numpy.ndarray:
    """Small integers, whose sums are exact in every type."""
    count = int(numpy.prod(shape))
    return ((numpy.arange(count) * 7 + rank * 5) % 31).reshape(shape).astype(dtype)


def total(size: int, shape: tuple[int, ...], dtype: str = "float32") -> numpy.ndarray:
    return sum(values(rank, shape, "float64") for rank in range(size)).astype(dtype)


class OnlyDLPack:
    """An array of which nothing is known but its DLPack capsule."""

    def __init__(self, whole: object) -> None:
        self.whole = whole

    def __dlpack__(self) -> object:
        return self.whole.__dlpack__()


class Reports(unittest.TestCase):
    def test_are_dicts_that_print_as_text_and_name_a_large_rank_beside_a_counter(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            gradient, counter = comm.tensor("gradient", shape=64), comm.tensor("counter", shape=1)
            for _ in range(10):
                gradient.allreduce(numpy.full(64, 100 if comm.rank == 2 else 1, "float32"))
                counter.allreduce(numpy.ones(1, "float32"))
            report = comm.report()
            self.assertEqual((report["ranks"], report["steps"], report["largest_rank"]["rank"]), (3, 10, 2))
            self.assertIn(report["advice"][0], str(report))

        run_threads(3, body)


class Shards(unittest.TestCase):
    def test_both_halves_against_numpy(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            data = values(comm.rank, (7, 5))
            data.flags.writeable = False
            for rows, split in (None, [3, 5]), ([0, 6, 1][comm.rank], [0, 6]):
                with comm.sharded_tensor("t", data, rows=rows) as tensor:
                    shard = tensor.reduce_scatter(data, numpy.empty(tensor.shard_shape, "float32"))
                    numpy.testing.assert_array_equal(shard, numpy.split(total(3, (7, 5)), split)[comm.rank])
                    mean = tensor.ireduce_scatter(data, numpy.empty_like(shard), "mean").wait()
                    numpy.testing.assert_allclose(3 * mean, shard, rtol=1e-6)
                    whole = tensor.iallgather(shard, torch.empty(7, 5)).wait()
                    numpy.testing.assert_array_equal(whole, total(3, (7, 5)))
                    spaced = tensor.allgather(shard, numpy.zeros((3, 40), "float32"), stride=40)
                    numpy.testing.assert_array_equal(spaced[comm.rank, : shard.size], shard.ravel())

        run_threads(3, body)

    def test_arrays_that_are_too_small_are_refused(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensor = comm.sharded_tensor("t", shape=(4, 2))
            whole, shard = numpy.zeros((4, 2), "float32"), numpy.zeros((2, 2), "float32")
            with self.assertRaisesRegex(gossamer.ArgumentError, r"shard of 't' is \(2, 2\)"):
                tensor.reduce_scatter(whole, whole)
            with self.assertRaisesRegex(gossamer.ArgumentError, "needs 9 elements"):
                tensor.allgather(shard, whole, stride=5)
            with self.assertRaisesRegex(gossamer.ArgumentError, "has 4 x 2"):
                tensor.allgather(shard, shard)

        run_threads(2, body)


class Bytes(unittest.TestCase):
    def test_allgather_takes_buffers_of_any_size(self) -> None:
        given = [b"", numpy.arange(3, dtype="int16"), bytearray(b"x" * 100003)]
        wanted = [b"", b"\0\0\1\0\2\0", b"x" * 100003]
        self.assertEqual(run_threads(3, lambda comm: comm.allgather(given[comm.rank])), [wanted] * 3)
        self.assertEqual(run_threads(2, lambda comm: comm.allgather(b"")), [[b"", b""]] * 2)

    def test_allgather_returns_bytes_that_the_given_arrays_no_longer_change(self) -> None:
        values = numpy.arange(3 << 20, dtype="int32")
        given = [values.copy(), values.reshape(-1, 4).copy().T, values[:1].astype("uint8") + 7, values.tobytes()]
        wanted = [bytes(memoryview(each)) for each in given]
        gathered = run_threads(4, lambda comm: comm.allgather(given[comm.rank]))
        for each in given[:3]:
            each[...] = 1
        self.assertTrue(all(parts == wanted and set(map(type, parts)) == {bytes} for parts in gathered))

    def test_broadcast_takes_arrays_of_any_type(self) -> None:
        def body(comm: gossamer.Comm) -> object:
            with self.assertRaisesRegex(gossamer.ArgumentError, "Python objects"):
                comm.broadcast(numpy.array([comm]))
            with self.assertRaisesRegex(gossamer.Error, "4 bytes"):
                comm.broadcast(bytearray(4 + comm.rank))
            arrays = [numpy.array(comm.rank), torch.full((2,), comm.rank == 1), bytearray([comm.rank]), numpy.zeros(0)]
            return [numpy.asarray(comm.broadcast(each, 1)).tolist() for each in arrays]

        self.assertEqual(run_threads(2, body), [[1, [True, True], [1], []]] * 2)

    def test_a_read_only_residual_goes_into_the_next_sum(self) -> None:
        def body(comm: gossamer.Comm) -> object:
            tensor = comm.tensor("w", shape=[2, 3], codec="identity")
            tensor.set_residual(memoryview(values(comm.rank, (6,)).tobytes()).cast("f"))
            self.assertEqual(_library.library.goss_tensor_count(tensor.handle), 6)
            return tensor.allreduce(numpy.zeros((2, 3), "float32")).tolist()

        self.assertEqual(run_threads(2, body), [total(2, (2, 3)).tolist()] * 2)


class Configurations(unittest.TestCase):
    def test_name_the_keys_that_the_library_finds(self) -> None:
        """The library refuses a key that is given twice."""
        for config in (
            "every=5",
            '"every=5"',
            "log=error\t'every=5'",
            "every==5",
            "timeout=  7 every= 5",
            "job='a every=5'",
            '"job=a every=5"',
            'job="a\\" every=5"',
            "job=it's every=5 meet=it's",
            "every_from=5",
        ):
            try:
                run_threads(1, lambda comm: None, f"{config} every=1")
                is_named = False
            except gossamer.ArgumentError as error:
                is_named = "every twice" in str(error)
            self.assertEqual(says(config, "every"), is_named, config)

    def test_have_the_same_values_before_and_after_creation(self) -> None:
        for config, environment, key, expected in (
            ("every=5", {}, "every", "5"),
            ("every= 007", {}, "every", "7"),
            ("every=1", {}, "every", "1"),
            ("every=5", {"GOSSAMER_EVERY": "6"}, "every", "6"),
            ("every==5", {"GOSSAMER_EVERY": "6"}, "every", "5"),
            ("", {"GOSSAMER_JOB": ""}, "job", ""),
            ("job=", {}, "job", ""),
            ("job==", {"GOSSAMER_JOB": "other"}, "job", ""),
            ("job=007", {}, "job", "007"),
            ("job='a late=3'", {}, "job", "a late=3"),
            ("codec='topk:ratio=0.5'", {}, "codec", "topk:ratio=0.5"),
            ("codec=topk:ratio='0.5'", {}, "codec", "topk:ratio='0.5'"),
        ):
            with self.subTest(config), mock.patch.dict(os.environ, environment):
                self.assertEqual(given(config, key), expected)
                self.assertEqual(run_threads(1, lambda comm: comm.config_value(key), config), [expected])

    def test_a_key_that_nobody_names_has_its_default(self) -> None:
        config = "job='a late=3'"
        self.assertIsNone(given(config, "late"))
        self.assertEqual(run_threads(1, lambda comm: comm.config_value("late"), config), ["0"])
        with self.assertRaisesRegex(gossamer.ArgumentError, "no key 'lat'.* late "):
            run_threads(1, lambda comm: comm.config_value("lat"))

    def test_leave_mistakes_to_the_communicator(self) -> None:
        """A rank that raised earlier would let the other ranks wait."""
        self.assertEqual(given("nonsense every=x", "every"), "x")
        self.assertIsNone(given("nonsense every=x", "late"))
        self.assertTrue(says("job='open", "job"))

    def test_take_any_value_as_a_final_word(self) -> None:
        for value in "", "a b", "it's", '"', "'a'", "a\\", '\\" late=1', "=a", "caf\udce9":
            with self.subTest(ascii(value)), mock.patch.dict(os.environ, GOSSAMER_JOB="other"):
                self.assertEqual(given(final_word("job", value), "job"), value)

    def test_only_the_mean_of_all_ranks_gets_the_isotropic_outer_step(self) -> None:
        def outer_under(config):
            with gossamer.Comm(f"purpose=outer transport=inproc {config}", (0, 1, lambda mine: [mine])) as comm:
                return comm.config_value("outer")

        for config in "", "mixing=mean", '"mixing=mean"', "mixing='mean'", "mixing==mean", "job='a mixing=choco'":
            self.assertEqual(outer_under(config), "adaptive")
        for config in "mixing=average", '"mixing=average"', "mixing==average", "mixing='choco:gamma=0.5'":
            self.assertEqual(outer_under(config), "none")


class NumbersOfNumPy(unittest.TestCase):
    def test_serve_as_arguments(self) -> None:
        one, two = numpy.int64(1), numpy.int32(2)

        def body(comm: gossamer.Comm) -> None:
            tensor = comm.tensor("w", shape=two)
            tensor.set_priority(one)
            self.assertEqual(tensor.broadcast(numpy.full(2, comm.rank, "f4"), one).tolist(), [1, 1])
            self.assertEqual(comm.broadcast(bytearray([comm.rank]), one), b"\1")
            self.assertEqual(comm.average([tensor], [numpy.ones(2, "f4")], two), 4)
            sharded = comm.sharded_tensor("s", shape=two, rows=one)
            spaced = sharded.allgather(numpy.ones(1, "f4"), numpy.zeros(3, "f4"), stride=two)
            self.assertEqual(spaced[::2].tolist(), [1, 1])
            self.assertEqual(gather_json(comm, [one, numpy.array(2), numpy.True_]), [[1, 2, True]] * 2)

        run_threads(2, body)


class Declarations(unittest.TestCase):
    def test_are_those_of_the_header(self) -> None:
        header = Path(__file__).parents[3] / "include/gossamer/gossamer.h"
        text = "".join(part.rpartition("/*")[0] for part in (header.read_text() + "/*").split("*/"))
        declared = _library.functions("; ".join(text.split("GOSS_API")[2:]))
        self.assertEqual(declared, _library.functions(_library.DECLARATIONS))
        self.assertGreater(len(declared), 40)


class AllReduce(unittest.TestCase):
    def test_sums_and_means_of_all_types_and_sizes(self) -> None:
        for size in (1, 2, 3, 5):
            for shape in ((0,), (1,), (13, 7), (4099,)):
                for dtype in ("float32", "float64", "float16"):

                    def body(comm: gossamer.Comm) -> None:
                        tensor = comm.tensor("w", shape=shape, dtype=dtype)
                        data = values(comm.rank, shape, dtype)
                        self.assertIs(tensor.allreduce(data), data)
                        numpy.testing.assert_array_equal(data, total(size, shape, dtype))
                        mean = comm.allreduce(values(comm.rank, shape, dtype), "mean")
                        numpy.testing.assert_allclose(mean, total(size, shape) / size, rtol=2e-3)
                        out = numpy.empty(shape, dtype)
                        comm.allreduce(values(comm.rank, shape, dtype), out=out)
                        numpy.testing.assert_array_equal(out, data)

                    run_threads(size, body)

    def test_the_mean_of_equal_values_is_that_value(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            for dtype in "float32", "float64":
                for count in 100, 100_000:
                    equal = numpy.arange(count, dtype=dtype)
                    numpy.testing.assert_array_equal(comm.allreduce(equal.copy(), "mean"), equal)
                    whole = numpy.tile(equal, comm.size)
                    with comm.sharded_tensor("equal", whole) as tensor:
                        numpy.testing.assert_array_equal(tensor.reduce_scatter(whole, equal * 0, "mean"), equal)

        for size, config in (3, "node=off"), (3, "node=on caches=off"), (7, "node=on caches=off"):
            with self.subTest(size=size, config=config):
                run_threads(size, body, config)

    def test_sums_in_shared_memory(self) -> None:
        left = []

        def body(comm: gossamer.Comm) -> None:
            data = comm.zeros((40, 100))
            numpy.testing.assert_array_equal(data, numpy.zeros((40, 100), "float32"))
            row = data[comm.rank]
            del data  # the row keeps the memory
            gc.collect()
            row += comm.rank + 1
            comm.allreduce(row)
            numpy.testing.assert_array_equal(row, numpy.full(100, 6))
            self.assertEqual(comm.zeros((0, 3), "float64").shape, (0, 3))
            left.append(row)

        run_threads(3, body)
        for row in left:  # after their communicators
            numpy.testing.assert_array_equal(row, numpy.full(100, 6))

    def test_takes_arrays_of_every_kind_where_they_are(self) -> None:
        kinds = {
            "numpy": lambda data: data,
            "array": lambda data: array.array("f", data.tolist()),
            "memoryview": lambda data: memoryview(bytearray(data.tobytes())).cast("f"),
            "ctypes": lambda data: (ctypes.c_float * 100)(*data),
            "dlpack": OnlyDLPack,
        }
        kinds["torch"] = torch.from_numpy
        kinds["torch bfloat16"] = lambda data: torch.from_numpy(data).bfloat16()

        def body(comm: gossamer.Comm) -> None:
            for name, kind in kinds.items():
                data = kind(values(comm.rank, (100,)))
                tensor = comm.tensor(name, like=data)
                tensor.allreduce(data)
                result = data.whole if isinstance(data, OnlyDLPack) else data
                if hasattr(result, "float"):
                    result = result.float()
                numpy.testing.assert_array_equal(numpy.asarray(result), total(3, (100,)), name)

        run_threads(3, body)

    def test_codecs_are_chosen_by_text(self) -> None:
        def body(comm: gossamer.Comm) -> bytes:
            data = numpy.random.default_rng(comm.rank).standard_normal((64, 64), "float32")
            tensor = comm.tensor("w", like=data, codec="powersgd:rank=4")
            tensor.set_priority(1)
            tensor.allreduce(data, "mean")
            self.assertLess(tensor.stats().bytes_sent, data.nbytes / 2)
            self.assertGreater(numpy.linalg.norm(tensor.residual(numpy.empty_like(data))), 0)
            self.assertIn("powersgd", comm.describe())
            return data.tobytes()

        results = run_threads(4, body)
        self.assertEqual(len(set(results)), 1)


class ExactAllReduce(unittest.TestCase):
    def test_integers_minima_and_maxima_are_those_of_numpy_under_any_codec(self) -> None:
        def drawn(rank: int, dtype: str) -> numpy.ndarray:
            random = numpy.random.default_rng(rank)
            if dtype.startswith("int"):  # Their sums wrap around.
                return random.integers(numpy.iinfo(dtype).min, numpy.iinfo(dtype).max, 5000, dtype)
            return numpy.append(random.standard_normal(5000), [[0, numpy.nan, 1][rank], -numpy.inf]).astype(dtype)

        def body(comm: gossamer.Comm) -> None:
            for dtype in "int32", "int64", "float16", "float32", "float64":
                for op, oracle in {"min": numpy.minimum, "max": numpy.maximum, "sum": numpy.add}.items():
                    if op == "sum" and dtype.startswith("float"):
                        continue
                    wanted = oracle.reduce([drawn(rank, dtype) for rank in range(3)], dtype=dtype)
                    for kind in numpy.asarray, torch.from_numpy, memoryview, OnlyDLPack:
                        if kind is not memoryview or dtype != "float16":
                            data = drawn(comm.rank, dtype)
                            comm.allreduce(kind(data), op)
                            numpy.testing.assert_array_equal(data, wanted, f"{op} of {dtype} in {kind}")
                    request = comm.iallreduce(drawn(comm.rank, dtype), op, out=numpy.empty_like(wanted))
                    numpy.testing.assert_array_equal(request.wait(), wanted)

        run_threads(3, body, "codec=int8")

    def test_what_has_no_exact_result_is_refused(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            counts = numpy.ones(3, "int64")
            for words, call in {
                "mean|MEAN": lambda: comm.allreduce(counts, "mean"),
                "int8": lambda: comm.allreduce(counts, codec="int8"),
                "'product'.*'min' and 'max'": lambda: comm.allreduce(counts, "product"),
                "uint64 cannot be reduced": lambda: comm.allreduce(counts.astype("uint64")),
                "'int64'.*comm.allreduce": lambda: comm.tensor("counts", like=counts),
            }.items():
                with self.assertRaisesRegex(gossamer.ArgumentError, words):
                    call()
            self.assertEqual(comm.allreduce(counts).tolist(), [2, 2, 2])

        run_threads(2, body)


class Average(unittest.TestCase):
    def test_is_the_weighted_mean_of_numpy(self) -> None:
        forms = [((3, 5), "float64"), ((), "float32"), ((0,), "float32"), ((70000,), "float32"), ((9,), "float16")]

        def body(comm: gossamer.Comm) -> None:
            tensors = comm.tensors({str(form): values(0, *form) for form in forms}).values()
            for weights in [1, 1, 1], [3, 0.5, 40], [0, 2, 5], [0, 0, 0]:
                for kind, call in (numpy.asarray, comm.average), (torch.from_numpy, comm.iaverage):
                    arrays = [values(comm.rank, *form) for form in forms]
                    for each in arrays if weights[comm.rank] == 0 else ():
                        each.fill(numpy.nan)
                    given = [] if weights == [1, 1, 1] else [kind(numpy.array(weights[comm.rank]))]
                    result = call(tensors, map(kind, arrays), *given)
                    self.assertEqual(result.wait() if call == comm.iaverage else result, sum(weights))
                    for got, (shape, dtype) in zip(arrays, forms):
                        wanted = sum(weights[rank] * values(rank, shape, "float64") for rank in range(3))
                        numpy.testing.assert_allclose(got, wanted / (sum(weights) or 1), 4 * numpy.finfo(dtype).eps)

        run_threads(3, body)

    def test_a_request_keeps_its_arrays_and_ends_before_any_of_its_tensors(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensors = [comm.tensor(name, shape=300000) for name in "ab"]
            arrays = [numpy.full(300000, 4 * comm.rank, "float32") for _ in tensors]
            dropped = weakref.ref(arrays[0])
            request = comm.iaverage(tensors, arrays, 1 + 2 * comm.rank)
            arrays.clear()
            tensors[1].close()
            self.assertTrue(request.done())
            self.assertEqual((request.wait(), set(dropped())), (4, {3}))

        run_threads(2, body)

    def test_mistakes_are_named_and_change_nothing(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            x, y = numpy.full(3, 2.0 * comm.rank), numpy.ones(3)
            tensors = comm.tensors({"a": x, "b": y})
            a, b = tensors.values()
            with gossamer.Comm("transport=inproc", (0, 1, lambda mine: [mine])) as other:
                for words, arguments in {
                    "2 tensors and 1 arrays": ([a, b], [x]),
                    r"has a str.*values\(\)": (tensors, [x, y]),
                    r"\[tensor\], \[array\]": (a, x),
                    "'c' belongs to another": ([other.tensor("c", like=x)], [x]),
                    "'b' has 3 float64, the array 2": ([a, b], [x, y[:2]]),
                    "weight is 'many'": ([a], [x], "many"),
                    "weight is tensor": ([a], [x], torch.ones(2)),
                    "rank 1.*-1|-1.*rank 1": ([a], [x], 1 - 2 * comm.rank),
                    "'a'.*twice": ([a, a], [x, y]),
                    "'a'.*'b'|'b'.*'a'": ([[a, b][comm.rank]], [x]),
                }.items():
                    for call in comm.average, lambda *given: comm.iaverage(*given).wait():
                        with self.assertRaisesRegex(gossamer.Error, words):
                            call(*arguments)
            self.assertEqual((comm.average([a], [x]), x.tolist()), (2, [1, 1, 1]))

        run_threads(2, body)


class Refusals(unittest.TestCase):
    def test_name_the_wrong_argument(self) -> None:
        alone, x = (0, 1, lambda blob: [blob]), numpy.ones(4, "float32")
        model = torch.nn.Linear(2, 2)
        optimizer = torch.optim.SGD(model.parameters(), lr=1)
        with gossamer.Comm("", alone) as closed:
            orphan = closed.tensor("orphan", x)
        with gossamer.Comm("", alone) as comm:
            tensor, ended = comm.tensor("w", x), comm.tensor("ended", x)
            ended.close()
            calls: list[tuple[Any, ...]] = [
                ("config is of type dict", gossamer.Comm, {"codec": "int8"}, alone),
                ("config is None", gossamer.Comm, None),
                ("config .* NUL", gossamer.Comm, "seed=1\0 codec=int8", alone),
                ("config is an optimiser", gossamer.torch.Outer, model, optimizer),
                ("optimizer is the text", gossamer.torch.Group, model, "codec=int8", optimizer),
                ("name is of type ndarray", comm.tensor, x, "v"),
                ("name .* NUL", comm.tensor, "a\0b", x),
                ("likes is of type list", comm.tensors, [x]),
                ("codec is of type dict", lambda: comm.tensor("v", x, codec={})),
                ("op is of type ndarray", comm.allreduce, x, x),
                ("op is of type ndarray", tensor.allreduce, x, x),
                ("state is of type dict", tensor.load, {}),
                ("tensor is closed", ended.allreduce, x),
                ("communicator is closed", orphan.allreduce, x),
                ("communicator is closed", closed.barrier),
                ("communicator is closed", closed.stats),
            ]
            for words, call, *arguments in calls:
                with self.subTest(words), self.assertRaisesRegex(gossamer.ArgumentError, words):
                    call(*arguments)

    def test_of_a_state_blame_no_other_rank(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            with comm.tensor("w", shape=2000, codec="int4") as old:
                state = old.save()
            with self.assertRaisesRegex(gossamer.Error, "^the state .*'w'"):
                comm.tensor("w", shape=1000, codec="int4").load(state)

        run_threads(1, body)

    def test_a_trace_takes_names_that_are_not_utf8(self) -> None:
        names = [b"Gr\xf6\xdfe", b"\xc0\x80", b"\xed\xa0\x80", b"\xf4\x90\x80\x80", b"cut\xe2\x82"]
        expected = {name.decode(errors="surrogateescape"): name.decode(errors="replace") for name in names}
        expected["Größe € 😀"] = "Größe € 😀"
        with tempfile.TemporaryDirectory() as folder:
            with gossamer.Comm(f"trace={folder}/run", (0, 1, lambda blob: [blob])) as comm:
                for name in expected:
                    comm.tensor(name, shape=1).allreduce(numpy.ones(1, "float32"))
            events = json.loads(Path(folder, "run.0.json").read_text(encoding="utf-8"))
        self.assertEqual([each["name"] for each in events], [f"all-reduce {name}" for name in expected.values()])

    def test_say_what_is_wrong_with_an_array(self) -> None:
        frozen = numpy.ones(4, "float32")
        frozen.flags.writeable = False
        cases = {
            "int64": numpy.ones(4, int),
            "not contiguous": numpy.ones((4, 4), "float32")[:, ::2],
            "read-only": frozen,
            "no array": "text",
            "whose values can be changed": numpy.ones(3, "float32").mean(),
            "read-only, and": memoryview(numpy.ones(4, "float32").tobytes()).cast("f"),
            "'w' has 2 x 2 float32, the array 5 float32": numpy.ones(5, "float32"),
            "the array 2 x 2 float64": numpy.ones((2, 2)),
        }
        cases["torch.sparse_coo"] = torch.ones(2, 2).to_sparse()
        cases["cannot be reduced"] = torch.ones(2, 2, dtype=torch.int16)

        def body(comm: gossamer.Comm) -> None:
            tensor = comm.tensor("w", shape=(2, 2))
            for words, wrong in cases.items():
                with self.assertRaises(gossamer.ArgumentError) as caught:
                    tensor.allreduce(wrong)
                self.assertIn(words, str(caught.exception))
            with self.assertRaisesRegex(ValueError, "'max'.*'sum' and 'mean'"):
                tensor.allreduce(numpy.ones((2, 2), "float32"), "max")
            with self.assertRaisesRegex(gossamer.Error, "int9.*int8"):
                comm.tensor("v", shape=(2, 2), codec="int9")
            self.assertEqual(tensor.allreduce(numpy.ones((2, 2), "float32"))[0, 0], 2)

        run_threads(2, body)

    def test_of_data_come_on_all_ranks(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensor = comm.tensor("w", shape=(100,), codec="int8")
            data = values(comm.rank, (100,))
            data[3] = numpy.nan if comm.rank == 1 else 0
            with self.assertRaisesRegex(gossamer.Error, "rank 1") as caught:
                tensor.allreduce(data)
            self.assertIs(caught.exception.status, gossamer.Status.NUMERIC)

        run_threads(3, body)

    def test_of_groups(self) -> None:
        with self.assertRaisesRegex(gossamer.ArgumentError, "mpi4py"):
            gossamer.Comm(group=3)

        def broken(_mine: bytes) -> list[bytes]:
            raise KeyError("nobody is there")

        with self.assertRaisesRegex(KeyError, "nobody is there"):
            gossamer.Comm(group=(0, 2, broken))
        with self.assertRaisesRegex(gossamer.ArgumentError, "must return 2 blobs"):
            gossamer.Comm(group=(0, 2, lambda mine: [mine]))

    def test_can_be_pickled(self) -> None:
        error = pickle.loads(pickle.dumps(gossamer.PeerError(gossamer.Status.PEER, "rank 3 died", [3])))
        self.assertEqual((str(error), error.status, error.ranks), ("rank 3 died", gossamer.Status.PEER, (3,)))


class Pickles(unittest.TestCase):
    def test_of_a_released_version_load(self) -> None:
        written = (Path(__file__).parent / "2b26062.pickle").read_bytes()
        step, stats, *errors = pickle.loads(written)
        self.assertEqual((type(step), step), (gossamer.Step, (1, 2, 3, 4)))
        self.assertEqual((type(stats), stats), (gossamer.Stats, tuple(range(len(stats)))))
        kinds = [gossamer.PeerError, gossamer.Error, gossamer.ArgumentError, gossamer.TimeoutError]
        self.assertEqual(list(map(type, errors)), kinds)
        self.assertIs(errors[0].status, gossamer.Status.PEER)
        for kind in gossamer.Step, gossamer.Stats, gossamer.Status, *kinds:  # as torch.load looks for allowed classes
            self.assertIn(f"{kind.__module__}\n{kind.__name__}\n".encode(), written)


class TensorsTogether(unittest.TestCase):
    def test_are_those_of_their_arrays(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            arrays = {"w": values(comm.rank, (30, 40)), "b": numpy.ones(5, "float64"), "none": values(0, (0,))}
            tensors = comm.tensors(arrays)
            self.assertEqual(
                [(name, each.name, each.shape) for name, each in tensors.items()],
                [("w", "w", (30, 40)), ("b", "b", (5,)), ("none", "none", (0,))],
            )
            numpy.testing.assert_array_equal(tensors["w"].allreduce(arrays["w"]), total(3, (30, 40)))
            numpy.testing.assert_array_equal(tensors["b"].allreduce(arrays["b"]), numpy.full(5, 3.0))
            tensors["w"].close()
            alone = comm.tensor("w", like=arrays["w"], codec="int8")
            alone.allreduce(arrays["w"])
            alone_state = alone.save()
            alone.close()
            comm.tensors({"w": arrays["w"]}, codec="int8")["w"].load(alone_state)
            self.assertEqual(comm.tensors({}), {})

        run_threads(3, body)

    def test_are_all_refused_for_one(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            odd = comm.rank == 1
            arrays = {"w": numpy.ones(3, "float32"), "b": numpy.ones(5 + odd, "float32")}
            with self.assertRaisesRegex(gossamer.Error, "rank 1.*'b'|'b'.*rank 1") as caught:
                comm.tensors(arrays)
            self.assertIs(caught.exception.status, gossamer.Status.MISMATCH)
            with self.assertRaisesRegex(gossamer.ArgumentError, "'w'.*int9"):
                comm.tensors(arrays, codec="int9")
            self.assertEqual(comm.tensors({"w": arrays["w"]})["w"].allreduce(arrays["w"])[0], 3)

        run_threads(3, body)


class Requests(unittest.TestCase):
    def test_end_by_wait_and_by_done(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensors = [comm.tensor(f"layer{i}", shape=(1000 + i,)) for i in range(20)]
            requests = [tensor.iallreduce(values(comm.rank, tensor.shape)) for tensor in tensors]
            requests += [comm.iallreduce(values(comm.rank, (1000 + i,))) for i in range(20)]
            while not requests[7].done():
                pass
            for i, request in enumerate(requests):
                numpy.testing.assert_array_equal(request.wait(), total(3, (1000 + i % 20,)))
                self.assertIs(request.wait(), request.wait())

        run_threads(3, body)

    def test_keep_arrays_that_nobody_else_has(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            for _ in range(50):
                comm.iallreduce(values(comm.rank, (50000,)))
            gc.collect()
            numpy.testing.assert_array_equal(comm.allreduce(values(comm.rank, (9,))), total(2, (9,)))

        run_threads(2, body)

    def test_can_be_awaited(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            async def train() -> None:
                results = await asyncio.gather(*(reduce(i) for i in range(10)))
                for i, result in enumerate(results):
                    numpy.testing.assert_array_equal(result, total(2, (100 + i,)))

            async def reduce(i: int) -> numpy.ndarray:
                return await comm.iallreduce(values(comm.rank, (100 + i,)))

            asyncio.run(train())

        run_threads(2, body)

    def test_can_be_waited_for_by_several_threads_and_after_they_have_ended(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            for _ in range(30):
                request = comm.iallreduce(values(comm.rank, (3000,)))
                results: list[numpy.ndarray] = []
                threads = [threading.Thread(target=lambda: results.append(request.wait().copy())) for _ in range(3)]
                for thread in threads:
                    thread.start()
                for thread in threads:
                    thread.join()
                for result in results:
                    numpy.testing.assert_array_equal(result, total(2, (3000,)))

            async def late() -> None:
                self.assertIs(await request, request.wait())
                self.assertIs(await request, request.wait())

            asyncio.run(late())

        run_threads(2, body)

    def test_outlive_their_tensor_and_the_name_of_their_communicator(self) -> None:
        program = """
import array, gc, gossamer, numpy
def train():
    comm = gossamer.Comm("timeout=20")
    with comm.tensor("w", shape=(300000,)) as tensor:
        request = tensor.iallreduce(numpy.ones(300000, "float32"))
    assert request.wait()[0] == 2
    comm.iallreduce(numpy.ones(1000000))
    numbers = array.array("d", [1.0]) * 1000000
    request = comm.iallreduce(numbers)
    try:
        numbers.extend([1.0] * 1000000)
    except BufferError:
        print("kept")
train()
gc.collect()
"""
        for ended in run_processes(2, program):
            self.assertEqual((ended.returncode, ended.stdout), (0, "kept\n"), ended.stderr)

    def test_raise_their_error_at_every_wait(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            request = comm.iallreduce(numpy.full(10, numpy.nan, "float32"), codec="int8")
            for _ in range(2):
                with self.assertRaisesRegex(gossamer.Error, "NaN"):
                    request.wait()

        run_threads(2, body)


class State(unittest.TestCase):
    def test_a_loaded_tensor_goes_on_as_the_saved_one(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            first = comm.tensor("w", shape=(1000,), codec="topk:ratio=0.01")
            noise = numpy.random.default_rng(comm.rank).standard_normal((3, 1000), "float32")
            first.allreduce(noise[0].copy())
            state = first.save()
            expected = first.allreduce(noise[1].copy())
            first.load(state)
            numpy.testing.assert_array_equal(first.allreduce(noise[1].copy()), expected)
            with self.assertRaisesRegex(gossamer.Error, "not whole|not the saved state"):
                first.load(state[:-1])

        run_threads(2, body)


class Processes(unittest.TestCase):
    def test_hear_at_once_of_a_rank_that_ends_by_an_exception(self) -> None:
        program = """
import gossamer, numpy
comm = gossamer.Comm("timeout=50")
comm.allreduce(numpy.ones(10))
if comm.rank == 1:
    raise KeyError("a mistake of the program's")
try:
    comm.allreduce(numpy.ones(10))
except gossamer.PeerError as error:
    print(error.ranks, error.status.name)
"""
        ended = run_processes(3, program)
        for rank in (0, 2):
            self.assertEqual(ended[rank].stdout.strip(), "(1,) PEER", ended[rank].stderr)
        self.assertIn("a mistake of the program's", ended[1].stderr)

    def test_may_lose_arrays_to_an_exception_before_they_close(self) -> None:
        program = """
import gossamer, numpy, os, signal
comm = gossamer.Comm("timeout=50 node=off")

def step():
    arrays = [numpy.ones(1_000_000, "float32") for _ in range(8)]
    requests = [comm.iallreduce(array) for array in arrays]
    if comm.rank == 1:
        requests[0].wait()
        os.kill(os.getpid(), signal.SIGKILL)
    for request in requests:
        request.wait()

try:
    while True:
        step()
except gossamer.PeerError as error:
    print(error.ranks)
comm.close()
print("closed")
"""
        ended = run_processes(4, program)
        for rank in (0, 2, 3):
            self.assertEqual(ended[rank].stdout, "(1,)\nclosed\n", ended[rank].stderr)

    def test_end_in_order_without_close(self) -> None:
        program = "import gossamer; comm = gossamer.Comm(); comm.barrier(); print(comm.rank, comm.size)"
        for rank, ended in enumerate(run_processes(3, program)):
            self.assertEqual((ended.stdout, ended.stderr), (f"{rank} 3\n", ""))

    def test_keep_shared_arrays_until_the_process_ends(self) -> None:
        program = """
import atexit, gossamer
array = gossamer.Comm().zeros(5)
atexit.register(lambda: print(array.sum()))
"""
        for ended in run_processes(2, program):
            self.assertEqual((ended.stdout, ended.stderr), ("0.0\n", ""))

    def test_meet_by_mpi4py(self) -> None:
        program = """
from mpi4py import MPI
import gossamer, numpy
with gossamer.Comm("timeout=20", MPI.COMM_WORLD) as comm:
    assert comm.rank == MPI.COMM_WORLD.rank
    print(comm.allreduce(numpy.full(3, comm.rank + 1.0))[0])
"""
        launcher = ["mpirun.openmpi", "--oversubscribe", "--allow-run-as-root", "-n", "3"]
        environment = dict(os.environ, PYTHONPATH=os.pathsep.join(sys.path))
        ended = subprocess.run(
            [*launcher, sys.executable, "-c", program], env=environment, capture_output=True, text=True, timeout=60
        )
        self.assertEqual(ended.stdout.count("6.0"), 3, ended.stderr)

    def test_send_by_mpi4py_and_end_in_any_way(self) -> None:
        launcher = ["mpirun.openmpi", "--oversubscribe", "--allow-run-as-root", "-n", "3", sys.executable]
        program = Path(__file__).parents[3] / "tests/bindings/over_mpi4py.py"
        environment = dict(os.environ, PYTHONPATH=os.pathsep.join(sys.path))
        for case in ("multiple close", "single forget", "serialized finalize", "multiple raise"):
            with self.subTest(case):
                command = [*launcher, str(program), *case.split()]
                ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
                self.assertEqual(ended.stdout.count("ok"), 3, ended.stderr)
                self.assertEqual(ended.returncode != 0, "raise" in case, ended.stderr)
                self.assertNotIn("Traceback", ended.stderr)

    def test_that_are_forked_are_refused_in_words(self) -> None:
        program = """
import gossamer, numpy, os
comm = gossamer.Comm()
child = os.fork()
if child == 0:
    try:
        comm.barrier()
    except gossamer.ArgumentError as error:
        os._exit(7 if "forked" in str(error) else 1)
print(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), comm.allreduce(numpy.ones(1))[0])
"""
        for ended in run_processes(2, program):
            self.assertEqual(ended.stdout, "7 2.0\n", ended.stderr)


if __name__ == "__main__":
    os.environ.pop("GOSSAMER_CODEC", None)
    unittest.main()
