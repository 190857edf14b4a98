"""What jobs meet on a real host: NUMA nodes, a container, limits, lost packets, and another placement or folder.

The tests run in namespaces of their own. Exit code 77 where there can be none."""

import ctypes
import functools
import json
import os
import pickle
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import gossamer
import numpy

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

RING = "min_compress=0 topology=ring weights=auto"  # as under earlier_checkpoint()
NEW_HOST_NAME = 0x04000000
CORES = sorted(os.sched_getaffinity(0))


def run(size, body):
    """Returns body(rank) of all ranks, which are processes, and their warnings and errors."""
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile("a+") as log:

        def work(rank):
            os.dup2(log.fileno(), 2)
            Path(folder, str(rank)).write_bytes(pickle.dumps(body(rank)))

        has_succeeded = launch.run_forks(size, work)
        log.seek(0)
        assert has_succeeded, f"a rank has failed: {log.read()}"
        results = [pickle.loads(Path(folder, str(rank)).read_bytes()) for rank in range(size)]
        return results, [line for line in log if " warn: " in line or " error: " in line]


def on_hosts(names):
    def place(rank):
        assert ctypes.CDLL(None).unshare(NEW_HOST_NAME) == 0
        socket.sethostname(names[rank])

    return place


def on_two_numa_nodes(rank, is_bound=True):
    """The first two cores are on different nodes of a made-up host."""
    os.environ.update(HWLOC_SYNTHETIC=f"pack:2 numa:1 pu:{CORES[1]}", HWLOC_THISSYSTEM="1")
    os.sched_setaffinity(0, {CORES[rank % 2]})
    if not is_bound:
        os.sched_setaffinity(0, CORES[:2])


def sum_ones(config):
    """Returns the first sum, or the error."""
    try:
        with gossamer.Comm(config) as comm:
            values = numpy.ones(20000, "f4")
            comm.allreduce(values, op="sum")
            return values[0]
    except gossamer.Error as error:
        return str(error)


def earlier_checkpoint():
    """What `gossip` returns after two rounds of CHOCO, as GOSSTSR4 was saved at first: without positions."""
    with numpy.load(Path(__file__).parents[1] / "compat" / "choco-without-positions.npz") as saved:
        return [(model, state.tobytes()) for model, state in zip(saved["models"], saved["states"])]


def gossip(config, place, rounds, saved=None, shape=(32, 64)):
    """Returns the model and the state of each of six ranks, and the warnings."""

    def body(rank):
        place(rank)
        model = saved[rank][0] if saved else numpy.random.default_rng(rank).normal(size=shape).astype("f4")
        with gossamer.Comm(f"transport=tcp shortcuts=off {config}") as comm, comm.tensor("model", model) as tensor:
            if saved:
                tensor.load(saved[rank][1])
            for _ in range(rounds):
                tensor.mix(model)
            return model, tensor.save()

    return run(6, body)


def models_of(results):
    return numpy.array([model for model, _ in results])


class Resumes(unittest.TestCase):
    CHOCO = "mixing=choco codec=int8 node=off"
    BLOCKS = staticmethod(on_hosts("aaabbb"))

    def assert_models_meet(self, results, saved):
        self.assertLess(models_of(results).std(axis=0).mean(), 1e-2)
        self.assertLess(abs(models_of(results).mean(axis=0) - models_of(saved).mean(axis=0)).mean(), 1e-2)

    def test_models_meet_after_a_resume_with_other_neighbours(self):
        methods = "choco", "choco on_failure=continue", "choco-push-sum", "dcd", "ecd"
        configs = [f"mixing={method} codec=int8 node=off" for method in methods]
        for config in *configs, "mixing=powergossip:rank=16 node=off", "mixing=choco codec=int8":
            with self.subTest(config):
                saved, _ = gossip(config, self.BLOCKS, 2)
                self.assert_models_meet(gossip(config, on_hosts("ababab"), 100, saved)[0], saved)

    def test_the_same_neighbours_give_the_same_bits(self):
        with tempfile.NamedTemporaryFile("w") as ring:
            print(*(f"{rank} {(rank + 1) % 6}" for rank in range(6)), sep="\n", file=ring, flush=True)
            for graph, hosts in ("ring", "aabbcc"), (f"file:{ring.name}", "ababab"):
                config = f"{self.CHOCO} topology={graph}"
                saved, _ = gossip(config, self.BLOCKS, 2)
                resumed, warnings = gossip(config, on_hosts(hosts), 3, saved)
                numpy.testing.assert_array_equal(models_of(resumed), models_of(gossip(config, self.BLOCKS, 5)[0]))
                self.assertEqual(warnings, [])

    def test_an_earlier_state_goes_on_with_one_warning(self):
        config = f"{self.CHOCO} {RING}"
        resumed, warnings = gossip(config, self.BLOCKS, 3, earlier_checkpoint())
        whole, _ = gossip(config, self.BLOCKS, 5, shape=(4, 16))
        numpy.testing.assert_allclose(models_of(resumed), models_of(whole), atol=1e-5)
        self.assertEqual(["does not name its neighbours" in line for line in warnings], [True])

    def test_an_earlier_state_begins_anew_where_numa_nodes_move_the_ranks(self):
        saved = earlier_checkpoint()
        self.assert_models_meet(gossip(f"{self.CHOCO} {RING}", on_two_numa_nodes, 100, saved)[0], saved)


