"""gradient_files_check.py GOSSAMER: `gossamer codecs --input` reads what NumPy and safetensors write.

The oracle is the command's result for the same values as plain float32. The files in gradient_files/ are by NumPy 1.24
and safetensors, and have values(): the fuzzer starts from them, too.
"""

import json
import pathlib
import pickle
import subprocess
import sys
import tempfile
import unittest
import zipfile

import numpy

GOSSAMER = sys.argv.pop(1)
SAMPLES = pathlib.Path(__file__).with_name("gradient_files")


def values():
    """Floats of 8 bits hold these values exactly."""
    places = numpy.arange(3 * 7 * 53)
    return ((places * places % 7 - 3) * 2.0 ** (places % 5)).reshape(3, 7, 53)


def run(*paths):
    """The errors of blocks and of low ranks depend on the order of the values, and on the shape."""
    codecs = "--codec", "efsign:block=8", "--codec", "powersgd:rank=1"
    return subprocess.run([GOSSAMER, "codecs", "--json", *codecs, "--input", *paths], capture_output=True, text=True)


class Files(unittest.TestCase):
    def setUp(self):
        self.path = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "my gradients"
        self.plain = self.figures(self.saved(numpy.save, values().astype("float32")))

    def saved(self, save, *arguments, **options):
        with self.path.open("wb") as file:
            save(file, *arguments, **options)
        return self.path

    def figures(self, *paths):
        ended = run(*paths)
        self.assertEqual(ended.returncode, 0, ended.stderr)
        return [(each["payload_bytes"], each["error"]) for each in json.loads(ended.stdout)["codecs"]]

    def assert_refused(self, path, words):
        ended = run(path)
        self.assertEqual(ended.returncode, 1, ended.stderr)
        self.assertIn(words, ended.stderr)

    def test_the_oracle_sees_the_order(self):
        self.assertNotEqual(self.figures(self.saved(numpy.save, values().T.reshape(values().shape))), self.plain)

    def test_numpys_types_orders_and_archives(self):
        for dtype in "<f2", ">f2", ">f4", "<f8", ">f8", "longdouble":
            for order in "CF":
                for save in numpy.save, numpy.savez, numpy.savez_compressed:
                    with self.subTest(dtype=dtype, order=order, save=save.__name__):
                        self.assertEqual(self.figures(self.saved(save, values().astype(dtype, order))), self.plain)

    def test_the_ratios_are_those_of_the_files_type(self):
        def ratios(dtype):
            rows = json.loads(run(self.saved(numpy.save, values().astype(dtype))).stdout)["codecs"]
            return numpy.array([rows[0]["ratio"], rows[0]["ring_ratio"]])

        numpy.testing.assert_allclose(ratios("f8"), 2 * ratios("f4"), rtol=0.01)

    def test_complex_numbers_are_pairs(self):
        pairs = numpy.stack([values(), values()[::-1]], axis=-1)
        expected = self.figures(self.saved(numpy.save, pairs.astype("float32")))
        for dtype in "<c8", ">c8", "<c16":
            for order in "CF":
                numbers = (pairs[..., 0] + 1j * pairs[..., 1]).astype(dtype, order)
                self.assertEqual(self.figures(self.saved(numpy.save, numbers)), expected)

    def test_several_files_go_by_their_names_and_may_lack_some(self):
        def figures(**second):
            other = self.path.with_name("other.npz")
            numpy.savez(other, **second)
            return self.figures(self.saved(numpy.savez, a=values(), b=-values()[::-1]), other)

        self.assertEqual(figures(b=values(), a=2 * values()), figures(a=2 * values(), b=values()))
        self.assertEqual(figures(b=values()), figures(a=0 * values(), b=values()))
        for other in {"a": values()[1:]}, {"c": values()}:
            numpy.savez(self.path.with_name("other.npz"), **other)
            self.assertIn("holds other tensors", run(self.path, self.path.with_name("other.npz")).stderr)

    def test_later_versions_of_the_header(self):
        for version in (2, 0), (3, 0):
            self.assertEqual(self.figures(self.saved(numpy.lib.format.write_array, values(), version)), self.plain)

    def test_the_samples(self):
        samples = list(SAMPLES.iterdir())
        self.assertEqual({each.suffix for each in samples}, {".npy", ".npz", ".safetensors"})
        for path in samples:
            self.assertEqual(self.figures(path), self.plain, path.name)

    def test_safetensors_that_begin_like_an_archive(self):
        whole = (SAMPLES / "float32.safetensors").read_bytes()
        end, length = 8 + int.from_bytes(whole[:8], "little"), int.from_bytes(b"PK", "little")
        self.path.write_bytes(length.to_bytes(8, "little") + whole[8:end].ljust(length) + whole[end:])
        self.assertEqual(self.figures(self.path), self.plain)

    def test_arrays_without_floats_are_left_out_with_a_note(self):
        path = self.saved(numpy.savez, step=7, weight=values(), empty=numpy.zeros((0, 3)))
        self.assertEqual(self.figures(path), self.plain)
        self.assertIn("left out 2 of 3 arrays; 'step' has integers", run(path).stderr)

    def test_other_contents_get_their_cause(self):
        def like_torch(file, _):
            with zipfile.ZipFile(file, "w") as archive:
                archive.writestr("archive/data.pkl", b"")

        for save, contents, words in [
            (numpy.save, numpy.arange(3), "has integers"),
            (numpy.save, {"weight": values()}, "Python's objects"),
            (numpy.save, numpy.zeros(3, "f4,f4"), "records with named fields"),
            (numpy.save, [numpy.nan], "NaN or Inf"),
            (numpy.save, [1e300], "beyond float32"),
            (numpy.savez, numpy.zeros(0), "has no values"),
            (numpy.savetxt, [1.0], "unknown format"),
            (lambda file, x: [numpy.save(file, x) for _ in range(2)], values(), "several arrays in a row"),
            (lambda file, x: pickle.dump(x, file), values(), "is a pickle"),
            (like_torch, None, "is a file of torch.save"),
            (lambda *_: None, None, "is empty"),
        ]:
            with self.subTest(words):
                self.assert_refused(self.saved(save, contents), words)

    def test_an_archive_with_a_changed_value_is_refused(self):
        whole = bytearray(self.saved(numpy.savez, weight=values()).read_bytes())
        whole[len(whole) // 2] ^= 1
        self.path.write_bytes(whole)
        self.assert_refused(self.path, "'weight.npy' is damaged")

    def test_a_header_without_proper_sizes_is_refused(self):
        for shape in "[-1]", "[1.5]", '"1"', "[" * 100_000 + "]" * 100_000:
            header = ('{"w": {"shape": %s, "dtype": "F32", "data_offsets": [0, 4]}}' % shape).encode()
            self.path.write_bytes(len(header).to_bytes(8, "little") + header + bytes(4))
            self.assert_refused(self.path, "its header is damaged")

    def test_a_file_that_was_cut_off_is_refused(self):
        for sample in SAMPLES.iterdir():
            whole = sample.read_bytes()
            for size in 20, len(whole) // 2, len(whole) - 1:
                self.path.write_bytes(whole[:size])
                self.assert_refused(self.path, f"is no whole {sample.suffix.replace('.safe', 'safe')} file")


unittest.main()
