"""Codecs that a program registers: the two examples, and codecs that misbehave."""

import contextlib
import ctypes
import os
import pathlib
import runpy
import tempfile
import threading
import time
import traceback
import unittest

import numpy
import torch

import gossamer
from gossamer import Status
from tests.ranks import run_processes, run_threads

EXAMPLES = pathlib.Path(__file__).resolve().parents[3] / "examples/own_codec"
BUILD = pathlib.Path(os.environ["GOSSAMER_LIBRARY"]).parent


def setUpModule():
    assert ctypes.CDLL(str(BUILD / "tests/libmy_bf16.so")).register_my_bf16() == 0
    runpy.run_path(str(EXAMPLES / "ternary.py"))


def normal(seed, count, dtype="float32"):
    return numpy.random.default_rng(seed).standard_normal(count).astype(dtype)


def distance(values, exact):
    return numpy.linalg.norm(values - exact) / numpy.linalg.norm(exact)


def as_halves(values, _chunk):
    return values.astype("float16")


def from_halves(payload, _chunk):
    return numpy.frombuffer(payload, "float16")


def sums(ranks, codec, count, calls=1, dtype="float32", config="", transport="inproc"):
    """Returns the bytes of each rank's results. Each rank has the same values in all calls."""

    def body(comm):
        tensor = comm.tensor("t", normal(0, count, dtype), codec=codec)
        return b"".join(tensor.allreduce(normal(comm.rank, count, dtype)).tobytes() for _ in range(calls))

    return run_threads(ranks, body, f"node=off log=error {config}", transport)


def log_of(ranks, body, config):
    with tempfile.TemporaryFile() as log:
        stderr = os.dup(2)
        os.dup2(log.fileno(), 2)
        try:
            run_threads(ranks, body, f"node=off {config}")
        finally:
            os.dup2(stderr, 2)
            os.close(stderr)
        log.seek(0)
        return log.read().decode()


def errors_of(ranks, codec, calls=1, transport="tcp"):
    """No rank closes its communicator before all ranks have returned from their calls."""
    all_are_back = threading.Barrier(ranks, timeout=60)

    def body(comm):
        tensor = comm.tensor("t", normal(0, 5000), codec=codec)
        try:
            for _ in range(calls):
                tensor.allreduce(normal(comm.rank, 5000))
        except gossamer.Error as error:
            return error
        finally:
            all_are_back.wait()
        return None

    return run_threads(ranks, body, "node=off log=error timeout=170", transport)


class TheExampleInC(unittest.TestCase):
    def test_gives_the_bits_of_the_built_in_codec(self):
        for ranks in range(1, 9):
            for count in 0, 1, 7, 1009, 20011:
                with self.subTest(ranks=ranks, count=count):
                    how = count, 1, "float32", "message_kib=4"  # Both codecs cut such short chunks alike.
                    self.assertTrue(sums(ranks, "my_bf16:ef=off", *how) == sums(ranks, "bf16", *how))

    def test_gives_these_bits_with_error_feedback_in_all_types_and_by_tcp(self):
        for dtype in "float16", "float32", "float64":
            for config, transport in ("", "inproc"), ("topology=torus:2x2", "inproc"), ("", "tcp"):
                with self.subTest(dtype=dtype, config=config, transport=transport):
                    how = 3001, 3, dtype, config, transport
                    self.assertEqual(sums(4, "my_bf16", *how), sums(4, "bf16:ef=on", *how))

    def test_gives_these_bits_for_a_tensor_of_many_chunks(self):
        """The order of the additions depends on the chunks, which both codecs cut alike only for short messages."""
        own, built_in = (sums(3, codec, 3_000_017, config="message_kib=4") for codec in ("my_bf16:ef=off", "bf16"))
        self.assertTrue(own == built_in)  # assertEqual would search for minutes for the difference.

    def test_gives_these_bits_under_choco_and_in_outer_steps(self):
        def body(comm):
            model = normal(0, 3001)
            tensor = comm.tensor("t", model)
            for step in range(6):
                model += normal(10 * step + comm.rank, model.size)
                tensor.mix(model)
            return model.tobytes()

        for config in "mixing=choco:gamma=0.5 topology=ring", "mixing=mean outer=nesterov every=2":
            with self.subTest(config):
                start = f"node=off log=error {config} codec="
                self.assertEqual(run_threads(5, body, start + "my_bf16"), run_threads(5, body, start + "bf16:ef=on"))


