"""Processes have the same secret, but their hosts' OpenSSL forbids the handshake: the errors give OpenSSL's reason."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "members"))
from fleet import HANG_SECONDS, Fleet
from launch import Job, start

GOSSAMER = os.environ.get("GOSSAMER_COMMAND", str(Path(__file__).resolve().parents[2] / "build/release/tools/gossamer"))
PERF = [GOSSAMER, "perf", "--transport", "tcp", "--end", "64", "-n", "1"]
SECRET = {"GOSSAMER_SECRET": "the same on all hosts"}
WRONG_CAUSES = "another secret|no Gossamer rank|has not encrypted|somebody else"
ONE_CURVE, OTHER_CURVE = "Groups=P-256", "Groups=X25519"
OLD_TLS, USUAL = "MaxProtocol=TLSv1.2", "Options=ServerPreference"


class Policies(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def policy(self, line: str) -> str:
        path = self.folder / line.replace("=", "_")
        path.write_text(f"openssl_conf=all\n[all]\nssl_conf=tls\n[tls]\nsystem_default=policy\n[policy]\n{line}\n")
        return str(path)

    def start(self, command: list[str], **environment: str) -> subprocess.Popen[str]:
        whole = {**SECRET, "GOSSAMER_TIMEOUT": "2", **environment}
        process = start(command, whole, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(process.kill)
        return process

    def assert_reason(self, said: str, reason: str) -> None:
        self.assertRegex(said, f"OpenSSL: .*{reason}")
        self.assertNotRegex(said, WRONG_CAUSES)

    def assert_fails(self, process: subprocess.Popen[str], reason: str) -> None:
        self.assert_reason(process.communicate(timeout=HANG_SECONDS)[0], reason)
        self.assertNotEqual(process.returncode, 0)

    def test_at_the_rendezvous(self) -> None:
        jobs = []
        for policies, reasons in (
            ((ONE_CURVE, OTHER_CURVE), ("no suitable key share", "alert handshake failure")),
            ((OLD_TLS, USUAL), ("(no protocols available|unsupported protocol)", "alert")),
            ((USUAL, OLD_TLS), ("(alert|unexpected message)", "no protocols available")),
        ):
            job = Job(2)
            self.addCleanup(job.close)
            for rank, (line, reason) in enumerate(zip(policies, reasons)):
                jobs.append((self.start(PERF, OPENSSL_CONF=self.policy(line), **job.variables(rank)), reason))
        for process, reason in jobs:
            self.assert_fails(process, reason)

    def test_between_ranks_that_a_launcher_has_introduced(self) -> None:
        launcher = shutil.which("mpirun.mpich")
        self.assertIsNotNone(launcher, "scripts/install_deps.sh installs MPICH")
        for policies, config, reason in (
            ((ONE_CURVE, OTHER_CURVE), "on_failure=fail", "alert handshake failure"),
            ((ONE_CURVE, OTHER_CURVE), "on_failure=continue", "no suitable key share"),
            ((OLD_TLS, OLD_TLS), "on_failure=fail", "no protocols available"),
        ):
            with self.subTest(policies=policies, config=config):
                command = [*PERF, "--config", config]
                first, second = (["-n", "1", "env", f"OPENSSL_CONF={self.policy(each)}", *command] for each in policies)
                self.assert_fails(self.start([str(launcher), *first, ":", *second]), reason)

    def test_between_a_member_and_a_newcomer(self) -> None:
        with Fleet() as fleet:
            fleet.founders = 1
            member = fleet.start(0, environment={**SECRET, "OPENSSL_CONF": self.policy(ONE_CURVE)})
            fleet.works([member])
            for line, reason in (OTHER_CURVE, "alert handshake failure"), (OLD_TLS, "no protocols available"):
                newcomer = fleet.start(config="timeout=2", environment={**SECRET, "OPENSSL_CONF": self.policy(line)})
                self.assertEqual(newcomer.wait(), 3)
                self.assert_reason(newcomer.said, reason)
            fleet.until(lambda: "OpenSSL" in member.said, "the member says nothing")
            self.assert_reason(member.said, "no suitable key share")
            self.assertEqual(member.said.count("OpenSSL"), 1)

    def test_a_program_may_export_an_openssl_of_its_own(self) -> None:
        own = self.folder / "own.so"
        names = "SSL_CTX_new", "SSL_new", "SSL_read_ex"
        source = "".join(f"void {name}(void) {{ __builtin_trap(); }}" for name in names)
        subprocess.run(["cc", "-shared", "-fPIC", "-o", own, "-xc", "-"], input=source, text=True, check=True)
        process = self.start([*PERF, "--ranks", "2", "--check"], LD_PRELOAD=str(own), GOSSAMER_TIMEOUT="60")
        self.assertIn("TLS 1.3", process.communicate(timeout=HANG_SECONDS)[0])
        self.assertEqual(process.returncode, 0)

    def test_the_loader_says_why_openssl_cannot_be_loaded(self) -> None:
        for name in "libssl.so.3", "libssl.so.4", "libssl.so.1.1":
            (self.folder / name).write_text("cut")
        process = self.start([*PERF, "--ranks", "2"], LD_LIBRARY_PATH=str(self.folder))
        self.assertIn(f"{self.folder}/libssl.so.3: file too short", process.communicate(timeout=HANG_SECONDS)[0])


if __name__ == "__main__":
    unittest.main()
