"""With default settings a job lets no other user in, listens no wider than it must, and encrypts where it must.

The tests run in a network namespace of their own. Exit code 77 where there can be none.
"""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HANG_SECONDS = 120
PRIVATE, OTHER = "10.78.0.1", "10.79.0.1"
RENDEZVOUS, MEMBERS = 29600, 29610
OWN_PORTS = range(RENDEZVOUS, 29630)  # Other ports may be those of MPI or PyTorch.
CONFIG = "job=train transport=tcp:ports=29620-29629 node=off timeout=100"
GROUP = f"{CONFIG} on_failure=shrink patience=30"
STRANGER = "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"
READ_ONLY = "/proc"  # Not even root can make a file there.
COPY = "scp -p ~/.gossamer_secret HOST:"
BY_HAND = {"MASTER_ADDR": PRIVATE, "MASTER_PORT": str(RENDEZVOUS), "WORLD_SIZE": "2"}


def shell(script):
    return subprocess.check_output(["bash", "-ec", script], text=True)


class Process:
    def __init__(self, command, log, variables):
        self.log = log
        with log.open("w") as out:
            options = {"stdin": subprocess.DEVNULL, "stdout": out, "stderr": out, "cwd": log.parent}
            self.popen = subprocess.Popen([*map(str, command)], env={**os.environ, **variables}, **options)

    @property
    def said(self):
        return self.log.read_text()

    def wait(self):
        return self.popen.wait(HANG_SECONDS)

    def end(self):
        self.popen.terminate()
        self.wait()


