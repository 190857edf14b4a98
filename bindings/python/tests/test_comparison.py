"""The comparison of codecs on a program's own gradients, against theory."""

import contextlib
import io
import json
import math
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
import weakref
from unittest import mock

import numpy
import torch

import gossamer
from gossamer import compare_codecs
from tests.ranks import run_processes, run_threads

COMMAND = pathlib.Path(os.environ["GOSSAMER_LIBRARY"]).parent / "tools/gossamer"


def steps(count, shape=(128, 512)):
    return [{"weight": numpy.random.default_rng(step).standard_normal(shape, "float32")} for step in range(count)]


def fresh(shape=(128, 512)):
    bits = numpy.random.default_rng(0)
    return lambda: bits.standard_normal(shape, "float32")


def by_codec(*arguments, **options):
    return {row.codec: row for row in compare_codecs(*arguments, **options)}


def norm(values):
    return numpy.linalg.norm(numpy.asarray(values, "float64"))


class Figures(unittest.TestCase):
    def test_bytes_are_those_of_a_ring(self):
        for ranks in 2, 3, 8:
            for given in fresh(), steps(1), steps(2):
                rows = by_codec(given, ["int8", "identity", "bf16"], ranks=ranks, calls=2)
                self.assertEqual(list(rows), ["identity", "bf16", "int8"])
                for row, size in zip(rows.values(), (4, 2, 1)):
                    self.assertAlmostEqual(row.bytes / (2 * (1 - 1 / ranks) * 128 * 512 * size), 1, delta=0.05)
                    self.assertAlmostEqual(row.ratio * size / 4, 1, delta=0.05)
                    self.assertGreater(row.speed, 0)

    def test_bytes_are_those_of_the_arrays_types(self):
        for dtype, size in (torch.bfloat16, 2), (torch.float16, 2), (torch.float64, 8), (torch.complex64, 8):
            rows = by_codec(lambda dtype=dtype: torch.randn(128, 512).to(dtype), ["identity", "int8"], ranks=2, calls=2)
            self.assertAlmostEqual(rows["identity"].bytes / (128 * 512 * size), 1, delta=0.01)
            self.assertAlmostEqual(rows["int8"].ratio / (4 if dtype.is_complex else size), 1, delta=0.05)

    def test_errors_are_those_that_numpy_finds_in_a_programs_calls(self):
        ranks, calls = 3, 6
        given = numpy.stack([each["weight"] for each in steps(ranks * calls)]).reshape(calls, ranks, 128, 512)
        exact = given.mean(axis=1, dtype="float64")
        for codec in "int8", "topk:ratio=0.05", "efsign", "powersgd":

            def body(comm):
                tensor = comm.tensor("t", given[0, 0])
                return numpy.stack([tensor.allreduce(each[comm.rank].copy(), "mean") for each in given])

            missed = run_threads(ranks, body, f"node=off topology=ring log=error codec={codec}")[0] - exact
            row = compare_codecs(steps(ranks * calls), codec, ranks=ranks, calls=calls)[0]
            self.assertAlmostEqual(row.error / (norm(missed) / norm(exact)), 1, delta=0.03, msg=codec)
            self.assertAlmostEqual(row.lasting_error / (norm(missed.sum(0)) / norm(exact.sum(0))), 1, delta=0.03)

    def test_errors_follow_the_bits_and_error_feedback_lowers_the_lasting_error(self):
        rows = by_codec(steps(1), ["identity", "fp16", "bf16", "efsign", "efsign:ef=off"], ranks=2, calls=32)
        self.assertLess(rows["identity"].error, 1e-7)
        self.assertAlmostEqual(rows["bf16"].error / rows["fp16"].error, 2**3, delta=0.5)
        self.assertLess(rows["efsign"].lasting_error, rows["efsign:ef=off"].lasting_error / 2)
        self.assertEqual(rows["efsign:ef=off"].residual, "none")

    def test_residuals_of_own_codecs_stay_bounded_grow_or_explode(self):
        for name, factor in ("most", 0.9), ("nothing", 0), ("too_much", 3):
            gossamer.register_codec(name, lambda x, _, by=factor: by * x, lambda x, _: numpy.frombuffer(x, "float32"))
        rows = by_codec(steps(1), ["most", "nothing", "too_much"], ranks=3)
        verdicts = {name: row.residual for name, row in rows.items()}
        self.assertEqual(verdicts, {"most": "bounded", "nothing": "grows", "too_much": "explodes"})

    def test_do_not_depend_on_the_environment(self):
        plain = compare_codecs(steps(3), "int4", ranks=3, calls=2)[0]
        with tempfile.TemporaryDirectory() as folder:
            keys = {"CODEC": "bf16", "MIN_COMPRESS": "1000000", "OUTER": "iso", "PERIOD": "1", "FRAGMENTS": "2"}
            keys.update(SEED="5", MESSAGE_KIB="4", REPORT=f"{folder}/report", TRACE=f"{folder}/trace")
            with mock.patch.dict(os.environ, {f"GOSSAMER_{key}": value for key, value in keys.items()}):
                self.assertEqual(compare_codecs(steps(3), "int4", ranks=3, calls=2)[0][:7], plain[:7])
            self.assertEqual(os.listdir(folder), [])

    def test_of_a_sample_are_near_those_of_all_values(self):
        """The rows of the embedding are mostly zeros, and the layers differ in their size and in their rank."""
        bits = numpy.random.default_rng(0)

        def gradient():
            embedding = numpy.zeros((8000, 256), "float32")
            embedding[bits.integers(8000, size=300)] = bits.standard_normal((300, 256))
            factors = [[bits.standard_normal((512, 8 + 4 * layer), "float32") for _ in "ab"] for layer in range(10)]
            return {"embedding": embedding, **{f"{i}": 0.9**i / 9 * a @ b.T for i, (a, b) in enumerate(factors)}}

        given, how = [gradient() for _ in range(6)], {"ranks": 2, "calls": 3}
        codecs = "int8", "int4", "powersgd", "topk", "efsign", "lowrank", "sketchml"
        whole = by_codec(given, codecs, sample=10**9, **how)
        sampled = compare_codecs(given, codecs, sample=2 << 20, **how)
        self.assertRegex(sampled.notes[0], r"estimates from \d+ % of the values")
        for row in sampled:
            for column in "bytes", "error", "lasting_error":
                ratio = getattr(row, column) / getattr(whole[row.codec], column)
                self.assertAlmostEqual(ratio, 1, delta=0.1, msg=f"{row.codec}, {column}")

    def test_are_the_commands(self):
        given = [{"a": each["weight"], "b": each["weight"].T.astype("float16")} for each in steps(3)]
        with tempfile.TemporaryDirectory() as folder:
            paths = [f"{folder}/{rank}.npz" for rank in range(3)]
            for path, step in zip(paths, [given[0], dict(reversed(given[1].items())), given[2]]):
                numpy.savez(path, **step)
            words = [COMMAND, "codecs", "--json", "--ranks=3", "-c", "threshold", "-c", "int4", "-i", *paths]
            printed = json.loads(subprocess.check_output(words))["codecs"]
        rows = by_codec(given, ["threshold", "int4"], ranks=3)
        for each in printed:
            row, figures = rows[each["spec"]], [each["ring_ratio"], each["lasting_error"]]
            numpy.testing.assert_allclose(figures, [row.ratio, row.lasting_error], rtol=1e-5)


