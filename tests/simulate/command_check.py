"""command_check.py GOSSAMER [CLASS]: `gossamer simulate` as users call it."""

import json
import os
import pty
import subprocess
import sys
import unittest

GOSSAMER = sys.argv.pop(1)


def simulate(options, **streams):
    streams.setdefault("stderr", subprocess.PIPE)
    return subprocess.run([GOSSAMER, "simulate", *options.split()], stdout=subprocess.PIPE, text=True, **streams)


def outcome(options):
    done = simulate(options + " --json")
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return json.loads(done.stdout)


class Command(unittest.TestCase):
    def test_a_ring_takes_its_steps(self):
        for rate in ("8gbit", "1"):
            (result,) = outcome(f"--ranks 8 -t ring -b 128K --bandwidth {rate} --latency 100")["results"]
            header = 3 * 100e-6
            self.assertAlmostEqual(result["seconds"], header + 14 * (100e-6 + 16384 / 1e9), delta=1e-6)
            self.assertTrue(result["same_bits"])

    def test_gossip_between_racks_waits_for_the_uplink(self):
        (result,) = outcome("--ranks 8 --racks 2 --uplink 1gbit -o mix -t complete -b 1000000")["results"]
        self.assertAlmostEqual(result["seconds"], 4 * 4 * 1e6 / 125e6, delta=2e-3)

    def test_the_table_says_what_was_not_computed(self):
        small, large = simulate("--ranks 64 -b 8 100M").stdout.splitlines()[4:6]
        self.assertIn("same bits", small)
        self.assertIn("dry run", large)

    def test_refusals_name_the_value_and_the_cure(self):
        for options, words in {
            "--ranks 8193": "8192",
            "--ranks 4096 -b 1G -c topk": "a dry run needs a codec",
            "--ranks 4096 -b 1G -o mix": "gossip has no dry run",
            "--ranks 4096 -b 1G --values always": "--values auto needs less",
            "--ranks 8192 --memory 1G": "raise --memory",
            "-b 8 --values never": "a dry run needs at least",
            "-b 6": "--bytes 6",
            "-b 5G": "at most 4G",
            "--hosts 5": "--hosts 5 does not divide",
            "--racks 5 --uplink 1gbit": "--racks 5 does not divide",
            "--bandwidth fast": "such as 100gbit",
            "-c auto": "identity bf16 int8",
            "-c int8 bf16 fp16 --codec-speed 1 2": "one for each",
            "-c powersgd --codec-speed measured": "gossamer codecs",
            "-t torus:3x3": "9 places",
        }.items():
            with self.subTest(options):
                done = simulate(options, timeout=60)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(words, done.stderr)
                self.assertEqual(done.stdout, "")

    def test_a_terminal_shows_a_bar_that_disappears(self):
        reader, terminal = pty.openpty()
        options = ["simulate", "-t", "ring", "--ranks", "128", "-b", "1M", "-n", "1000000"]
        with subprocess.Popen([GOSSAMER, *options], stderr=terminal) as endless:
            shown = os.read(reader, 4096)
            endless.kill()
        self.assertRegex(shown, rb"^\r\x1b\[K\[[#.]{30}\] \d+ % ")
        self.assertEqual(simulate("--ranks 2", stderr=terminal).returncode, 0)
        self.assertTrue(os.read(reader, 65536).endswith(b"\r\x1b[K"))


class Goals(unittest.TestCase):
    def test_4096_ranks_by_default(self):
        found = outcome("--ranks 4096 --bandwidth 100gbit --latency 2 -b 8 100000000 -w 0")
        small, large = found["results"]
        self.assertTrue(small["same_bits"])
        self.assertTrue(1 <= small["seconds"] / (12 * 2e-6) <= 1.2, small)
        self.assertTrue(1 <= large["seconds"] / (2 * 4095 / 4096 * 100e6 / 12.5e9) <= 1.15, large)
        made = found["communicator"]
        self.assertLess(made["seconds"], 0.01)
        self.assertLess(made["bootstrap_bytes"], 100 * 4096)
        self.assertLess(made["memory_bytes"], 20e6)


if __name__ == "__main__":
    unittest.main()