class Case(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder.chmod(0o755)
        self.home, self.other_home = self.folder / "home", self.folder / "other"
        for each in self.home, self.other_home:
            each.mkdir(0o700)
        os.chown(self.other_home, 65534, 65534)
        self.processes = []

    def worker(self, config, way="environment", folder=None):
        return sys.executable, "-B", shared / "closed_worker.py", way, config, folder or self.folder

    def start(self, command, **variables):
        log = self.folder / f"{len(self.processes)}.log"
        self.processes.append(Process(command, log, {"HOME": str(self.home), "WEIGHT": "7.25", **variables}))
        self.addCleanup(self.processes[-1].end)
        return self.processes[-1]

    def stranger(self, config, **variables):
        for name in "come", "stop":
            (self.other_home / name).touch()
        command = *STRANGER, *self.worker(config, folder=self.other_home)
        return self.start(command, HOME=str(self.other_home), WEIGHT="1000", **variables)

    def until(self, holds):
        deadline = time.monotonic() + HANG_SECONDS
        while not holds():
            self.assertLess(time.monotonic(), deadline, [each.said for each in self.processes])
            time.sleep(0.02)

    def begun(self, job, ranks=2):
        (self.folder / "come").touch()
        self.until(lambda: sum(each.said.count("begins") for each in job) == ranks)

    def ends_alone(self, job, ranks=2):
        (self.folder / "stop").touch()
        self.assertEqual([each.wait() for each in job], [0] * len(job), [each.said for each in job])
        self.assertEqual(re.findall(r"ends with (.*)", "".join(each.said for each in job)), [str(7.25 * ranks)] * ranks)

    @staticmethod
    def listeners(ports=OWN_PORTS):
        places = [line.split()[3].rpartition(":") for line in shell("ss -ltnH").splitlines()]
        return {(address, int(port)) for address, _, port in places if int(port) in ports}

    def addresses(self, ports=OWN_PORTS):
        return {address for address, _ in self.listeners(ports)}


class Strangers(Case):
    def stranger_gets_nothing(self):
        """Another user has the job's name, and tries each of its ports as a rank and as a newcomer."""
        strangers = []
        for address, port in self.listeners():
            address = PRIVATE if address == "*" else address
            variables = {**BY_HAND, "MASTER_ADDR": address, "MASTER_PORT": str(port), "RANK": "1"}
            strangers.append(self.stranger(CONFIG, GOSSAMER_TIMEOUT="1", **variables))
            strangers.append(self.stranger(f"{GROUP} meet={address}:{port}", GOSSAMER_TIMEOUT="1"))
        self.assertTrue(strangers)
        for each in strangers:
            self.assertEqual(each.wait(), 1, each.said)
            self.assertRegex(each.said, "has another secret|has no secret|did not answer|no member of this job")
            self.assertNotRegex(each.said, "7[.]25|begins")

    def is_closed_at_its_start_and_later(self, job):
        self.until(lambda: self.listeners([RENDEZVOUS]))
        self.stranger_gets_nothing()
        self.is_closed(job)
        self.assertEqual((self.home / ".gossamer_secret").stat().st_mode & 0o777, 0o600)

    def is_closed(self, job):
        self.begun(job)
        self.stranger_gets_nothing()
        self.ends_alone(job)

    def is_closed_without_a_home(self, *launcher, way):
        job = [self.start([*launcher, *self.worker(CONFIG, way)], HOME=READ_ONLY)]
        self.begun(job)
        self.assertEqual(self.addresses(), {"127.0.0.1"})
        self.is_closed(job)
        self.assertNotRegex(job[0].said, "TLS|warning")

    def test_by_a_script(self):
        self.is_closed_at_its_start_and_later([self.start(self.worker(CONFIG), RANK=rank, **BY_HAND) for rank in "01"])

    def test_a_group_by_a_script(self):
        worker = self.worker(f"{GROUP} meet={PRIVATE}:{MEMBERS}")
        self.is_closed_at_its_start_and_later([self.start(worker, RANK=rank, **BY_HAND) for rank in "01"])

    def test_by_torchrun(self):
        launcher = sys.executable, "-m", "torch.distributed.run", "--redirects=9:1", "--tee=9:1", "--no_python"
        worker = self.worker(f"{CONFIG} port={RENDEZVOUS}")
        job = [self.start([*launcher, "--nproc_per_node=2", f"--master_addr={PRIVATE}", *worker])]
        self.until(lambda: self.listeners([RENDEZVOUS]))
        self.assertEqual(self.addresses(), {"127.0.0.1"})
        self.is_closed_at_its_start_and_later(job)

    def test_by_a_process_group(self):
        variables = {**BY_HAND, "MASTER_PORT": "29500", "HOME": READ_ONLY, "GLOO_SOCKET_IFNAME": "lo"}
        self.is_closed([self.start(self.worker(CONFIG, "gloo"), RANK=rank, **variables) for rank in "01"])

    def test_by_mpi(self):
        self.is_closed_without_a_home("mpirun.openmpi", "-n", 2, way="mpi")

    def test_by_an_all_gather_of_the_program(self):
        self.is_closed_without_a_home("mpirun.openmpi", "-n", 2, way="own")

    def test_by_pmix(self):
        self.is_closed_without_a_home("mpirun.openmpi", "-n", 2, way="environment")

    def test_by_pmi(self):
        self.is_closed_without_a_home("mpirun.mpich", "-n", 2, way="environment")

    def test_a_group_by_mpi(self):
        worker = self.worker(f"{GROUP} meet={PRIVATE}:{MEMBERS}", "mpi")
        self.is_closed([self.start(["mpirun.openmpi", "-n", 2, *worker])])

    def test_by_the_command(self):
        perf = os.environ["GOSSAMER_COMMAND"], "perf", "--transport", "tcp:ports=29620-29629"
        for launcher, ranks in ((), ("--ranks", 2)), (("mpirun.openmpi", "-n", 2), ()), (("mpirun.mpich", "-n", 2), ()):
            job = self.start([*launcher, *perf, *ranks, "--end", 64, "--check"], HOME=READ_ONLY)
            self.assertEqual(job.wait(), 0, job.said)
        endless = "--ranks", 2, "--config", "job=train node=off", "-n", 10**6, "--begin", "1M", "--end", "1M"
        job = self.start(["setsid", "nice", *perf, *endless], HOME=READ_ONLY)
        self.addCleanup(os.killpg, job.popen.pid, signal.SIGKILL)
        self.until(lambda: len(self.listeners()) == 2)
        self.assertEqual(self.addresses(range(1 << 16)), {"127.0.0.1"})
        self.stranger_gets_nothing()
        self.assertIsNone(job.popen.poll(), job.said)

    def test_a_founder_passes_over_the_group_of_another_user(self):
        config, alone = f"{GROUP} meet={PRIVATE}:{MEMBERS}", {**BY_HAND, "RANK": "0", "WORLD_SIZE": "1"}
        job = [self.start(self.worker(config), **alone)]
        self.begun(job, 1)
        other = self.stranger(config, **alone)
        self.assertEqual(other.wait(), 0, other.said)
        self.assertIn("begins with 1000.0 among 1", other.said)
        job.append(self.start(self.worker(config), WEIGHT="2"))
        self.until(lambda: "begins with 7.25" in job[1].said)

    def test_an_open_job_takes_anybody(self):
        job = [self.start(self.worker(f"{CONFIG} secret_file=none"), RANK="0", HOME=READ_ONLY, **BY_HAND)]
        other = self.stranger(f"{CONFIG} secret_file=none", RANK="1", **BY_HAND)
        self.assertEqual([other.wait(), job[0].wait()], [0, 0])
        self.assertIn("ends with 1007.25", other.said)


class Refusals(Case):
    def test_a_refused_rank_gets_the_cure_and_nothing_of_the_job_and_rank_0_counts_it(self):
        for place in BY_HAND, {**BY_HAND, "TORCHELASTIC_USE_AGENT_STORE": "True"}:  # The second derives its ports.
            root = self.start(self.worker("job=melt7 timeout=1000"), RANK="0", **place)
            for other in [self.stranger("timeout=1000", RANK="1", **place) for _ in range(2)]:
                self.assertEqual(other.wait(), 1)
                self.assertRegex(other.said, f"another secret.*{COPY}.*GOSSAMER_SECRET")
                self.assertNotIn("melt7", other.said)
            self.until(lambda root=root: re.search("has waited.*2 callers have been refused", root.said))
            (self.folder / "come").touch()
            self.ends_alone([root, self.start(self.worker("job=melt7"), RANK="1", **place)])

    def test_an_open_job_does_not_tell_its_name_either(self):
        self.start(self.worker("job=melt7 secret_file=none"), RANK="0", **BY_HAND)
        other = self.stranger("secret_file=none", RANK="1", **BY_HAND)
        self.assertEqual(other.wait(), 1)
        self.assertIn("belongs to another job", other.said)
        self.assertNotIn("melt7", other.said)

    def test_a_rank_that_cannot_make_the_file_waits_for_nobody(self):
        for config in "timeout=1000", "timeout=1000 on_failure=shrink":
            rank = self.start(self.worker(config), RANK="0", HOME=READ_ONLY, **BY_HAND)
            self.assertEqual(rank.wait(), 1)
            self.assertRegex(rank.said, f"cannot be made.*{COPY}.*GOSSAMER_SECRET")

    def test_a_file_that_another_user_has_planted_is_refused(self):
        planted = self.home / ".gossamer_secret"
        planted.write_text("a text that the other user knows")
        planted.chmod(0o600)
        os.chown(planted, 65534, 65534)
        rank = self.start(self.worker(""), RANK="0", **BY_HAND)
        self.assertEqual(rank.wait(), 1)
        self.assertIn("belongs to user 65534", rank.said)

    def test_a_container_takes_the_text_of_the_file(self):
        job = [self.start(self.worker(CONFIG), RANK="0", **BY_HAND)]
        self.until(self.listeners)
        text = (self.home / ".gossamer_secret").read_text()
        job.append(self.start(self.worker(CONFIG), RANK="1", HOME=READ_ONLY, GOSSAMER_SECRET=text, **BY_HAND))
        self.begun(job)
        self.ends_alone(job)


class Listeners(Case):
    def test_a_group_listens_at_its_interface_and_its_file_is_private(self):
        config = f"{GROUP} interface=private meet={self.folder}/members"
        job = [self.start(self.worker(config), RANK="0", WORLD_SIZE="1")]
        self.begun(job, 1)
        self.assertEqual(self.addresses(range(1 << 16)), {"127.0.0.1", PRIVATE})
        self.until((self.folder / "members").exists)
        self.assertEqual((self.folder / "members").stat().st_mode & 0o777, 0o600)
        self.assertNotIn(OTHER, (self.folder / "members").read_text())

    def test_a_newcomer_finds_a_group_where_it_is_told_to_call_whatever_the_interface(self):
        config = f"{GROUP} interface=private meet={OTHER}:{MEMBERS}"
        self.begun([self.start(self.worker(config), RANK="0", WORLD_SIZE="1")], 1)
        newcomer = self.start(self.worker(config), WEIGHT="2")
        self.until(lambda: "begins with 7.25" in newcomer.said)

    def test_a_job_on_one_host_listens_on_the_loopback_under_any_transport(self):
        for config in "", "on_failure=continue", "on_failure=continue transport=ucx", "transport=tcp interface=private":
            with self.subTest(config):
                job = [self.start(self.worker(f"node=off {config}"), RANK=rank, **BY_HAND) for rank in "01"]
                self.begun(job)
                self.assertLessEqual(self.addresses(range(1 << 16)), {"127.0.0.1"})
                self.ends_alone(job)
                (self.folder / "stop").unlink()

    def test_the_rendezvous_listens_at_the_address_of_its_name(self):
        for line, expected in (f"{OTHER} ada", {OTHER}), ("127.0.1.1 ada", {"*", "0.0.0.0"}):
            (self.folder / "hosts").write_text(line)
            with_names = "unshare", "--mount", "sh", "-c", 'mount --bind hosts /etc/hosts && exec "$@"', "sh"
            root = self.start([*with_names, *self.worker(CONFIG)], RANK="0", **{**BY_HAND, "MASTER_ADDR": "ada"})
            self.until(self.listeners)
            self.assertLessEqual(self.addresses(), expected)
            root.end()


class Hosts(Case):
    def make_hosts(self, subnet):
        self.lab = f"closed{os.getpid()}"
        self.netlab = ROOT / "scripts/labs/netlab.sh", "-l", self.lab, "-s", subnet
        subprocess.run([*self.netlab, "up", "2", "none"], check=True)
        self.addCleanup(subprocess.run, [*self.netlab, "down"], check=True)
        (self.folder / "come").touch()

    def encrypts(self, launcher, config=""):
        (self.folder / "stop").touch()
        job = self.start([*self.netlab, launcher, 2, "--", *self.worker(config)], MASTER_ADDR="")
        self.ends_alone([job])
        self.assertNotIn("warning", job.said)
        self.assertIn(job.said.count("TLS 1.3"), (0, 2))
        return "TLS 1.3" in job.said

    def launched(self, config=""):
        return self.encrypts("mpirun", f"bootstrap=pmi {config}")

    def test_between_private_addresses_data_are_as_open_as_the_start(self):
        self.make_hosts("10.77.0")
        self.assertEqual([self.launched(), self.launched("on_failure=continue")], [False, False])
        self.assertEqual([self.launched("encrypt=on"), self.launched("on_failure=shrink")], [True, True])
        self.assertEqual([self.encrypts("run"), self.encrypts("run", "on_failure=continue")], [True, True])
        self.assertEqual([self.encrypts("run", "encrypt=off"), self.encrypts("run", "transport=ucx")], [False, False])

    def test_between_public_addresses_data_are_encrypted(self):
        self.make_hosts("198.51.100")
        self.assertEqual([self.launched(), self.launched("on_failure=continue")], [True, True])
        self.assertFalse(self.launched("encrypt=off"))

    def test_it_is_enough_that_the_callee_sees_a_public_address(self):
        self.make_hosts("10.77.0")
        for host, own, other in (0, 1, 2), (1, 2, 1):
            inside = f"ip netns exec gosslab-{self.lab}-h{host}"
            shell(f"""{inside} ip route add 198.51.100.{other} via 10.77.0.{other}
                {inside} nft 'add table ip nat; add chain ip nat out {{ type nat hook postrouting priority 100; }};
                              add rule ip nat out ip daddr 10.77.0.{other} snat to 198.51.100.{own}'""")
        self.assertEqual([self.launched(), self.launched("on_failure=continue")], [True, True])

    def test_ranks_listen_only_at_their_interface(self):
        self.make_hosts("10.77.0")
        inside = f"ip netns exec gosslab-{self.lab}-h0"
        shell(f"{inside} ip link add wide up type veth; {inside} ip address add {OTHER}/24 dev wide")
        for config in "", "on_failure=continue", "on_failure=shrink":
            job = [self.start([*self.netlab, "run", 2, "--", *self.worker(f"interface=eth0 {config}")])]
            self.begun(job)
            places = {line.split()[3].rpartition(":")[0] for line in shell(f"{inside} ss -ltnH").splitlines()}
            self.assertEqual(places, {"127.0.0.1", "10.77.0.1"})
            self.ends_alone(job)
            (self.folder / "stop").unlink()


if __name__ == "__main__":
    if "IS_IN_OWN_NETWORK" not in os.environ:
        if os.geteuid() != 0 or subprocess.run(["unshare", "--net", "--mount", "true"]).returncode != 0:
            sys.exit(77)
        os.environ["IS_IN_OWN_NETWORK"] = "1"
        os.execvp("unshare", ["unshare", "--net", sys.executable, "-B", *sys.argv])
    shell(f"""ip link set lo up; ip link add private up type veth peer name other; ip link set other up
        ip address add {PRIVATE}/24 dev private; ip address add {OTHER}/24 dev other""")
    with tempfile.TemporaryDirectory() as name:  # The other user may not be allowed into the checkout.
        shared = Path(name)
        shutil.copy(Path(__file__).with_name("closed_worker.py"), shared)
        shutil.copy(os.environ["GOSSAMER_LIBRARY"], shared / "libgossamer.so")
        shutil.copytree(ROOT / "bindings/python/gossamer", shared / "gossamer")
        shell(f"chmod -R a+rX {shared}")
        os.environ["GOSSAMER_LIBRARY"] = str(shared / "libgossamer.so")
        unittest.main()
