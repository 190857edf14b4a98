"""The verdicts of scripts/checks.py, test.sh and gpu_check.sh, in trees of their own whose checks do no real work."""

import fnmatch
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import unittest

SOURCES = pathlib.Path(__file__).resolve().parents[2]
REAL_LIST = (SOURCES / "scripts/checks/list.txt").read_text()
REAL_CHECK = re.compile(r"^([^#\s]+) +(\d+) +(\S+).*", re.M)  # name, minutes, script


class Checks(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.root = pathlib.Path(folder.name)
        (self.root / "scripts/checks").mkdir(parents=True)
        shutil.copy(SOURCES / "scripts/checks.py", self.root / "scripts")
        self.git("init")
        (self.root / ".git/version").write_text("1.0")
        newest = self.root / "scripts/checks/newest.sh"
        newest.write_text('#!/bin/sh\nversion=$(cat "${0%/*}/../../.git/version") && echo "${1#*:}==$version"')
        newest.chmod(0o755)
        self.set_list("a 1 echo ran a", "watches a", "b 30 echo ran b", "watches b *.md", "c 1 echo ran c", "watches c")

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

    def owed(self):
        return self.call("--owed", "--names").stdout.split()

    def test_a_change_owes_the_checks_that_watch_it_and_the_others_follow_oldest_first(self):
        self.assertEqual(self.ran(), "abc")
        self.assertEqual(self.ran(), "")
        self.commit("docs/page.md")
        self.assertEqual(self.ran("--owed"), "b")
        self.commit("c/code.cpp")
        self.assertEqual(self.ran(), "cab")
        self.commit("code.cpp")
        self.assertEqual(self.ran("--owed"), "")

    def test_a_file_that_leaves_a_watched_folder_owes_its_check(self):
        self.commit("c/code.cpp")
        self.ran()
        self.git("mv", "c/code.cpp", "code.cpp")
        self.git("commit", "-m", "a move")
        self.assertIn("owed: c/code.cpp has changed", self.call("--list", "c").stdout)

    def test_a_new_command_owes_only_its_own_check_and_a_new_estimate_none(self):
        self.ran()
        self.set_list("a 9 echo ran a", "watches a", "b 30 echo ran B", "watches b", "c 1 echo ran c", "watches c")
        self.assertEqual(self.ran("--owed"), "B")

    def test_a_newer_version_owes_the_check_that_takes_the_newest(self):
        self.set_list("a 1 echo ran a", "watches a", "newest pypi:torch", "b 1 echo ran b", "watches b")
        self.ran()
        self.assertIn("torch==1.0", (self.root / "scripts/checks/passed.txt").read_text())
        self.assertEqual(self.owed(), [])
        (self.root / ".git/version").write_text("1.1")
        self.ran("--verify", code=1)
        self.assertEqual(self.ran() + self.ran(), "a")
        (self.root / ".git/version").unlink()  # no network
        self.assertEqual(self.owed(), [])

    def take_real_list_as_passed(self):
        self.set_list(re.sub(r"^ +newest .*", "", REAL_LIST, flags=re.M))
        head = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=self.root, text=True).strip()
        rows = [f"{name} {head} 1" for name, _, _ in REAL_CHECK.findall(REAL_LIST)]
        self.commit("scripts/checks/passed.txt", "\n".join(rows))

    def test_real_edits_owe_little(self):
        self.take_real_list_as_passed()
        self.commit("LICENSE")
        self.assertEqual(self.owed(), [])
        self.commit("bindings/python/gossamer/keras/_optimizer.py")
        self.assertEqual(self.owed(), ["keras"])
        self.git("reset", "--hard", "HEAD~")
        for file in "lib/pool/pool.cpp", "lib/api/pool.cpp", "bindings/python/gossamer/_core/pool.py":
            self.commit(file)
        self.commit("bindings/fortran/gossamer_pool.inc")
        owed = self.owed()
        self.assertIn("pool", owed)
        self.assertLess(sum(int(minutes) for name, minutes, _ in REAL_CHECK.findall(REAL_LIST) if name in owed), 15)

    def test_each_real_check_exists_and_watches_its_own_script_and_no_missing_path(self):
        self.take_real_list_as_passed()
        own = {name: script for name, _, script in REAL_CHECK.findall(REAL_LIST) if script != "scripts/test.sh"}
        for script in set(own.values()):
            self.assertTrue(shutil.which(SOURCES / script), script)
            self.commit(script)
        self.assertEqual(own.keys() - self.owed(), set())
        files = [
            os.path.relpath(os.path.join(folder, name), SOURCES)
            for top in SOURCES.iterdir()
            if top.name not in (".git", "build", "out")
            for folder, _, names in (os.walk(top) if top.is_dir() else [(SOURCES, [], [top.name])])
            for name in names
        ]
        for path in " ".join(re.findall(r"^ +watches (.*)", REAL_LIST, re.M)).split():
            self.assertTrue(fnmatch.filter(files, path) or (SOURCES / path).is_dir(), f"nothing is {path}")

    def test_each_check_gets_its_turn_however_short_the_runs_are(self):
        self.assertEqual(self.ran("--minutes", "10"), "a")
        self.commit("code.cpp")
        self.assertEqual(self.ran("--minutes", "10"), "bca")
        self.commit("c/more.cpp")
        said = self.call("--minutes=-3").stdout
        self.assertNotIn("ran ", said)
        self.assertIn("Still owed: c.", said)

    def test_a_failed_check_stays_first_and_stops_no_other(self):
        self.set_list("a 1 echo ran a; false", "watches a", "b 1 echo ran b", "watches b")
        self.assertEqual(self.ran(code=1), "ab")
        self.assertEqual(self.ran(code=1), "a")

    def test_a_run_that_was_killed_goes_on(self):
        self.set_list("a 1 echo ran a", "watches a", "b 1 echo ran b; ! mkdir .git/one || kill -9 $PPID", "watches b")
        self.ran(code=-9)
        self.assertEqual(self.ran(), "b")

    def test_no_pass_counts_with_uncommitted_changes_but_for_pages_that_the_check_does_not_watch(self):
        (self.root / "page.md").touch()
        self.assertEqual(self.ran() + self.ran(), "abcb")
        self.commit("code.cpp")
        (self.root / "new.cpp").touch()
        self.assertEqual(self.ran("a"), "a")
        self.assertEqual(self.ran("--verify", "a", code=1), "")
        self.set_list("a 1 echo ran a; echo x >a", "watches a")
        self.assertEqual(self.ran() + self.ran(), "aa")

    def test_a_skip_is_a_failure(self):
        for skip in r"printf '\t 12 - far (Skipped)\n'", "exit 77":
            self.set_list(f"a 1 echo ran a; {skip}", "watches a")
            self.assertEqual(self.ran(code=1) + self.ran(code=1), "aa")

    def test_verify_asks_for_every_check_on_the_very_commit_and_runs_none(self):
        self.ran()
        self.commit("LICENSE")  # and the record
        self.assertIn("a b c.", self.call("--verify").stderr)
        self.ran()
        self.git("commit", "--all", "-m", "the record")
        self.assertEqual(self.ran("--verify"), "")
        self.commit("scripts/checks/passed.txt", "a 0123456789ab 5")
        self.assertIn("b c a.", self.call("--verify").stderr)

    def test_a_list_as_editors_save_it_is_read_and_a_mistake_is_named(self):
        self.set_list("\ufeff# a comment\r", "\r", "  a\t1\techo ran a \r", "\twatches\ta \r")
        self.assertEqual(self.ran() + self.ran(), "a")
        self.set_list("a 1 true", "watch a")
        self.assertIn("list.txt, line 2: 'watch a'", self.call().stderr)
        self.set_list("a 1 true")
        self.assertIn("the check a needs a line 'watches", self.call().stderr)
        self.set_list("a 1 true", "watches a")
        self.assertIn("no check b", self.call("b").stderr)


