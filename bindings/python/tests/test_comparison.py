"""The comparison of codecs on a program's own gradients, against theory."""

import contextlib
import io
import os
import sys
import unittest
from unittest import mock

import numpy
import torch

import gossamer
from gossamer import compare_codecs


def steps(count, shape=(128, 512)):
    return [{"weight": numpy.random.default_rng(step).standard_normal(shape)} for step in range(count)]


def by_codec(*arguments, **options):
    return {row.codec: row for row in compare_codecs(*arguments, **options)}


class Figures(unittest.TestCase):
    def test_bytes_are_those_of_a_ring(self):
        for ranks in 2, 3, 8:
            rows = by_codec(steps(1), ["int8", "identity", "bf16"], ranks=ranks, calls=2)
            self.assertEqual(list(rows), ["identity", "bf16", "int8"])
            for row, size in zip(rows.values(), (4, 2, 1)):
                self.assertAlmostEqual(row.bytes / (2 * (1 - 1 / ranks) * 128 * 512 * size), 1, delta=0.05)
                self.assertAlmostEqual(row.ratio * size / 4, 1, delta=0.05)
                self.assertGreater(row.speed, 0)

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
        plain = compare_codecs(steps(2), "int4", ranks=3, calls=2)[0]
        with mock.patch.dict(os.environ, GOSSAMER_CODEC="bf16", GOSSAMER_MIN_COMPRESS="1000000"):
            self.assertEqual(compare_codecs(steps(2), "int4", ranks=3, calls=2)[0][:7], plain[:7])


class Gradients(unittest.TestCase):
    def test_of_a_model_meet_all_codecs(self):
        torch.manual_seed(0)
        model = torch.nn.Sequential(torch.nn.Conv2d(8, 32, 3), torch.nn.Flatten(), torch.nn.Linear(128, 16))
        model[0].bias.requires_grad_(False)
        model(torch.randn(16, 8, 4, 4)).square().mean().backward()
        before = model[0].weight.grad.clone()
        table = compare_codecs(model, ranks=3, calls=2)
        self.assertGreaterEqual(len(table), 41)
        self.assertEqual([each.failure for each in table if each.failure], [])
        self.assertTrue(torch.equal(model[0].weight.grad, before))
        self.assertEqual(len(str(table).splitlines()), 1 + len(table))
        self.assertLessEqual({each.codec for each in table}, {each.get_text() for each in table.figure.axes[0].texts})

    def test_give_the_same_figures_in_all_forms(self):
        array = steps(1)[0]["weight"].astype("float16")
        tensor = torch.from_numpy(array)
        forms = array, [array, None], {"a": {"b": array}}, [[array]], array.copy("F"), iter([tensor.double()])
        figures = {compare_codecs(each, "bf16", ranks=2, calls=2)[0][:7] for each in forms}
        self.assertEqual(len(figures), 1)

    def test_that_cannot_be_compared_are_refused_with_the_cause(self):
        ones = numpy.ones(5)
        for gradients, words in [
            (torch.nn.Linear(2, 2), "call backward"),
            ({"a": 0 * ones}, "all gradients are 0"),
            ({"a": numpy.nan * ones}, "'a' has NaN"),
            ({"a": ones.astype("int32")}, "'a' has int32"),
            ([{"a": ones}, {"b": ones}], "step 1 differs from step 0 in 'a'"),
            (ones, "no array has 1024 values"),
            ("gradients.npz", "pass a module"),
        ]:
            with self.assertRaisesRegex(gossamer.ArgumentError, words):
                compare_codecs(gradients)
        with self.assertRaisesRegex(gossamer.ArgumentError, "int9"):
            compare_codecs(ones, ["int8", "int9"])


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
