"""Gossamer over Soft-RoCE:  test_rdma.py CLASS[.TEST] [CLASS.TEST…]

Boots a lab of the size that the first class wants, and runs the tests in that lab. GOSSAMER_UCX_LIBRARIES names
the folder of another UCX than the system's."""

import os
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from lab import BUILD, GOSSAMER, HANG_SECONDS, MIB, ROOT, LabTest, PromptResult, Rank, Traffic, as_user, worker

# Emulated ranks are slow to start. A configuration with timeout== goes before this variable.
os.environ["GOSSAMER_TIMEOUT"] = "90"
TIMEOUT, PEER, SYSTEM = "status 4: ", "status 5: ", "status 9: "


def perf(*arguments, size="1M"):
    return [GOSSAMER, "perf", "--check", "-n", "1", "-w", "0", "-b", "4K", "-e", size, "-f", "16", *arguments]


def conformance(*arguments):
    return [str(BUILD / "tests/rdma_conformance"), *arguments]


def kill_within_a_message(rank):
    """A rank that is merely killed is seldom in the middle of a message."""
    rank.popen.send_signal(signal.SIGSTOP)
    time.sleep(2)
    rank.popen.kill()


class Essentials(LabTest):
    """One test of each kind, for every run of CI."""

    ucx = ""  # the version that the ranks must have loaded

    def test_auto_takes_rdma_and_pins_little(self):
        traffic = Traffic()
        ranks = self.succeed([1, 2, 3], worker("sums", MIB))
        self.assert_warning(None)
        for host, rank in enumerate(ranks, 1):
            self.assert_by_verbs(traffic, host, 4 * MIB)  # three calls of 2 (n - 1) / n
            self.assert_says(rank, f"transport auto: ucx, for RDMA port rxe{host}_1:1")
            self.assert_says(rank, f"transport ucx: UCX {self.ucx}")
            self.assertIn(f"rc_verbs/rxe{host}_1:1", rank.lanes_to(host % 3))
            self.assertLess(1024 * int(re.search(r"VmPin:\s*(\d+)", rank.text).group(1)), 16e6)

    def test_little_locked_memory_means_tcp(self):
        traffic = Traffic()
        self.succeed([1, 2], as_user(8192, worker("sums", MIB)))
        self.assert_warning("ulimit -l allows 8192 KiB.* set ulimit -l unlimited.*TCP")
        self.assert_by_tcp(traffic, 1, 3 * MIB)

    def test_ports_that_lead_nowhere_mean_tcp_for_that_host(self):
        self.succeed([1, 2], worker("sums", 4))  # the hosts now know each other's hardware addresses
        self.change("cable", 2, "cut")
        traffic = Traffic()
        ranks = self.succeed([1, 2, 3], worker("sums", MIB))
        self.assert_warning("port rxe2_1:1 of rank 1 does not reach .*cables.*TCP")
        self.assert_by_tcp(traffic, 2, 4 * MIB)
        self.assertIn("rc_verbs", ranks[0].lanes_to(2))
        self.assertNotIn("verbs", ranks[0].lanes_to(1))

    def test_a_rank_of_the_same_host_dies(self):
        ranks = self.start([1, 1, 2], worker("broadcast", 4 * MIB))
        self.await_first_call()
        kill_within_a_message(ranks[1])
        self.assert_codes([1, -signal.SIGKILL, 1])
        for rank in ranks[::2]:
            self.assert_says(rank, PEER + ".*rank 1")

    def test_a_receiver_dies_during_a_rendezvous(self):
        broadcasts = worker("broadcast", 4 * MIB)
        for locked_memory, command in ("unlimited", broadcasts), ("limited", as_user(16384, broadcasts)):
            with self.subTest(locked_memory=locked_memory):
                ranks = self.start([1, 2], command, UCX_RNDV_THRESH="16k")
                self.await_first_call()
                kill_within_a_message(ranks[1])
                self.assert_codes([1, -signal.SIGKILL])
                self.assert_says(ranks[0], PEER + ".*rank 1")

    def test_survivors_with_a_cache_of_registrations_do_not_crash(self):
        for _ in range(3):
            command = worker("broadcast", 4 * MIB)
            ranks = self.start([1, 2, 2], ["env", "LD_PRELOAD=libucp.so.0", *command], UCX_RNDV_THRESH="16k")
            self.await_first_call()
            ranks[1].popen.kill()
            self.assert_codes([1, -signal.SIGKILL, 1])
            for rank in ranks[::2]:
                self.assert_says(rank, PEER + ".*rank 1")
                self.assertNotIn("not removed", rank.text)

    def test_gossip_goes_on_without_the_host_that_is_cut_off(self):
        ranks = self.start([1, 2, 3], worker("mix", MIB // 4, "on_failure=continue"))
        self.await_first_call()
        self.change("cable", 2, "cut")
        self.assert_codes([0, 1, 0])
        for rank in ranks[::2]:
            self.assertEqual(re.findall("^failed (.)$", rank.text, re.MULTILINE), ["1"], self.said())

    def test_sleepers_lose_no_event(self):
        traffic = Traffic()
        (rank,) = self.succeed([1], conformance("--test-case=conformance*", "--subcase=no event is lost*"))
        self.assert_says(rank, r"assertions: +1 \| +1 passed")
        self.assertGreater(traffic.of(1)["packets"], 1000)


class Conformance(LabTest):
    hosts = 1

    def test_the_suite_of_all_transports(self):
        traffic = Traffic()
        self.start([1], conformance("--test-case=conformance*"))[0].popen.wait()  # each case has its own deadline
        self.assert_codes([0])
        self.assertGreater(traffic.of(1)["packets"], 30 * MIB / 4200)


class Sums(LabTest):
    hosts = 4

    def check(self, hosts, command, least_bytes):
        traffic = Traffic()
        self.succeed(hosts, command)
        self.assert_warning(None)
        self.assert_by_verbs(traffic, 2, least_bytes)  # host 1 serves the rendezvous, by TCP

    def test_codecs_on_ring_and_torus(self):
        # A rank sends each of the 2^18 values at least once. Of these topk keeps 5 %, and powersgd 2 × 2 × 512.
        least_bytes = {"identity": MIB, "int8": MIB // 4, "topk:ratio=0.05": MIB // 20, "powersgd:rank=2": 8192}
        for codec, least in least_bytes.items():
            for hosts, topology in ([1, 2, 3], "ring"), ([1, 2, 3, 4], "torus:2x2"):
                with self.subTest(codec=codec, topology=topology):
                    self.check(hosts, perf("--codec", codec, "--topology", topology), least)

    def test_measured_links(self):
        self.check([1, 2, 3], perf("--topology", "auto"), MIB)

    def test_gossip(self):
        for operation in "mix", "push":
            with self.subTest(operation):
                self.check([1, 2, 3], perf("--op", operation), MIB)

    def test_a_pool(self):
        self.check([1, 2, 3, 4], worker("pool", MIB), MIB)

    def test_several_ranks_on_a_host(self):
        for config in "", "node=off":
            with self.subTest(config):
                self.check([1, 1, 2, 2], perf("--config", config), MIB)
        self.assertIn("posix", self.ranks[0].lanes_to(1))
        self.assertNotIn("verbs", self.ranks[0].lanes_to(1))


class Programs(LabTest):
    hosts = 2

    @classmethod
    def prepare(cls, folder):
        sources = [ROOT / "bindings/fortran" / name for name in ("gossamer.f90", "gossamer_mpi.F90")]
        sources.append(ROOT / "examples/fortran/heat_surrogate.f90")
        linking = [f"-L{BUILD}", "-lgossamer", f"-Wl,-rpath,{BUILD}"]
        subprocess.run(["mpifort.openmpi", "-O2", *sources, *linking, "-o", "heat_surrogate"], cwd=folder, check=True)

    def under_open_mpi(self, *command):
        self.ranks = [Rank(["lab", "openmpi", "--", *command], {})]
        self.addCleanup(self.ranks[0].end)
        self.assert_codes([0])
        return self.ranks[0]

    def test_beside_open_mpi_with_pml_ucx(self):
        traffic = Traffic()
        launcher = self.under_open_mpi(*perf("--against", "mpi"))
        self.assertIn("rc_verbs", launcher.lanes_to(1))
        self.assert_by_verbs(traffic, 1, 2 * MIB)  # Gossamer's and MPI's

    def test_the_fortran_surrogate(self):
        traffic = Traffic()
        self.under_open_mpi("./heat_surrogate", "--outer")  # fails unless the surrogate has learnt
        self.assert_by_verbs(traffic, 1, 100 * 24 * 12 // 2)  # four bits for each weight and exchange


class Mpi(LabTest):
    """transport=mpi, where Open MPI drives the ports."""

    hosts = 2

    def succeed_under_open_mpi(self, program, *arguments):
        traffic = Traffic()
        # Open MPI's UCX chooses the lanes. Left to itself, UCX 1.22 sends over TCP in this lab.
        command = ["env", "UCX_TLS=^tcp", str(BUILD / "tests" / program), *arguments]
        self.ranks = [Rank(["lab", "openmpi", "--", *command], {})]
        self.addCleanup(self.ranks[0].end)
        self.assert_codes([0])
        self.assert_by_verbs(traffic, 1, MIB)

    def test_the_laws(self):
        self.succeed_under_open_mpi("laws_mpi.openmpi", "multiple")

    def test_the_conformance_suite(self):
        self.succeed_under_open_mpi("transport_mpi.openmpi", "funneled", "conformance", "finalize")


class Pages(LabTest):
    """Free, allocate, sum. Open MPI promises to tell UCX of each munmap(), and stops when it closes its own UCX."""

    hosts = 2

    def assert_sums(self, before, after, **settings):
        """`before` and `after` MPI_Finalize, UCX's cache must be "blind" or "not blind"; "" stands for either."""
        modules = {"plm_rsh_agent": "lab ssh", "mpi_yield_when_idle": "1", "btl": "self,tcp", "osc": "^ucx", **settings}
        launch = ["lab", "on", "1", "--", "mpirun.openmpi", "--allow-run-as-root"]
        launch += ["--host", "h1,h2", "--bind-to", "none"]
        launch += [word for name, value in modules.items() for word in ("--mca", name, value)]
        self.ranks = [Rank([*launch, str(BUILD / "tests/fresh_pages_at_finalize.openmpi")], {})]
        self.addCleanup(self.ranks[0].end)
        self.assert_codes([0])
        self.assert_says(self.ranks[0], f"before: 0 wrong, {before}")
        self.assert_says(self.ranks[0], f"after: 0 wrong, {after}")

    def test_open_mpi_takes_ucx(self):
        self.assert_sums("not blind", "blind", pml="ucx", pml_ucx_tls="any", pml_ucx_devices="any")

    def test_open_mpi_takes_ucx_and_leaves_it_the_hooks(self):
        ucx = {"pml": "ucx", "pml_ucx_tls": "any", "pml_ucx_devices": "any"}
        self.assert_sums("", "", **ucx, opal_common_ucx_opal_mem_hooks="0")

    def test_open_mpi_looks_at_ucx_and_takes_tcp(self):
        self.assert_sums("blind", "blind", pml="^cm")

    def test_open_mpi_keeps_ucx_for_windows_only(self):
        self.assert_sums("", "", pml="ob1", osc="ucx")

    def test_open_mpi_loads_no_ucx(self):
        self.assert_sums("not blind", "not blind", pml="ob1")


class Libfabric(LabTest):
    """Open MPI over libfabric has a cache of registrations, which UCX's hooks on munmap() would leave stale."""

    hosts = 1

    def succeed_over_libfabric(self, *arguments, **variables):
        # Soft-RoCE allows only short completion queues.
        variables.update(FI_PROVIDER="verbs,ofi_rxm", FI_UNIVERSE_SIZE="4", FI_LOG_LEVEL="info", FI_LOG_SUBSYS="mr")
        modules = {"pml": "cm", "mtl": "ofi", "btl": "self", "osc": "pt2pt", "coll": "basic,libnbc,self"}
        modules.update(oob_tcp_if_include="lo", mtl_ofi_provider_include="verbs")
        launch = ["mpirun.openmpi", "--allow-run-as-root", "--oversubscribe", "-n", "2"]
        launch += [word for name, value in modules.items() for word in ("--mca", name, value)]
        launch += [word for name, value in variables.items() for word in ("-x", f"{name}={value}")]
        # The job runs outside the hosts, since the kernel's connection manager does not serve their namespaces.
        local = ["unshare", "--uts", "sh", "-c", 'hostname localhost && exec "$@"', "sh"]
        self.ranks = [Rank([*local, *launch, str(BUILD / "tests/fresh_pages.openmpi"), *arguments], {})]
        self.addCleanup(self.ranks[0].end)
        self.assert_codes([0])
        self.assert_says(self.ranks[0], "MR cache stats: searches [1-9]")
        return self.ranks[0]

    def test_beside_the_preload(self):
        preload = BUILD / "bindings/libgossamer_pmpi.openmpi.so"
        job = self.succeed_over_libfabric(LD_PRELOAD=preload, GOSSAMER_PMPI_MIN="1000", GOSSAMER_PMPI_REPORT="1")
        self.assert_says(job, "fresh_pages.* Gossamer")

    def test_beside_sums_by_verbs(self):
        self.succeed_over_libfabric("transport=ucx:tls=rc_verbs node=off")


class Rails(LabTest):
    rails = 3

    def test_ranks_on_separate_rails_take_the_same_rail(self):
        traffic = Traffic()
        ranks = self.succeed([1, 1, 2, 2], as_user(16384, worker("sums", MIB, "node=off")))
        self.assert_warning(None)
        self.assertEqual([rank.port() for rank in ranks[1:3]], ["rxe1_1:1", "rxe2_1:1"])
        self.assert_by_verbs(traffic, 2, 3 * MIB)
        self.assertLess(1024 * int(re.search(r"VmPin:\s*(\d+)", ranks[0].text).group(1)), 8 * MIB)

    def test_ranks_are_spread_over_the_ports_of_one_network(self):
        self.join_rails()
        traffic = Traffic()
        ranks = self.succeed([1, 1, 1, 2, 2, 2], worker("sums", MIB, "topology=complete node=off"))
        self.assert_warning(None)
        ports = [f"rxe{host}_{rail}:1" for host in (1, 2) for rail in (1, 2, 3)]
        self.assertEqual([rank.port() for rank in ranks], ports)
        self.assertGreaterEqual(sum(traffic.of(2, rail)["roce_bytes"] for rail in (1, 2, 3)), 3 * MIB)
        self.assertLess(traffic.of(2)["tcp_bytes"], 100_000)

    def test_only_one_rank_of_a_host_opens_all_ports(self):
        ranks = self.succeed([1, 1, 2, 2], worker("sums", 4), UCX_LOG_LEVEL="debug")
        for rank, ports in zip(ranks, (3, 1, 3, 1)):
            self.assertEqual(len(set(re.findall(r"using ud_verbs/(rxe\S*)", rank.text))), ports, self.said())

    def test_a_port_that_is_down_keeps_its_place(self):
        self.change("port", 2, "down", 1)
        traffic = Traffic()
        self.succeed([1, 2, 3], worker("sums", MIB))
        self.assert_warning("port rxe2_1:1 of rank 1 has no link.*other RDMA ports")
        self.assert_by_verbs(traffic, 2, 4 * MIB, rail=2)

    def test_a_host_without_a_working_rail_takes_tcp(self):
        for rail in 1, 2, 3:
            self.change("cable", 2, "cut", rail)
        ranks = self.succeed([1, 2, 3], worker("sums", MIB, "timeout==20"))
        self.assert_warning("port rxe2_.:1 of rank 1 does not reach.*between them use TCP")
        self.assertIn("rc_verbs", ranks[0].lanes_to(2))

    def test_all_members_move_to_another_rail_when_a_cable_is_cut(self):
        ranks = self.start([1, 2, 3], worker("steps", MIB // 4, "on_failure=shrink patience=10 timeout==30"))
        self.await_first_call()
        self.change("cable", 2, "cut")
        traffic, deadline = Traffic(), time.monotonic() + HANG_SECONDS
        while traffic.of(2, rail=2)["roce_bytes"] < MIB:
            self.assertLess(time.monotonic(), deadline, self.said())
            self.assertEqual([rank.popen.poll() for rank in ranks], [None] * 3, self.said())
            time.sleep(1)

    def test_a_dead_rail_is_left_out(self):
        for dead, working in (2, 1), (1, 2):
            with self.subTest(dead=dead):
                self.change("cable", 2, "cut", dead)
                traffic = Traffic()
                self.succeed([1, 2, 3], worker("sums", MIB))
                self.assert_warning(f"port rxe._{dead}:1 .* does not reach.*other RDMA ports")
                self.assert_by_verbs(traffic, 2, 4 * MIB, working)
                self.doCleanups()

    def test_an_ip_device_means_its_port(self):
        traffic = Traffic()
        self.succeed([1, 2], worker("sums", MIB, "interface=eth{host}_2"))
        self.assert_warning(None)
        self.assert_by_verbs(traffic, 1, 3 * MIB, rail=2)
        self.assertEqual(traffic.of(1, rail=1)["packets"], 0)

    def test_info_shows_ports_and_locked_memory(self):
        self.change("port", 1, "down", 2)
        (rank,) = self.succeed([1], as_user(8192, [GOSSAMER, "info"]))
        self.assert_says(rank, "port rxe1_1:1: ACTIVE, Ethernet, IP devices eth1_1\n *port rxe1_2:1: DOWN")
        self.assert_says(rank, r"locked memory \(ulimit -l\): 8192 KiB; too little")
        (rank,) = self.succeed([1], [GOSSAMER, "info"])
        self.assert_says(rank, "transport auto: ucx, for RDMA port rxe1_1:1")


class Choice(LabTest):
    hosts = 2
    by_name = (
        ("interface=rxe{host}_1:1", {}),
        ("transport=ucx:tls=rc_verbs", {}),
        ("", {"UCX_TLS": "rc,sm"}),
        ("", {"UCX_NET_DEVICES": "rxe{host}_1:1"}),
    )

    def assert_refusal(self, cause):
        self.assert_codes([1, 1])
        for rank in self.ranks:
            self.assert_says(rank, f"{SYSTEM}.*asks for RDMA, but .*{cause}")

    def test_rdma_by_name_works(self):
        for config, environment in (*self.by_name, ("transport=ucx", {}), ("transport=ucx:tls=ud", {})):
            with self.subTest(config=config, environment=environment):
                traffic = Traffic()
                self.succeed([1, 2], worker("sums", MIB // 4, config), **environment)
                self.assert_warning(None)
                self.assert_by_verbs(traffic, 1, 3 * MIB // 4)

    def test_rdma_by_name_is_refused_without_locked_memory(self):
        for config, environment in self.by_name:
            with self.subTest(config=config, environment=environment):
                self.start([1, 2], as_user(64, worker("sums", 4, config)), **environment)
                self.assert_refusal("ulimit -l allows 64 KiB")

    def test_rdma_by_name_is_refused_where_ports_lead_nowhere(self):
        self.change("cable", 2, "cut")
        self.start([1, 2], worker("sums", 4, "interface=rxe{host}_1:1"))
        self.assert_refusal("does not reach")

    def test_ports_that_lead_nowhere_mean_tcp(self):
        self.change("cable", 2, "cut")
        for transport in "auto", "ucx":
            with self.subTest(transport):
                traffic = Traffic()
                self.succeed([1, 2], worker("sums", MIB, f"transport={transport}"))
                self.assert_warning("does not reach.*All ranks use TCP")
                self.assert_by_tcp(traffic, 1, 3 * MIB)

    def test_a_host_that_cannot_use_its_port_means_tcp(self):
        for what, state, cause in (
            ("devices", "sysfs", "uverbs. cannot be opened.*--device"),
            ("devices", "none", "no port with a link"),
            ("port", "down", "no port with a link"),
        ):
            with self.subTest(state):
                self.change(what, 2, state)
                ranks = self.succeed([1, 2], worker("sums", 4))
                self.assert_warning(f"rank 1 has no RDMA: .*{cause}")
                self.assertNotIn("RDMA port", ranks[1].text)
                self.doCleanups()

    def test_datagrams_that_ucx_drops_mean_tcp(self):
        ranks = self.succeed([1, 2], worker("sums", 4), UCX_UD_VERBS_ETH_DGID_CHECK="y")
        if Essentials.ucx:  # the newest UCX delivers the datagrams that Debian's UCX drops
            self.assertIn("rc_verbs", ranks[0].lanes_to(1))
        self.assert_warning(None if Essentials.ucx else "does not reach.*All ranks use TCP")

    def test_whoever_asks_for_tcp_gets_no_warning(self):
        for config, environment in ("transport=tcp", {}), ("", {"UCX_TLS": "^ib"}), ("", {"UCX_TLS": "^rc,ud"}):
            with self.subTest(config=config, environment=environment):
                traffic = Traffic()
                self.succeed([1, 2], as_user(64, worker("sums", MIB, config)), **environment)
                self.assert_warning(None)
                self.assert_by_tcp(traffic, 1, 3 * MIB)

    def test_settings_of_ucx_that_leave_rdma_on(self):
        for environment in (
            {"UCX_TLS": "^ud"},
            {"UCX_NET_DEVICES": "rxe{host}_[0-3]:1"},
            {"UCX_NET_DEVICES": "^mlx5_[0-3]:1"},
        ):
            with self.subTest(environment):
                traffic = Traffic()
                ranks = self.succeed([1, 2], worker("sums", MIB // 4), **environment)
                self.assert_warning(None)
                self.assert_by_verbs(traffic, 1, 3 * MIB // 4)
                self.assertIn("rc_verbs", ranks[0].lanes_to(1))

    def test_settings_of_ucx_that_prevent_rdma_are_named(self):
        self.succeed([1, 2], worker("sums", 4), UCX_TLS="^ud,ud:aux")
        self.assert_warning("UCX_TLS=.ud,ud:aux leaves out the datagrams.*All ranks use TCP")
        self.start([1, 2], worker("sums", 4), UCX_NET_DEVICES="mlx5_[0-3]:1")
        self.assert_refusal("its host has no such RDMA port")

    def test_a_transport_that_the_adapter_lacks_means_tcp(self):
        self.succeed([1, 2], worker("sums", 4), UCX_TLS="dc,tcp")
        self.assert_warning("UCX cannot use port rxe1_1:1 by the transports dc,tcp")

    def test_a_port_may_be_named_on_one_host(self):
        self.succeed([1, 1], worker("sums", MIB, "interface=rxe1_1:1 on_failure=continue"))
        self.succeed([1, 1], worker("sums", MIB, "on_failure=shrink patience=10"), UCX_NET_DEVICES="rxe1_1:1")
        ranks = self.succeed([1, 1], worker("sums", MIB, "transport=ucx:tls=rc"))
        self.assertIn("rc_verbs", ranks[0].lanes_to(1))


class Stalls(LabTest):
    def test_a_rank_may_stop_for_longer_than_ucx_would_wait(self):
        ranks = self.start([1, 2], worker("loop", MIB, "timeout==300"))
        self.await_first_call()
        ranks[1].popen.send_signal(signal.SIGSTOP)
        time.sleep(60)  # UCX's own keepalive gives up after 50 s
        ranks[1].popen.send_signal(signal.SIGCONT)
        self.assert_codes([0, 0])

    def test_a_rank_that_stops_is_named_after_the_timeout(self):
        for hosts in [1, 1, 2], [1, 2, 3]:
            with self.subTest(hosts=hosts):
                ranks = self.start(hosts, worker("broadcast", 4 * MIB, "timeout==20"))
                self.await_first_call()
                ranks[1].popen.send_signal(signal.SIGSTOP)
                ranks[0].wait(), ranks[2].wait()
                ranks[1].popen.kill()
                self.assert_codes([1, -signal.SIGKILL, 1])
                self.assert_says(ranks[0], TIMEOUT + ".*rank 1 did not answer")

    def test_a_rank_dies(self):
        for hosts, command, code in (
            ([1, 2, 3], worker("loop", 4 * MIB), 1),
            ([1, 1, 2], worker("loop", 4 * MIB, "node=off"), 1),
            ([1, 1, 2], worker("broadcast", 4 * MIB, "transport=ucx"), 1),
            ([1, 2, 3], worker("mix", MIB, "on_failure=continue"), 0),
            ([1, 2, 3], worker("steps", MIB, "on_failure=shrink patience=10"), 0),
        ):
            with self.subTest(hosts=hosts, command=command[1:]):
                ranks = self.start(hosts, command)
                self.await_first_call()
                kill_within_a_message(ranks[1])
                self.assert_codes([code, -signal.SIGKILL, code])

    def test_the_members_go_on_without_a_member_that_stops(self):
        ranks = self.start([1, 2, 3], worker("steps", 4 * MIB, "on_failure=shrink patience=10"))
        self.await_first_call()
        ranks[1].popen.send_signal(signal.SIGSTOP)
        ranks[0].wait(), ranks[2].wait()
        ranks[1].popen.kill()
        self.assert_codes([0, -signal.SIGKILL, 0])

    def test_an_endpoint_closes_while_its_peer_never_answers(self):
        (rank,) = self.succeed([1], conformance("--test-case=*never answers*"))
        self.assert_says(rank, r"test cases: +1 \| +1 passed")


class Cuts(LabTest):
    hosts = 4

    def cut(self, hosts, command, change=("cable", 2, "cut")):
        self.start(hosts, command)
        self.await_first_call()
        self.change(*change)
        return self.ranks

    def test_all_ranks_name_the_rank_that_is_cut_off(self):
        for change in ("cable", 1, "cut"), ("port", 1, "down"):
            with self.subTest(change):
                ranks = self.cut([1, 2, 3], worker("loop", MIB), change)
                self.assert_codes([1, 1, 1])
                for rank in ranks:
                    self.assert_says(rank, PEER + "(the communicator has failed: )?rank 0: connection lost")
                self.doCleanups()

    def test_the_members_go_on_without_the_host_that_is_cut_off(self):
        for config in "", "interface=rxe{host}_1:1":
            with self.subTest(config):
                command = worker("steps", MIB // 4, f"on_failure=shrink patience=10 {config}")
                ranks = self.cut([1, 2, 3], as_user(16384, command))  # for the old view and the new view
                self.assert_codes([0, 1, 0])
                self.assert_says(ranks[1], SYSTEM + ".*port rxe2_1:1 of rank 1 does not reach")
                self.assert_says(ranks[0], "members 2")
                self.doCleanups()

    def test_the_members_go_on_when_only_their_last_messages_are_lost(self):
        """Ranks 0 and 2 have their sums. Rank 1 has nothing more to send, and so cannot notice the cut."""
        ranks = self.start([1, 2, 3], worker("early", 4, "on_failure=shrink patience=10"))
        self.await_first_call()
        time.sleep(1)  # for the messages of rank 1; an earlier cut is the easier case
        self.change("cable", 2, "cut")
        self.assert_codes([0, 1, 0])
        self.assert_says(ranks[0], "members 2")

    def test_gossip_goes_on_where_each_rank_has_one_neighbour_on_another_host(self):
        ranks = self.cut([1, 2, 2, 3], worker("mix", MIB // 4, "on_failure=continue node=off"))
        self.assert_codes([0, 1, 1, 0])
        for rank in ranks[::3]:
            self.assertLessEqual(set(re.findall("^failed (.)$", rank.text, re.MULTILINE)), {"1", "2"}, self.said())

    def test_gossip_goes_on_when_a_cut_follows_a_death(self):
        ranks = self.start([1, 2, 3, 4], worker("mix", MIB // 4, "on_failure=continue topology=complete"))
        self.await_first_call()
        ranks[1].popen.kill()
        self.change("cable", 1, "cut")
        self.assert_codes([1, -signal.SIGKILL, 0, 0])

    def test_of_two_ranks_one_goes_on(self):
        self.cut([1, 2], worker("mix", MIB // 4, "on_failure=continue"))
        self.assertEqual(sorted(self.codes()), [0, 1], self.said())


class Memory(LabTest):
    hosts = 2

    def test_limited_locked_memory_takes_calls_of_any_size(self):
        traffic = Traffic()
        ranks = self.succeed([1, 2], as_user(16384, worker("sums", 20 * MIB)), UCX_MAX_RNDV_RAILS="1")
        self.assert_warning(None)
        self.assert_by_verbs(traffic, 1, 60 * MIB)
        self.assertLess(1024 * int(re.search(r"VmPin:\s*(\d+)", ranks[0].text).group(1)), 16e6)

    def test_buffers_that_are_freed_remapped_or_forked(self):
        for mode in "remap", "fork":
            with self.subTest(mode):
                traffic = Traffic()
                self.succeed([1, 2], worker(mode, MIB))
                self.assert_by_verbs(traffic, 1, 3 * MIB)

    def test_the_cure_for_mremap(self):
        self.succeed([1, 2], worker("mremap", MIB), UCX_RCACHE_ENABLE="n")


def use_ucx(libraries):
    if libraries:
        os.environ["LD_LIBRARY_PATH"] = libraries
        version = subprocess.check_output([f"{libraries}/../bin/ucx_info", "-v"], text=True)
        Essentials.ucx = re.search(r"[Vv]ersion[:=] ?([\d.]+)", version).group(1)


def boot(names):
    first = globals()[names[0].split(".")[0]]
    with tempfile.TemporaryDirectory() as folder:
        first.prepare(folder)
        size = ["-n", str(first.hosts), "-r", str(first.rails)]
        command = [sys.executable, "-B", os.path.abspath(__file__), *names]
        return subprocess.call([ROOT / "scripts/labs/rdmalab.sh", *size, "script", "--", *command], cwd=folder)


if __name__ == "__main__":
    if "LAB_HOSTS" in os.environ:
        use_ucx(os.environ.pop("GOSSAMER_UCX_LIBRARIES", ""))
        unittest.main(testRunner=unittest.TextTestRunner(verbosity=2, resultclass=PromptResult))
    sys.exit(boot(sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
