"""The verdicts of scripts/checks.py and gpu_check.sh, in trees of their own whose checks do no real work."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

SOURCES = pathlib.Path(__file__).resolve().parents[2]


class Checks(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name)
        (self.root / "scripts/checks").mkdir(parents=True)
        shutil.copy(SOURCES / "scripts/checks.py", self.root / "scripts")
        self.git("init")
        self.set_list("a 1 code echo ran a", "b 30 all echo ran b", "c 1 code echo ran c")

    def git(self, *arguments):
        settings = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *settings, *arguments], cwd=self.root, check=True, capture_output=True)

    def commit(self, name, text="changed"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_bytes(text.encode())
        self.git("add", "--all")
        self.git("commit", "-m", "a change")

    def set_list(self, *lines):
        self.commit("scripts/checks/list.txt", "\n".join(lines))

    def call(self, *arguments):
        command = [sys.executable, "-B", self.root / "scripts/checks.py", *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=120)

    def ran(self, *arguments, code=0):
        result = self.call(*arguments)
        self.assertEqual(result.returncode, code, result)
        return "".join(line[4:] for line in result.stdout.splitlines() if line.startswith("ran "))

    def test_a_check_runs_once_for_each_change_of_what_it_reads(self):
        self.assertEqual(self.ran(), "abc")
        self.assertEqual(self.ran(), "")
        self.commit("README.md")
        self.assertEqual(self.ran(), "b")
        self.commit("code.cpp")
        self.assertEqual(self.ran(), "acb")

    def test_a_new_command_makes_only_its_own_check_stale_and_a_new_estimate_none(self):
        self.ran()
        self.set_list("a 9 code echo ran a", "b 30 all echo ran B", "c 1 code echo ran c")
        self.assertEqual(self.ran(), "B")

    def test_a_file_that_serves_some_checks_leaves_the_others_fresh(self):
        self.set_list("rdma.x 1 native echo ran r", "ucx 1 native echo ran u", "pages 1 all echo ran p")
        self.ran()
        self.commit("tests/rdma/test_rdma.py")
        self.assertEqual(self.ran(), "rp")
        self.commit("scripts/versions/ucx.sh")
        self.assertEqual(self.ran(), "up")
        self.commit("scripts/versions/unknown.sh")
        self.assertEqual(self.ran(), "rup")

    def test_a_unit_test_makes_stale_only_the_checks_that_run_unit_tests(self):
        self.set_list("asan.x 1 native echo ran a", "wheel.x 1 code echo ran w")
        self.ran()
        self.commit("tests/lib/tensor/laws_test.cpp")
        self.assertEqual(self.ran(), "a")
        self.commit("tests/support/paths.cpp")
        self.assertEqual(self.ran(), "wa")

    def set_real_list(self):
        """The real names and what they read, with commands that do nothing. Returns each check's real script."""
        rows = [line.split() for line in (SOURCES / "scripts/checks/list.txt").read_text().splitlines()]
        rows = [row for row in rows if row[0] != "#"]
        self.set_list(*(f"{name} 1 {reads} echo ran {name}" for name, _, reads, *_ in rows))
        return {name: script for name, _, _, script, *_ in rows}

    def test_each_real_check_reads_its_own_script(self):
        for name, script in self.set_real_list().items():
            self.ran(name)
            self.commit(script, name)
            self.ran("--verify", name, code=1)

    def test_bindings_their_tests_and_recipes_make_stale_only_the_checks_that_use_them(self):
        self.set_real_list()
        names = ["tsan.threads", "torch.newest", "trainers", "wheel.x86_64"]
        self.ran(*names)
        for file, stale in {
            "bindings/python/tests/test_torch.py": ["torch.newest"],
            "bindings/python/tests/frameworks/trainers.py": ["trainers"],
            "packaging/debian/rules": [],
            "bindings/python/gossamer/torch.py": names[1:],
            "lib/api/comm.cpp": names,
        }.items():
            self.commit(file)
            said = self.call("--verify", *names).stderr
            self.assertEqual([name for name in names if name in said], stale, file)
            self.ran(*names)

    def test_each_check_gets_its_turn_however_short_the_runs_are(self):
        self.assertEqual(self.ran("--minutes", "10"), "a")
        self.commit("code.cpp")
        self.assertEqual(self.ran("--minutes", "10"), "bca")
        self.commit("more.cpp")
        self.assertEqual(self.ran("--minutes=-3"), "")

    def test_a_failed_check_stays_first_and_stops_no_other(self):
        self.set_list("a 1 code echo ran a; false", "b 1 code echo ran b")
        self.assertEqual(self.ran(code=1), "ab")
        self.assertEqual(self.ran(code=1), "a")

    def test_a_run_that_was_killed_goes_on(self):
        self.set_list("a 1 code echo ran a", "b 1 code echo ran b; ! mkdir .git/once || kill -9 $PPID")
        self.ran(code=-9)
        self.assertEqual(self.ran(), "b")

    def test_no_pass_counts_with_uncommitted_changes_or_skipped_tests(self):
        (self.root / "new.cpp").touch()
        self.assertEqual(self.ran("a"), "a")
        self.assertEqual(self.ran("--verify", "a", code=1), "")
        self.set_list(r"a 1 code echo ran a; printf '\t 12 - far (Skipped)\n'", "b 1 code echo ran b; echo x >new.cpp")
        self.assertEqual(self.ran() + self.ran(), "abab")

    def test_verify_names_the_stale_checks_and_runs_none(self):
        self.ran()
        self.commit(".gitignore", "")  # and the record
        self.assertIn("a b c.", self.call("--verify").stderr)
        self.ran()
        self.git("commit", "--all", "-m", "the record")
        self.assertEqual(self.ran("--verify"), "")
        self.commit("scripts/checks/passed.txt", "a 0123456789ab 5")
        self.assertIn("b c a.", self.call("--verify").stderr)

    def test_a_list_as_editors_save_it_is_read_and_a_mistake_is_named(self):
        self.set_list("\ufeff# a comment\r", "\r", "  a\t1\tcode  echo ran a \r")
        self.assertEqual(self.ran(), "a")
        self.set_list("a 1 code true", "b 1 cod true")
        self.assertIn("list.txt, line 2: 'b 1 cod true'", self.call().stderr)
        self.set_list("a 1 code true")
        self.assertIn("no check b", self.call("b").stderr)

    def test_the_commands_of_the_real_list_exist(self):
        self.set_list((SOURCES / "scripts/checks/list.txt").read_text())
        rows = self.call("--list").stdout.splitlines()[:-1]
        self.assertTrue(rows)
        for row in rows:
            self.assertTrue(shutil.which(SOURCES / row.split(" min  ")[1].split()[0]), row)


class GpuVerdict(unittest.TestCase):
    TESTS = """
import unittest
class Tests(unittest.TestCase):
    def test_passes(self): pass
    def test_plain(self): self.skipTest("two GPUs")
    def test_apostrophe(self): self.skipTest("NVIDIA's GPUs")
"""

    def test_each_skipped_test_counts(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SOURCES / "scripts", root / "scripts")
        (root / "bindings/python").mkdir(parents=True)
        (root / "tests/gpu").mkdir(parents=True)
        (root / "tests/gpu/test_arrays.py").write_text(self.TESTS)
        (root / "torch.py").write_text("class cuda: is_available = lambda: True")
        variables = {**os.environ, "PYTHON": sys.executable, "PYTHONPATH": str(root), "GOSSAMER_LIBRARY": "unused"}
        said = subprocess.check_output([root / "scripts/gpu_check.sh", "arrays"], env=variables, text=True, timeout=120)
        self.assertIn("Verdict: passed. 2 tests were skipped", said)


if __name__ == "__main__":
    unittest.main()
