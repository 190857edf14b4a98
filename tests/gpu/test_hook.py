"""The hook of DistributedDataParallel, with NCCL as its backend."""

import os
import tempfile
import unittest

import torch
import torch.distributed as dist
from tests.forks import CONTEXT
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch

from .machine import (
    IS_SIMULATED,
    IS_STAGED,
    Counts,
    contexts,
    ends_by_ctrl_c,
    gpu_of,
    join,
    nccl_launches,
    needs_gpus,
    nvidia_only,
    on_ranks,
    show,
    simulated_only,
)

SIDE, LAYERS = 256, 3
WEIGHTS = SIDE * SIDE * LAYERS
NCCL = "topology=hierarchical:inside=nccl,local=2"


class Network(torch.nn.Module):
    """Its gradients are known: those of a layer are its input, and those of the bias are 1."""

    def __init__(self, between=lambda each: each, rows=SIDE):
        super().__init__()
        self.bias = torch.nn.Parameter(torch.zeros(7))
        self.layers = torch.nn.ParameterList(torch.zeros(rows, SIDE) for _ in range(LAYERS))
        self.between = between

    def forward(self, inputs):
        loss = self.bias.sum()
        for layer, each in zip(self.layers, inputs):
            loss = self.between(loss) + (layer * each).sum()
        return loss


def inputs_of(rank, step):
    return torch.randn(LAYERS, SIDE, SIDE, generator=torch.Generator().manual_seed(100 * step + rank))


def wrap(rank, config, network=None, weighted=False, **options):
    network = (network or Network()).to(gpu_of(rank))
    ddp = DistributedDataParallel(network, bucket_cap_mb=0.2, **options)
    state = gossamer.torch.State(network, f"{config} timeout=120", weighted=weighted)
    ddp.register_comm_hook(state, gossamer.torch.hook)
    return ddp, state


def backward(ddp, rank, step):
    ddp.zero_grad()
    ddp(inputs_of(rank, step).to(ddp.module.bias)).backward()
    return torch.stack([each.grad for each in ddp.module.layers])


def errors_of(rank, config, dtype, weighted):
    """Relative to the gradients. Error feedback makes up for earlier errors, so the steps are added up."""
    join(rank)
    size = dist.get_world_size()
    ddp, state = wrap(rank, config, Network().to(dtype), weighted)
    weights = [1 + other * weighted for other in range(size)]
    found = wanted = 0
    for step in range(3):
        if weighted:
            state.set_weight(weights[rank])
        found += backward(ddp, rank, step).cpu().double()
        wanted += sum(each * inputs_of(other, step).double() for other, each in enumerate(weights)) / sum(weights)
    assert torch.allclose(ddp.module.bias.grad.cpu().float(), torch.ones(7), atol=0.02)
    description = state.comm.describe()
    state.close()
    return float((found - wanted).norm() / wanted.norm()), found.numpy().tobytes(), description


def errors_and_words(rank, environment, *arguments):
    os.environ.update(environment)
    with tempfile.TemporaryFile() as words:
        os.dup2(words.fileno(), 2)
        error, *_ = errors_of(rank, *arguments)
        words.seek(0)
        return error, words.read().decode()


def error_beside_a_processor(rank, codec, weights):
    """Only rank 0 has a GPU. The layers are so short that those of the other ranks would share messages."""
    torch.cuda.set_device(gpu_of(rank))
    dist.init_process_group("gloo")
    device, weighted = gpu_of(rank) if rank == 0 else "cpu", len(set(weights)) > 1
    network = Network(rows=31).to(device)
    ddp = DistributedDataParallel(network)
    with gossamer.torch.State(network, f"codec={codec} timeout=120", weighted=weighted) as state:
        ddp.register_comm_hook(state, gossamer.torch.hook)
        if weighted:
            state.set_weight(weights[rank])
        ddp(inputs_of(rank, 0)[:, :31].to(device)).backward()
    found = torch.stack([each.grad for each in network.layers]).cpu()
    wanted = sum(each * inputs_of(other, 0)[:, :31] for other, each in enumerate(weights)) / sum(weights)
    return float((found - wanted).norm() / wanted.norm()), found.numpy().tobytes()