class Scripts(unittest.TestCase):
    """A copy of the scripts, which find other programs in bin/."""

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(SOURCES / "scripts", self.root / "scripts")
        self.write("scripts/install_deps.sh", "#!/bin/sh")

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def run_script(self, name, *arguments, **variables):
        variables = {**os.environ, "PATH": f"{self.root}/bin:{os.environ['PATH']}", **variables}
        command = [self.root / "scripts" / name, *arguments]
        return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120)


class SkipsOfCtest(Scripts):
    def verdict(self, tests, skipped, is_root):
        self.write("bin/cmake", "#!/bin/sh")
        self.write("bin/ctest", f"#!/bin/sh\nprintf '100%% tests passed,\n\t 12 - {skipped} (Skipped)\n'")
        self.write("bin/unshare", f"#!/bin/sh\nexit {int(not is_root)}")
        result = self.run_script("test.sh", tests)
        self.assertRegex(result.stderr, f"Skipped, .*: {skipped}")
        return result.returncode

    def test_only_the_quick_tests_that_need_root_may_be_skipped_and_only_without_root(self):
        self.assertEqual(self.verdict("quick", "netlab", is_root=False), 0)
        self.assertEqual(self.verdict("quick", "netlab", is_root=True), 1)
        self.assertEqual(self.verdict("quick", "python.pool", is_root=False), 1)
        self.assertEqual(self.verdict("rest", "netlab", is_root=False), 1)


class GpuVerdict(Scripts):
    def verdict(self, *reasons, has_gpu=True):
        tests = [f"    def test_{number}(self): self.skipTest({reason!r})" for number, reason in enumerate(reasons)]
        head = ["import unittest", "class Tests(unittest.TestCase):", "    def test_passes(self): pass"]
        self.write("tests/gpu/test_arrays.py", "\n".join([*head, *tests]))
        self.write("bindings/python/README.md", "")
        self.write("torch.py", f"class cuda: is_available = lambda: {has_gpu}")
        variables = {"PYTHON": sys.executable, "PYTHONPATH": str(self.root), "PYTHONDONTWRITEBYTECODE": "1"}
        result = self.run_script("gpu_check.sh", "arrays", GOSSAMER_LIBRARY="unused", **variables)
        self.assertEqual(result.returncode == 0, "Verdict: passed" in result.stdout, result)
        return result.stdout

    def test_each_expected_skip_counts(self):
        said = self.verdict("NCCL takes a GPU for each of 2 ranks", "kernels for NVIDIA's GPUs only")
        self.assertIn("Verdict: passed. 2 tests were skipped", said)

    def test_another_skip_fails(self):
        self.assertIn("Verdict: failed in arrays", self.verdict("no time"))

    def test_a_part_that_cannot_run_fails(self):
        self.assertIn("have not run: arrays", self.verdict(has_gpu=False))


if __name__ == "__main__":
    unittest.main()