HOOK = """
import torch, torch.distributed as dist, gossamer, gossamer.torch

dist.init_process_group("gloo")
for dtype in torch.float32, torch.float64:
    for codec in "identity", "int8", "topk", "powersgd":
        torch.manual_seed(0)
        sides = 300, 256, 12, 200, 100  # Two layers have between 1024 and 4096 weights.
        model = torch.nn.Sequential(*map(torch.nn.Linear, sides, sides[1:])).to(dtype)
        torch.manual_seed(dist.get_rank())

        def gradient(module):
            module.zero_grad()
            module(torch.randn(32, sides[0]).to(dtype)).square().mean().backward()
            return module

        said = gossamer.compare_codecs(lambda: gradient(model), codec, ranks=2, calls=8)[0].bytes
        ddp = torch.nn.parallel.DistributedDataParallel(model)
        state = gossamer.torch.State(model, f"codec={codec} node=off")
        ddp.register_comm_hook(state, gossamer.torch.hook)
        gradient(ddp)
        before = state.stats().bytes_sent
        for _ in range(8):
            gradient(ddp)
        print(said / ((state.stats().bytes_sent - before) / 8))
        state.close()
"""


class TheHook(unittest.TestCase):
    def test_sends_the_bytes_of_the_table(self):
        for ended in run_processes(2, HOOK):
            self.assertEqual(ended.returncode, 0, ended.stderr)
            numpy.testing.assert_allclose(list(map(float, ended.stdout.split())), [1] * 8, rtol=0.05)