class TheExampleInPython(unittest.TestCase):
    def test_agrees_on_all_ranks_and_error_feedback_delivers_the_sum(self):
        for ranks in 2, 3, 8:
            results = sums(ranks, "ternary", 2003, calls=60)
            self.assertEqual(len(set(results)), 1)
            calls = numpy.frombuffer(results[0], "float32").reshape(60, -1)
            exact = sum(normal(rank, 2003) for rank in range(ranks))
            self.assertGreater(distance(calls[0], exact), 0.3)
            self.assertLess(distance(calls.mean(axis=0), exact), 0.1)

    def test_resumes_from_a_saved_state(self):
        def body(comm):
            tensor = comm.tensor("t", normal(0, 2003))
            tensor.allreduce(normal(comm.rank, 2003))
            state = tensor.save()
            unbroken = tensor.allreduce(normal(comm.rank, 2003))
            tensor.close()
            tensor = comm.tensor("t", normal(0, 2003))
            tensor.load(state)
            self.assertEqual(tensor.allreduce(normal(comm.rank, 2003)).tobytes(), unbroken.tobytes())

        run_threads(3, body, "node=off codec=ternary")

    def test_trains_under_ddp(self):
        program = f"import sys, runpy; sys.path.append({str(EXAMPLES)!r}); runpy.run_module('train')"
        first, second = run_processes(2, program)
        self.assertEqual((first.returncode, second.returncode), (0, 0), first.stderr + second.stderr)
        self.assertRegex(first.stdout, r"learnt, with \d\d? times fewer bytes")


class Registration(unittest.TestCase):
    def test_takes_the_place_of_no_built_in_codec(self):
        for name in "bf16", "auto":
            with self.assertRaisesRegex(gossamer.ArgumentError, f"take another name, such as my_{name}"):
                gossamer.register_codec(name, as_halves, from_halves)

    def test_refuses_what_no_spec_can_name(self):
        for name in "", "a b", "a:b", "8bit", "é", "a" * 65:
            with self.assertRaisesRegex(gossamer.ArgumentError, "is no name for a codec"):
                gossamer.register_codec(name, as_halves, from_halves)

    def test_serves_later_calls_without_a_tensor_and_earlier_tensors_warn(self):
        def register(kind):
            gossamer.register_codec("again", lambda x, _: x.astype(kind), lambda x, _: numpy.frombuffer(x, kind))

        def body(comm):
            quarters = numpy.full(4096, 0.25, "float32")
            tensor = comm.tensor("t", quarters, codec="again:ef=off")
            self.assertEqual(comm.allreduce(quarters.copy(), codec="again")[0], 0)
            if comm.rank == 0:
                register("float16")
            comm.barrier()
            self.assertEqual(comm.allreduce(quarters.copy(), codec="again")[0], 0.5)
            self.assertEqual(tensor.allreduce(quarters)[0], 0)

        register("int8")
        self.assertEqual(log_of(2, body, "").count("codec again has been registered again"), 1)

    def test_runs_one_function_at_a_time_unless_more_are_allowed(self):
        inside, counts, both = [], set(), threading.Barrier(2, timeout=60)

        def counting(values, chunk):
            inside.append(None)
            time.sleep(0.01)
            counts.add(len(inside))
            inside.pop()
            return as_halves(values, chunk)

        def meeting(values, chunk):
            both.wait()
            return as_halves(values, chunk)

        gossamer.register_codec("counting", counting, from_halves)
        sums(4, "counting", 5000)
        self.assertEqual(counts, {1})
        gossamer.register_codec("meeting", meeting, from_halves, thread_safe=True)
        sums(2, "meeting", 5000)

    def test_takes_functions_that_return_bfloat16(self):
        gossamer.register_codec(
            "of_torch",
            lambda values, _: torch.from_numpy(values).bfloat16(),
            lambda payload, _: torch.frombuffer(bytearray(payload), dtype=torch.bfloat16),
        )
        how = 1009, 1, "float32", "message_kib=4"
        self.assertTrue(sums(3, "of_torch:ef=off", *how) == sums(3, "bf16", *how))

    def test_tells_the_functions_of_their_chunk(self):
        chunks = []
        gossamer.register_codec("seeing", lambda x, chunk: chunks.append(chunk) or as_halves(x, chunk), from_halves)
        matrix = numpy.ones((30, 41), "float32")
        run_threads(3, lambda comm: comm.tensor("t", matrix).allreduce(matrix.copy()), "node=off codec=seeing")
        self.assertEqual({each.shape for each in chunks}, {(30, 41)})
        self.assertEqual({at for each in chunks for at in range(each.offset, each.offset + each.count)}, {*range(1230)})
        self.assertEqual(len({each.seed for each in chunks}), len(chunks))


