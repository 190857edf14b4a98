"""The hook for DistributedDataParallel, against PyTorch's own all-reduce, and the backend of torch.distributed."""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from tests.ranks import run_processes

WORKER = (Path(__file__).parent / "ddp_worker.py").read_text()
PARAMETERS_WORKER = (Path(__file__).parent / "parameters_worker.py").read_text()
STATE_WORKER = (Path(__file__).parent / "state_worker.py").read_text()
FEATURES_WORKER = (Path(__file__).parent / "features_worker.py").read_text()
BACKEND_WORKER = (Path(__file__).parent / "backend_worker.py").read_text()
PEERS_WORKER = (Path(__file__).parent / "peers_worker.py").read_text()
OUTER_WORKER = (Path(__file__).parent / "outer_worker.py").read_text()
CODECS = {"powersgd:rank=2": 7, "int8": 3, "topk:ratio=0.05": 5}  # with the least factor in bytes
CASES = ["float64", "unused", "accumulate", "fork"]


def said(ended: subprocess.CompletedProcess[str]) -> dict:
    """What a worker has printed last: some versions of Gloo print, too."""
    return json.loads(ended.stdout.splitlines()[-1])


def train(size: int, runs: list[tuple[str, str]]) -> list[list[dict]]:
    """For each run what the ranks have printed."""
    ended = run_processes(size, WORKER, [json.dumps(runs)])
    for each in ended:
        if each.returncode != 0:
            raise AssertionError(each.stderr)
    return list(zip(*(said(each) for each in ended)))


def learnt(result: dict) -> float:
    return statistics.mean(result["losses"][:3]) - statistics.mean(result["losses"][-10:])


class DdpClass(unittest.TestCase):
    def test_averages_compressed_and_ignores_the_devices_of_a_model_in_host_memory(self) -> None:
        program = """
import json, torch, gossamer.torch
torch.distributed.init_process_group("gloo")
model = gossamer.torch.ddp_class("codec=int8")(torch.nn.Linear(100, 100, bias=False), device_ids=[0], output_device=0)
model(torch.full((1, 100), 2.0 * torch.distributed.get_rank())).sum().backward()
stats = model.gossamer.stats()
print(json.dumps([float((model.module.weight.grad - 1).abs().max()), stats.bytes_sent / stats.dense_bytes]))
"""
        for ended in run_processes(2, program):
            self.assertEqual(ended.returncode, 0, ended.stderr)
            error, share = said(ended)
            self.assertLess(error, 0.01)
            self.assertLess(share, 0.3)