class FewGradients(unittest.TestCase):
    def test_give_the_error_of_a_low_rank_on_noise(self):
        """Rank 4 holds at most 4 (√128 + √512)² of the 128 x 512 squares, and error feedback gives little back."""
        for count in 1, 2, 5:
            self.assertGreater(compare_codecs(steps(count), "powersgd", calls=2)[0].error, 0.9)

    def test_give_no_bytes_that_depend_on_the_data_and_say_so(self):
        for count, words in (1, "only one step's gradient"), (3, "gradients of 3 steps"):
            table = compare_codecs(steps(count), ["topk:reduce=steps", "powersgd"], calls=2)
            self.assertEqual([math.isnan(row.bytes) for row in table], [False, True])
            self.assertIn(words, str(table))
        self.assertEqual(compare_codecs(fresh(), "topk", calls=2).notes, [])

    def test_are_named_if_a_function_gives_the_same_again(self):
        self.assertIn("have the same gradient", str(compare_codecs(lambda: steps(1)[0], "int8", ranks=2, calls=2)))


class Gradients(unittest.TestCase):
    def test_of_a_model_meet_all_codecs(self):
        torch.manual_seed(0)
        model = torch.nn.Sequential(torch.nn.Conv2d(16, 32, 3), torch.nn.Flatten(), torch.nn.Linear(128, 40))
        model[0].bias.requires_grad_(False)

        def gradient():
            model.zero_grad()
            model(torch.randn(16, 16, 4, 4)).square().mean().backward()
            return model

        gossamer.register_codec("halves", lambda x, _: x.astype("f2"), lambda x, _: numpy.frombuffer(x, "f2"), bits=16)
        table = compare_codecs(gradient, ranks=3, calls=2)
        self.assertGreaterEqual(len(table), 42)
        self.assertEqual([each.failure for each in table if each.failure], [])
        self.assertEqual({each.codec for each in table[:7]}, {*"identity bf16 int8 int4 powersgd topk efsign".split()})
        self.assertEqual({each.codec for each in table[7 : 7 + len(table.own)]}, {*table.own})
        self.assertRegex(str(table), r"\nhalves .* yours\n")
        self.assertEqual(len(str(table).splitlines()), 1 + len(table) + len(table.notes))
        self.assertLessEqual({each.codec for each in table}, {each.get_text() for each in table.figure.axes[0].texts})
        for row in table:
            if any(other.bytes < row.bytes and other.lasting_error < row.lasting_error for other in table):
                self.assertNotIn(row.codec, table.front)
        self.assertIn(min(table, key=lambda row: (row.bytes, row.lasting_error)).codec, table.front)

    def test_stay_as_they_are(self):
        given = steps(2)
        compare_codecs(given, "int4", ranks=2, calls=2)
        numpy.testing.assert_array_equal(given[0]["weight"], steps(1)[0]["weight"])

    def test_of_a_function_are_freed_before_it_makes_the_next(self):
        make, made, alive = fresh(), [], []

        def gradient():
            alive.append(sum(each() is not None for each in made))
            made.append(weakref.ref(array := make()))
            return {"weight": array}

        compare_codecs(gradient, "int8", ranks=2, calls=2)
        self.assertEqual(alive, [0, 0, 0, 0])

    def test_give_the_same_figures_in_all_forms(self):
        array = steps(1)[0]["weight"]
        tensor = torch.from_numpy(array)
        forms = array, [array, None], {"a": {"b": array}}, [[array]], array.copy("F"), array.astype(">f4")
        forms += iter([tensor]), tensor.T.contiguous().T, tensor.to_sparse(), iter([{"a": array}])
        self.assertEqual(len({compare_codecs(each, "bf16", ranks=2, calls=2)[0][:7] for each in forms}), 1)

    def test_that_a_step_lacks_count_as_zeros(self):
        first, second = (each["weight"] for each in steps(2))
        lacks = {"a": first, "b": 0 * first}, {"a": first, "b": None}, {"a": first}
        given = ([each, {"b": first, "a": second}] for each in lacks)
        self.assertEqual(len({compare_codecs(each, "int8", ranks=2, calls=2)[0][:7] for each in given}), 1)

    def test_of_layers_are_one_step_unless_they_could_be_steps(self):
        weight, bias = steps(1)[0]["weight"], numpy.ones(128, "float32")
        row = compare_codecs([(weight, bias), (weight.T, bias)], "identity", ranks=2, calls=2)[0]
        self.assertGreater(row.bytes, 2 * weight.nbytes)
        table = compare_codecs([(weight, bias), (-weight, bias)], "int8", calls=2)
        self.assertIn("2 tuples count as steps", str(table))

    def test_that_cannot_be_compared_are_refused_with_the_cause(self):
        ones = numpy.ones(5)
        for gradients, words in [
            (torch.nn.Linear(2, 2), "call backward"),
            ([], "call backward"),
            (lambda: None, "has returned None"),
            ({"a": 0 * ones}, "all gradients are 0"),
            ({"a": numpy.nan * ones}, "'a' has NaN"),
            ({"a": 1e300 * ones}, "beyond float32"),
            ({"a": ones.astype("int32")}, "'a' has int32"),
            ([{"a": ones}, {"b": ones}], "step 1 differs from step 0 in 'a'"),
            ([{"a": ones}, {"a": ones[1:]}], "in the shape of 'a'"),
            (ones, "no array has 1024 values"),
            ("gradients.npz", "pass a module"),
        ]:
            with self.assertRaisesRegex(gossamer.ArgumentError, words):
                compare_codecs(gradients)
        with self.assertRaisesRegex(gossamer.ArgumentError, "int9"):
            compare_codecs(ones, ["int8", "int9"])

    def test_on_which_a_codec_fails_on_one_rank_give_its_traceback(self):
        def scaled(values, _chunk):
            return (values * (1 / float(abs(values).max()))).astype("f2")

        gossamer.register_codec("most", scaled, lambda x, _: numpy.frombuffer(x, "f2"))
        self.addCleanup(gossamer.register_codec, "most", lambda x, _: x, lambda x, _: numpy.frombuffer(x, "f4"))
        given = steps(4)
        given[2]["weight"][:] = 0
        self.assertRegex(compare_codecs(given, "most", ranks=4)[0].failure, r"(?s)ZeroDivisionError.*in scaled")


class Output(unittest.TestCase):
    def test_a_terminal_shows_the_progress(self):
        terminal = io.StringIO()
        terminal.isatty = lambda: True
        with contextlib.redirect_stderr(terminal):
            compare_codecs(steps(1), ["int8", "int4"], ranks=2, calls=2)
        self.assertIn("codec 2 of 2, int4: call 2", terminal.getvalue())

    def test_needs_no_matplotlib(self):
        with mock.patch.dict(sys.modules, {"matplotlib.figure": None}):
            self.assertIsNone(compare_codecs(steps(1), "int8", ranks=2, calls=2).figure)