class AStrangersCodec(unittest.TestCase):
    def test_fails_on_all_ranks_with_the_text_of_an_exception_on_one_rank(self):
        for role, function in ("encode", as_halves), ("decode", from_halves):
            causes = [KeyError("no table for this shape")]

            def failing(*arguments, function=function, causes=causes):
                with contextlib.suppress(IndexError):
                    raise causes.pop()
                return function(*arguments)

            gossamer.register_codec("failing", **{"encode": as_halves, "decode": from_halves, role: failing})
            for error in errors_of(4, "failing"):
                self.assertIn(f"codec failing has failed in {role}: KeyError: 'no table for this shape'", str(error))

    def test_keeps_its_traceback_and_ends_the_calls_of_other_threads_at_once(self):
        causes = [KeyError("one rank's")]

        def failing(*arguments):
            if causes:
                raise causes.pop()
            return as_halves(*arguments)

        gossamer.register_codec("failing", failing, from_halves)
        errors = errors_of(4, "failing", transport="inproc")
        self.assertEqual(sorted(each.status for each in errors), 4 * [Status.ARGUMENT])
        (cause,) = {each.__cause__ for each in errors} - {None}
        self.assertIn("failing", [each.name for each in traceback.extract_tb(cause.__traceback__)])

    def test_is_named_once_if_its_payloads_travel_raw(self):
        def body(comm):
            tensor = comm.tensor("t", normal(0, 5000))
            for _ in range(20):
                tensor.allreduce(normal(comm.rank, 5000))

        gossamer.register_codec("wide", lambda values, _: values.astype("float64"), lambda *_: 1 / 0)
        self.assertEqual(log_of(2, body, "codec=wide").count("most payloads of codec wide are longer"), 1)
        self.assertNotIn("ternary", log_of(2, body, "codec=ternary"))

    def test_is_named_early_wherever_its_residual_grows(self):
        def sum_up(comm):
            tensor = comm.tensor("t", shape=(64, 64))
            return lambda values: tensor.allreduce(values)

        def take_outer_steps(comm):
            model = normal(0, (64, 64))
            tensor = comm.tensor("t", model)
            tensor.mix(model)
            return lambda values: tensor.mix(numpy.add(model, values, out=model))

        def reduce_shards(comm):
            tensor = comm.sharded_tensor("t", normal(0, (64, 64)), rows=32)
            return lambda values: tensor.reduce_scatter(values, values[:32].copy(), "mean")

        for make, config in (sum_up, ""), (take_outer_steps, "mixing=mean outer=adaptive"), (reduce_shards, ""):

            def body(comm, make=make):
                call = make(comm)
                for step in range(8):
                    call(normal(10 * step + comm.rank, (64, 64)))

            gossamer.register_codec("overshooting", lambda x, _: 2.5 * x, lambda x, _: numpy.frombuffer(x, "float32"))
            log = log_of(2, body, f"codec=overshooting {config}")
            self.assertIn("codec overshooting lets the residual grow fast", log, make.__name__)

    def test_is_told_of_wrong_results(self):
        for encode, decode, words in [
            (lambda *_: None, from_halves, "encode has returned NoneType"),
            (as_halves, lambda *_: [1.0, 2.0], "decode has returned 2 of float64"),
            (as_halves, lambda _, chunk: numpy.full(chunk.count, numpy.nan), "has decoded finite values as NaN"),
        ]:
            gossamer.register_codec("wrong", encode, decode)
            for error in errors_of(3, "wrong"):
                self.assertIn(words, str(error))

    def test_gives_a_mismatch_if_decoding_is_random(self):
        gossamer.register_codec("noisy", as_halves, lambda *given: from_halves(*given) + numpy.random.rand())
        errors = errors_of(3, "noisy")
        self.assertIn(Status.MISMATCH, {each.status for each in errors})
        for error in errors:
            self.assertIn("codec noisy decodes a payload to other values", str(error))

    def test_sends_the_values_in_place_of_a_payload_that_is_too_long(self):
        gossamer.register_codec("long", lambda values, _: values.astype("float64"), lambda *_: 1 / 0, bits=1)
        exact = sum(normal(rank, 700_001) for rank in range(3))
        for result in sums(3, "long", 700_001):
            self.assertLess(distance(numpy.frombuffer(result, "float32"), exact), 1e-6)

    def test_is_named_if_its_residual_explodes(self):
        gossamer.register_codec("overshooting", lambda x, _: 3 * x, lambda x, _: numpy.frombuffer(x, "float32"))
        for error in errors_of(3, "overshooting", calls=30):
            self.assertIn("codec overshooting lets the residual explode", str(error))

    def test_is_not_blamed_for_a_residual_that_only_piles_up(self):
        gossamer.register_codec("silent", lambda *_: b"", lambda _, chunk: numpy.zeros(chunk.count))
        self.assertEqual(errors_of(2, "silent", calls=2500), [None, None])

    def test_is_not_blamed_for_the_growing_gradients_of_other_ranks(self):
        def body(comm):
            tensor = comm.tensor("t", normal(0, 5000))
            for call in range(14):
                tensor.allreduce(normal(comm.rank, 5000) * (1e-8 * 5**call if comm.rank != 2 else 0))

        run_threads(4, body, "node=off codec=ternary")

    def test_lets_ctrl_c_through(self):
        program = """
import signal, numpy, gossamer
gossamer.register_codec("hit", lambda *_: signal.raise_signal(signal.SIGINT), print)
signal.signal(signal.SIGINT, signal.default_int_handler)
tensor = gossamer.Comm("codec=hit progress=polling").tensor("t", numpy.ones(5000, "float32"))
try:
    tensor.allreduce(numpy.ones(5000, "float32"))
except KeyboardInterrupt:
    print("interrupted")
"""
        self.assertEqual(run_processes(1, program)[0].stdout, "interrupted\n")