class NumaNodes(unittest.TestCase):
    def ring(self, place):
        def body(rank):
            place(rank)
            with gossamer.Comm("topology=ring transport=tcp") as comm:
                return set(comm.neighbours().weights)

        return run(6, body)[0]

    def test_a_ring_of_bound_ranks_crosses_twice(self):
        ring = self.ring(on_two_numa_nodes)
        self.assertEqual(sum(rank % 2 != other % 2 for rank in range(6) for other in ring[rank] if other > rank), 2)

    def test_calls_are_right_where_ranks_are_out_of_order_and_rank_0_is_not_first(self):
        inputs = numpy.random.default_rng(0).normal(size=(6, 60, 400)).astype("f4")

        def expect(values, right):
            self.assertLess(numpy.linalg.norm(values - right), 0.05 * numpy.linalg.norm(right))

        def body(hosts, config, rank):
            on_hosts(hosts)(rank)
            on_two_numa_nodes(rank + 1)
            own, rows = inputs[rank], slice(10 * rank, 10 * rank + 10)
            with gossamer.Comm(config) as comm:
                self.assertEqual(comm.allgather(bytes([rank])), [bytes([each]) for each in range(6)])
                expect(comm.broadcast(own.copy(), 2), inputs[2])
                sums = comm.tensor("sums", own).allreduce(own.copy())
                expect(sums, inputs.sum(axis=0))
                sharded, shard, whole = comm.sharded_tensor("sharded", own, rows=10), own[rows].copy(), own.copy()
                sharded.reduce_scatter(own.copy(), shard)
                expect(shard, inputs.sum(axis=0)[rows])
                sharded.allgather(inputs[0][rows].copy(), whole)
                expect(whole, inputs[0])
                model, tensor = own.copy(), comm.tensor("model", own)
                for _ in range(30):
                    tensor.mix(model)
                expect(model, inputs.mean(axis=0))
                return sums.tobytes()

        configs = "", "codec=int8 mixing=choco", "codec=int8 mixing=mean node=on", "node=off topology=torus:2x3"
        for hosts in "aaaaaa", "aaabbb", "aaaabb":
            for config in configs:
                with self.subTest(hosts=hosts, config=config):
                    self.assertEqual(len(set(run(6, functools.partial(body, hosts, config))[0])), 1)

    def test_unbound_ranks_keep_their_order_wherever_they_run(self):
        ring = self.ring(functools.partial(on_two_numa_nodes, is_bound=False))
        self.assertEqual(ring, [{(rank - 1) % 6, (rank + 1) % 6} for rank in range(6)])