class AllReduceInBackward(torch.autograd.Function):
    """As SyncBatchNorm makes one."""

    @staticmethod
    def forward(_, value):
        return value.clone()

    @staticmethod
    def backward(_, gradient):
        dist.all_reduce(gradient.clone())
        return gradient


class Hook(unittest.TestCase):
    def expect_means(self, size, config, dtype, allowed, weighted=False):
        errors, bits, descriptions = zip(*on_ranks(size, errors_of, config, dtype, weighted))
        self.assertLess(max(errors), allowed)
        self.assertEqual(len(set(bits)), 1, "the ranks have different gradients")
        self.assertEqual(descriptions[1].count("summed on device") >= LAYERS, not IS_STAGED, descriptions[1])

    def test_gives_the_mean_of_the_gradients(self):
        for size, config, dtype, allowed, weighted in [
            (2, "codec=identity", torch.float32, 1e-6, False),
            (3, "codec=int8", torch.float32, 0.02, False),
            (2, "codec=int8", torch.bfloat16, 0.02, True),
            (2, "codec=identity", torch.float16, 0.002, False),
        ]:
            with self.subTest(config=config, dtype=dtype):
                self.expect_means(size, config, dtype, allowed, weighted)

    def test_ranks_with_and_without_a_gpu_get_the_same_mean(self):
        for codec, weights, allowed in [("int8", (1, 1, 1), 0.02), ("int8", (0, 1, 2), 0.02), ("int4", (1,) * 6, 0.25)]:
            with self.subTest(codec=codec, weights=weights):
                errors, bits = zip(*on_ranks(len(weights), error_beside_a_processor, codec, weights))
                self.assertLess(max(errors), allowed)
                self.assertEqual(len(set(bits)), 1, "the ranks have different gradients")

    @nvidia_only
    @needs_gpus(4)
    def test_gives_the_mean_with_nccl_inside_hosts(self):
        self.expect_means(4, f"codec=int8 {NCCL}", torch.bfloat16, 0.02, weighted=True)

    def test_ctrl_c_ends_a_backward_pass_that_waits(self):
        def train(rank, steps, has_ended):
            join(rank)
            ddp, _ = wrap(rank, "codec=int8")
            for step in range(steps):
                backward(ddp, rank, step)
            return ends_by_ctrl_c(rank, ddp(inputs_of(rank, steps).cuda()).backward, has_ended)

        for steps in 0, 3:  # The first pass waits in the comparison of the weights.
            self.assertEqual(on_ranks(2, train, steps, CONTEXT.Event()), [True, True])

    @needs_gpus(2)
    def test_uses_only_the_gpu_of_the_parameters(self):
        def train(rank, sets_device):
            os.environ["FAKE_CUDA_OWN"] = str(rank)
            join(rank) if sets_device else dist.init_process_group("nccl")
            ddp, state = wrap(rank, "codec=int8" if sets_device or IS_STAGED else f"codec=int8 {NCCL}")
            for step in range(3):
                backward(ddp, rank, step)
            state.close()
            return contexts()

        self.assertEqual(on_ranks(2, train, True), [[0], [1]])
        self.assertEqual(on_ranks(2, train, False), [[0], [1]])

    @simulated_only
    @nvidia_only
    def test_ranks_launch_on_nccls_communicators_in_one_order(self):
        def train(rank, between):
            torch.cuda.set_device(rank)
            dist.init_process_group()  # Such a group does not call its backend "nccl".
            ddp, state = wrap(rank, f"codec=int8 {NCCL}", Network(between), find_unused_parameters=True)
            for step in range(8):
                backward(ddp, rank, step)
            state.close()
            return nccl_launches()

        for between in (lambda each: each), AllReduceInBackward.apply:
            orders = on_ranks(2, train, between)
            self.assertEqual(orders[0], orders[1])
            self.assertEqual(set(orders[0]), set(b"ab"))

    @simulated_only
    @nvidia_only
    def test_a_rank_says_that_it_waits_for_nccl(self):
        def connect(rank, reader, writer):
            torch.cuda.set_device(rank)
            dist.init_process_group("gloo")
            lines = []
            if rank == 0:
                os.dup2(writer.fileno(), 2)

            def allgather(mine):
                blobs = [None, None]
                dist.all_gather_object(blobs, mine)
                if rank == 1 and b"fake-nccl" in blobs[0]:  # Rank 0 goes on alone with NCCL's id.
                    lines.append(next(each for each in reader if "NCCL" in each))
                return blobs

            gossamer.Comm(f"{NCCL} timeout=120", (rank, 2, allgather)).close()
            return "".join(lines)

        ends = os.pipe()
        with open(ends[0]) as reader, open(ends[1], "w") as writer:
            self.assertIn("for NCCL to connect the GPUs of 2 ranks", on_ranks(2, connect, reader, writer)[1])

    @simulated_only
    def test_only_payloads_go_to_the_host_also_when_drift_is_checked(self):
        def train(rank, dtype):
            join(rank)
            ddp, state = wrap(rank, "codec=int8", Network().to(dtype))
            sent = []
            for step in range(12):  # The ranks compare their weights in the steps 0 and 10.
                counts = Counts()
                backward(ddp, rank, step)
                sent.append(counts.bytes_to("host") / WEIGHTS)
            state.close()
            return sent, counts["pageable bytes to host"]

        for dtype in torch.float32, torch.bfloat16:
            (sent, pageable), _ = on_ranks(2, train, dtype)
            show(f"bytes for a weight to the host, hook, {dtype}", f"{sent[9]:.3f}, checked {sent[10]:.3f}")
            self.assertLess(sent[9], dtype.itemsize + 0.01 if IS_STAGED else 1.03)
            self.assertLess(sent[10] - sent[9], 0.001)
            self.assertEqual(pageable, 0)

    @nvidia_only
    def test_without_kernels_the_means_are_right_and_each_rank_hears_why(self):
        config = f"codec=int8 {NCCL}" if IS_SIMULATED else "codec=int8"
        without_kernels = {"CUDA_DISABLE_PTX_JIT": "1", "CUDA_CACHE_DISABLE": "1"}  # The cache may have them.
        for error, words in on_ranks(2, errors_and_words, without_kernels, config, torch.float32, True):
            self.assertLess(error, 0.02)
            self.assertEqual(words.count("the driver cannot compile the kernels"), 1, words)

    @simulated_only
    @nvidia_only
    def test_pytorchs_cache_leaves_room_for_the_residuals(self):
        def train(rank):
            os.environ["FAKE_CUDA_BYTES"] = str(48 << 20)
            join(rank)
            ddp, state = wrap(rank, "codec=int8")
            loss = ddp(inputs_of(rank, 0).cuda())
            unused = (48 << 20) - torch.cuda.memory_reserved()
            torch.empty(unused, dtype=torch.uint8, device="cuda")  # The cache keeps this memory.
            loss.backward()
            return state.comm.describe().count("summed on device")

        self.assertEqual(on_ranks(2, train), [LAYERS, LAYERS])

    @nvidia_only
    @needs_gpus(4)
    def test_host_memory_is_compressed_with_nccl_inside_hosts(self):
        def average(rank):
            torch.cuda.set_device(rank)
            gradient = inputs_of(rank, 0)[0]
            with gossamer.Comm(f"codec=int8 {NCCL} timeout=120") as comm:
                tensor = comm.tensor("gradient", like=gradient)
                comm.average([tensor], [gradient])
                assert torch.allclose(gradient, sum(inputs_of(other, 0)[0] for other in range(4)) / 4, atol=0.05)
                return tensor.stats().bytes_sent / gradient.numel()

        self.assertLess(max(on_ranks(4, average)), 0.6)