PROGRAM = """
import os, sys, time, numpy, gossamer

def encode(values, chunk):
    time.sleep(0.01)
    return values.astype("float16")

version = os.environ["RANK"] if sys.argv[1] == "versions" else "1"
gossamer.register_codec("slow", encode, lambda payload, _: numpy.frombuffer(payload, "float16"), version=version)
comm = gossamer.Comm("codec=slow node=off progress=thread timeout=170")
arrays = {str(number): numpy.ones(5000, "float32") for number in range(8)}
tensors = comm.tensors(arrays)
requests = [tensors[name].iallreduce(array) for name, array in arrays.items()]
if sys.argv[1] == "raises":
    raise RuntimeError("the program's own")
if sys.argv[1] == "drops":
    del requests, tensors, comm
elif sys.argv[1] != "ends":
    for request in requests:
        request.wait()
    assert all((each == comm.size).all() for each in arrays.values())
"""


class Processes(unittest.TestCase):
    def test_with_other_versions_get_a_mismatch(self):
        for ended in run_processes(2, PROGRAM, ["versions"]):
            self.assertEqual(ended.returncode, 1)
            self.assertIn("another version of codec slow", ended.stderr)

    def test_end_while_the_progress_thread_calls_python(self):
        for way, code in ("waits", 0), ("ends", 0), ("drops", 0), ("raises", 1):
            for ended in run_processes(2, PROGRAM, [way], seconds=120):
                self.assertEqual(ended.returncode, code, f"{way}: {ended.stderr}")