class Hook(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        runs = [("plain", "none"), ("plain", "codec=identity"), ("infinite", "codec=powersgd:rank=2")]
        runs += [("plain", f"codec={codec}") for codec in CODECS]
        runs += [("checkpoint", "codec=topk:ratio=0.05")] + [(case, "codec=powersgd:rank=2") for case in CASES]
        cls.results = {f"{case} {config}": result for (case, config), result in zip(runs, train(2, runs))}

    def test_the_ranks_have_the_same_model_in_every_case(self) -> None:
        self.assertEqual(len(self.results), 11)
        for name, ranks in self.results.items():
            self.assertEqual(ranks[0]["weights"], ranks[1]["weights"], name)
            self.assertEqual(len(ranks[0]["losses"]) >= 5, True)

    def test_uncompressed_trains_as_pytorch_does(self) -> None:
        pairs = list(zip(self.results["plain none"], self.results["plain codec=identity"]))
        pairs += list(zip(*train(3, [("plain", "none"), ("plain", "codec=identity")])))
        self.assertEqual(len(pairs), 5)
        for theirs, ours in pairs:
            for a, b in zip(theirs["losses"], ours["losses"]):
                self.assertAlmostEqual(a, b, delta=1e-4 * (1 + b))

    def test_compressed_learns_and_sends_less(self) -> None:
        dense = self.results["plain codec=identity"][0]
        for codec, saving in CODECS.items():
            result = self.results[f"plain codec={codec}"][0]
            self.assertLess(result["sent"] * saving, dense["sent"], codec)
            self.assertGreater(learnt(result), 0.5 * learnt(dense), codec)

    def test_steps_that_are_not_finite_are_so_on_all_ranks_and_training_goes_on(self) -> None:
        for result in self.results["infinite codec=powersgd:rank=2"]:
            self.assertEqual(result["finite"], [True, True, True, False, True])

    def test_a_checkpoint_goes_on_to_the_bit(self) -> None:
        for result in self.results["checkpoint codec=topk:ratio=0.05"]:
            self.assertIs(result["same"], True)


class Parameters(unittest.TestCase):
    def test_of_every_kind_get_the_mean_of_their_gradients(self) -> None:
        for ended in run_processes(2, PARAMETERS_WORKER):
            self.assertEqual(ended.returncode, 0, ended.stderr)
            found = said(ended)
            self.assertEqual(len(found), 4)
            for setting, differences in found.items():
                self.assertEqual(len(differences), 10, setting)
                for name, difference in differences.items():
                    self.assertLess(difference, 2**-7 if name == "coarse" else 1e-5, f"{setting}: {name}")


class States(unittest.TestCase):
    """What a State takes from its program, and what it tells it."""

    @classmethod
    def setUpClass(cls) -> None:
        ended = run_processes(2, STATE_WORKER)
        if ended[0].returncode != 0:
            raise AssertionError(ended[0].stderr)
        cls.found = said(ended[0])

    def test_every_check_of_the_worker_holds(self) -> None:
        self.assertEqual(len(self.found), 17)
        self.assertEqual([name for name, right in self.found.items() if right is not True], [], self.found)


class Features(unittest.TestCase):
    def test_of_pytorch_train_with_compressed_gradients(self) -> None:
        ended = run_processes(4, FEATURES_WORKER)[0]
        self.assertEqual(ended.returncode, 0, ended.stderr)
        found = said(ended)
        self.assertGreaterEqual(len(found), 2)
        self.assertEqual([name for name, right in found.items() if not right], [])


class OuterSteps(unittest.TestCase):
    def test_all_that_the_worker_checks_holds_on_all_ranks(self) -> None:
        for ended in run_processes(2, OUTER_WORKER, []):
            self.assertEqual(ended.returncode, 0, ended.stderr)
            self.assertEqual(list(said(ended).values()), [True] * 4, said(ended))


class Reconfigure(unittest.TestCase):
    def test_survivors_go_on_with_the_ranks_that_the_program_gives_them(self) -> None:
        import torch.distributed

        if not hasattr(torch.distributed, "_reconfigure"):
            self.skipTest(f"PyTorch {torch.__version__} has no _reconfigure: scripts/versions.sh tries the newest")
        with tempfile.TemporaryDirectory() as folder:
            ended = run_processes(3, (Path(__file__).parent / "reconfigure_worker.py").read_text(), [folder])
        for rank in 1, 2:
            self.assertEqual(ended[rank].returncode, 0, ended[rank].stderr)
            right = {"before": [rank, 3, 6, 6], "after": [2 - rank, 2, 5, 5]}
            self.assertEqual(said(ended[rank]), {"supported": True, "error": True, "taken": 5, **right})


class Peers(unittest.TestCase):
    def test_nothing_of_theirs_is_unpickled(self) -> None:
        for backend in "gloo", "gossamer":
            for ended in run_processes(3, PEERS_WORKER, [backend]):
                self.assertEqual(ended.returncode, 0, ended.stderr)

    def test_a_group_without_a_backend_for_the_host_gets_tensors_on_its_device(self) -> None:
        program = """
import types, torch
from gossamer._core.process_groups import Blobs
class Sent(Exception):
    pass
def allgather(rooms, mine):
    raise Sent(*{each.device.type for each in [*rooms[0], *mine]})
for kinds in ["meta"], ["meta", "cpu"]:
    group = types.SimpleNamespace(_device_types=list(map(torch.device, kinds)), size=lambda: 2, allgather=allgather)
    try:
        Blobs(group).allgather(b"blob")
    except Sent as sent:
        print(*sent.args)
"""
        ended = run_processes(1, program)[0]
        self.assertEqual(ended.stdout.split(), ["meta", "cpu"], ended.stderr)


class Backend(unittest.TestCase):
    def test_takes_most_reductions_and_leaves_the_rest_to_gloo(self) -> None:
        self.check(3)

    def test_works_with_the_checks_of_detail(self) -> None:
        with mock.patch.dict(os.environ, TORCH_DISTRIBUTED_DEBUG="DETAIL"):
            self.check(2)

    def check(self, size: int) -> None:
        for ended in run_processes(size, BACKEND_WORKER):
            self.assertEqual(ended.returncode, 0, ended.stderr)
            found = said(ended)
            self.assertEqual((found.pop("taken"), found.pop("left")), (24, 12))
            self.assertGreaterEqual(len(found), 12)
            self.assertEqual([name for name, right in found.items() if not right], [])

    def test_the_store_gets_nothing_of_the_start(self) -> None:
        """A FileStore keeps all that has ever been set. Gloo's addresses are there, under Gloo's prefix."""
        program = """
import datetime, json, os, re, sys, torch, torch.distributed as dist, gossamer.torch
from gossamer._core import groups
sent, members = [], groups._members
def noting(group):
    rank, size, allgather = members(group)
    return rank, size, lambda mine: sent.append(mine) or allgather(mine)
groups._members = noting
dist.init_process_group("gossamer", f"file://{sys.argv[1]}", rank=int(os.environ["RANK"]), world_size=2)
if hasattr(dist, "set_timeout"):
    dist.set_timeout(datetime.timedelta(seconds=77))
with torch.inference_mode():
    dist.all_reduce(torch.ones(1))
dist.all_reduce(torch.ones(1), group=dist.new_group())
stored = open(sys.argv[1], "rb").read()
telling = [each for each in sent if len(set(each)) > 8]
found = [each for each in telling if each in stored or each.hex().encode() in stored]
print(json.dumps([bool(telling), len(found), len(re.findall(rb"gossamer/+[0-9]", stored))]))
dist.barrier()
"""
        with tempfile.TemporaryDirectory() as folder:
            for ended in run_processes(2, program, [f"{folder}/store"]):
                self.assertEqual(ended.returncode, 0, ended.stderr)
                self.assertEqual(said(ended), [True, 0, 0])

    def test_a_monitored_barrier_takes_a_timeout_of_zero(self) -> None:
        program = """
import datetime, torch, torch.distributed as dist, gossamer.torch
dist.init_process_group("gossamer", timeout=datetime.timedelta(seconds=20))
group = dist.group.WORLD
backend = group if hasattr(group, "taken") else group._get_backend(torch.device("cpu"))
if dist.get_rank() == 0:
    try:
        backend.monitored_barrier(datetime.timedelta(0))
    except RuntimeError as error:
        print(" 0 ms" in str(error))
dist.all_reduce(torch.ones(1))
"""
        self.assertEqual(run_processes(2, program)[0].stdout.splitlines()[-1:], ["True"])

    def test_gloo_may_free_tensors_while_the_program_makes_its_next_call(self) -> None:
        program = """
import torch, torch.distributed as dist, gossamer.torch
dist.init_process_group("gossamer")
for _ in range(1000):
    dist.all_gather([torch.zeros(2) for _ in range(3)], torch.ones(2))
    dist.broadcast(torch.ones(3), 1)
dist.barrier()
dist.destroy_process_group()
"""
        for ended in run_processes(3, program, seconds=90):
            self.assertEqual(ended.returncode, 0, ended.stderr)

    def test_raises_when_a_rank_has_failed(self) -> None:
        program = """
import os, torch, torch.distributed as dist, gossamer.torch
dist.init_process_group("gossamer")
data = torch.ones(1000)
dist.all_reduce(data)
if dist.get_rank() == 1:
    os._exit(3)
try:
    dist.all_reduce(data)
except RuntimeError as error:
    print("rank 1" in str(error), flush=True)
os._exit(0)
"""
        self.assertEqual(run_processes(2, program)[0].stdout.splitlines()[-1:], ["True"])


if __name__ == "__main__":
    unittest.main()