class Limits(unittest.TestCase):
    @staticmethod
    def limit_files(size):
        signal.signal(signal.SIGXFSZ, signal.SIG_DFL)  # Python ignores this signal, and C does not.
        resource.setrlimit(resource.RLIMIT_FSIZE, (size, size))

    def test_ranks_take_tcp_where_dev_shm_is_too_small(self):
        subprocess.run("mount -t tmpfs -o size=4m none /dev/shm".split(), check=True)
        self.addCleanup(subprocess.run, ["umount", "/dev/shm"], check=True)
        self.assertEqual(run(2, lambda rank: sum_ones("")), ([2] * 2, []))
        sums, warnings = run(6, lambda rank: sum_ones(""))
        self.assertEqual(sums, [6] * 6)
        self.assertEqual(["/dev/shm has 4194304 bytes free" in line for line in warnings], [True])

    def test_a_limit_on_files_keeps_ranks_from_ucx(self):
        def body(config, rank):
            self.limit_files(1 << 20)
            return sum_ones(config)

        sums, warnings = run(3, functools.partial(body, "node=off"))
        self.assertEqual(sums, [3] * 3)
        self.assertEqual(["ulimit -f" in line for line in warnings], [True])
        for error in run(3, functools.partial(body, "node=off transport=ucx"))[0]:
            self.assertIn("ulimit -f", error)

    def test_shared_memory_beyond_a_limit_on_files_is_an_error(self):
        def body(rank):
            self.limit_files(64 << 20)
            with gossamer.Comm() as comm:
                cause = "has no shared memory" if rank else "67108864 .* ulimit -f"
                with self.assertRaisesRegex(gossamer.Error, cause):
                    comm.zeros(10 << 20)
                comm.barrier()

        run(2, body)


class Networks(unittest.TestCase):
    def test_a_sum_whose_packets_get_lost_names_the_mtu(self):
        def body(rank):
            on_hosts("ab")(rank)
            return sum_ones("timeout=6")

        rule = "table inet hole { chain input { type filter hook input priority 0; meta length > 8000 drop; }; }"
        subprocess.run(["nft", rule], check=True)
        self.addCleanup(subprocess.run, ["nft", "flush ruleset"], check=True)
        errors, lines = run(2, body)
        self.assertRegex(errors[0], "did not answer")
        self.assertIn("check the MTU", "".join(lines))


class Reports(unittest.TestCase):
    def test_relative_names_stay_in_the_folder_of_the_start(self):
        def body(config, folder, rank):
            os.chdir(folder)
            with gossamer.Comm(f"report=report.json {config}") as comm:
                os.chdir("scratch")
                comm.allreduce(numpy.ones(10, "f4"))

        for config in "", "on_failure=shrink meet=./members trace=trace":
            with self.subTest(config), tempfile.TemporaryDirectory() as folder:
                os.mkdir(f"{folder}/scratch")
                run(2, functools.partial(body, config, folder))
                self.assertEqual(json.loads(Path(folder, "report.json").read_text())["ranks"], 2)
                self.assertEqual(os.listdir(f"{folder}/scratch"), [])

    def test_only_codecs_and_fewer_exchanges_save_bytes(self):
        def saved(config, call, rank):
            with gossamer.Comm(config) as comm, comm.tensor("values", shape=(1000,)) as tensor:
                for _ in range(20):
                    getattr(tensor, call)(numpy.ones(1000, "f4"))
                return comm.report()["bytes_saved"]

        for config, call in ("", "allreduce"), ("node=off", "allreduce"), ("mixing=mean", "mix"):
            self.assertEqual(run(4, functools.partial(saved, config, call))[0], [0] * 4, config)
        by_ring = 20 * 1.5 * 4000
        for config, call in ("codec=int8 min_compress=0 node=off", "allreduce"), ("mixing=mean every=10", "mix"):
            self.assertTrue(by_ring / 3 < run(4, functools.partial(saved, config, call))[0][0] < by_ring, config)


if __name__ == "__main__":
    alone = ["unshare", "--map-root-user", "--net", "--mount"]
    if sys.argv[1:2] != ["inside"]:
        if len(CORES) < 2 or subprocess.run([*alone, "true"]).returncode != 0:
            print("Skipped: needs two cores, and namespaces")
            sys.exit(77)
        os.execvp("unshare", [*alone, sys.executable, "-B", __file__, "inside", *sys.argv[1:]])
    network = "ip link add v0 up type veth peer name v1 && ip link set v1 up && ip address add 10.77.0.1/24 dev v0"
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    subprocess.run(f"ip link set lo up && {network}", shell=True, check=True)
    unittest.main(argv=sys.argv[:1] + sys.argv[2:])
