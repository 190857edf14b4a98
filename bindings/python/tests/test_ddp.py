"""The options of DistributedDataParallel under the hook and under the backend. Plain DDP on Gloo is the oracle."""

from __future__ import annotations

import contextlib
import gc
import inspect
import os
import unittest
from typing import Any, Callable, NamedTuple, Optional

import torch
import torch.distributed as dist
from torch import nn
from torch.nn.parallel import DistributedDataParallel
from torch.utils.checkpoint import checkpoint

import gossamer.torch
from gossamer._torch.optimisers import living
from tests.forks import Fork, Job

if hasattr(torch, "compile"):
    import torch._dynamo  # once for all ranks

STEPS = 3  # DDP makes new buckets for the second step.
WIDTH = 128


class Network(nn.Module):
    """DDP's first buckets follow the order of the parameters backwards, so `spare` is in the last bucket."""

    def __init__(self, way: str) -> None:
        super().__init__()
        torch.manual_seed(0)
        self.way = way
        self.spare, self.first, self.second = (nn.Linear(WIDTH, WIDTH) for _ in range(3))

    def forward(self, inputs: torch.Tensor) -> Any:
        if self.way == "two losses":
            return self.second(inputs), self.first(self.spare(inputs))
        if "unused" not in self.way and (self.way != "used by one rank" or dist.get_rank() == 1):
            inputs = self.spare(inputs)
        if "reentrant" in self.way:
            for layer in self.first, self.second:
                inputs = checkpoint(layer, inputs.requires_grad_(), use_reentrant=True)
            return inputs
        if self.way == "recomputed":
            return checkpoint(lambda each: self.second(self.first(each)), inputs, use_reentrant=False)
        return self.second(self.first(inputs).tanh())


class Case(NamedTuple):
    options: dict[str, Any] = {}
    way: str = ""
    join: Optional[dict[str, Any]] = None


FINDS = {"find_unused_parameters": True}
SKIPS = {"skip_all_reduce_unused_params": True}
STATIC = {"static_graph": True}
CASES = [
    Case(),
    Case({"bucket_cap_mb": 25}),
    Case({"bucket_cap_mb_list": [1, 2], "bucket_cap_mb": None}),
    Case({"gradient_as_bucket_view": True}),
    Case({"gradient_as_bucket_view": True}, "no_sync"),
    Case({"batched_grad_copy": True}),
    Case({"lazy_bucket_allocation": True}),
    Case({"init_sync": False}),
    Case({"forward_sync_buffers": False}),
    Case({"delay_all_reduce_named_params": None}, "delay"),
    Case(FINDS, "unused"),
    Case(FINDS, "used by one rank"),
    Case({**FINDS, **SKIPS}, "unused"),
    Case({**FINDS, **SKIPS, "lazy_bucket_allocation": True}, "unused"),
    Case(STATIC),
    Case(STATIC, "unused"),
    Case(STATIC, "reentrant"),
    Case({**STATIC, **SKIPS}, "unused"),
    Case({**STATIC, **SKIPS}, "unused, reentrant"),
    Case(way="no_sync"),
    Case(way="reentrant"),
    Case(way="recomputed"),
    Case(way="two losses"),
    Case(way="python_reducer"),
    Case(join={}),
    Case(FINDS, "unused", join={}),
    Case(join={"divide_by_initial_world_size": False}),
]


def is_known(case: Case) -> bool:
    """Whether this version of PyTorch has the case's options."""
    if case.way == "python_reducer":
        return hasattr(DistributedDataParallel, "_register_accum_grad_hook")
    return case.options.keys() <= inspect.signature(DistributedDataParallel.__init__).parameters.keys()


def wrapped(case: Case, group: Any = None) -> DistributedDataParallel:
    network = Network(case.way)
    options = {"bucket_cap_mb": 0.01, **case.options, "process_group": group}
    if case.way == "delay":
        options["delay_all_reduce_named_params"] = list(network.second.named_parameters("second"))
        options.update(param_to_hook_all_reduce=network.spare.weight, bucket_cap_mb=1)
    if case.way != "python_reducer":
        return DistributedDataParallel(network, **options)
    with torch._dynamo.config.patch(optimize_ddp="python_reducer"):
        return DistributedDataParallel(network, **options)


def backward(ddp: DistributedDataParallel, step: int) -> None:
    samples = torch.Generator().manual_seed(10 * step + dist.get_rank())
    outputs = ddp(torch.randn(4, WIDTH, generator=samples))
    for each in outputs if isinstance(outputs, tuple) else [outputs]:
        each.square().sum().backward()


def gradients(case: Case, ddp: DistributedDataParallel, before: Callable[[], None] = lambda: None) -> torch.Tensor:
    """A row for each step. Under join() rank 1 has only one step."""
    rows = []
    with contextlib.nullcontext() if case.join is None else ddp.join(**case.join):
        for step in range(1 if case.join is not None and dist.get_rank() == 1 else STEPS):
            ddp.zero_grad()
            if case.way == "no_sync":
                with ddp.no_sync():
                    backward(ddp, STEPS + step)
            before()
            backward(ddp, step)
            if case.way == "delay":  # DDP does not wait for that sum.
                dist.barrier(ddp.process_group)
            found = [torch.zeros_like(each) if each.grad is None else each.grad for each in ddp.parameters()]
            rows.append(torch.cat([each.reshape(-1) for each in found]))
    return torch.stack(rows)


def errors(got: torch.Tensor, wanted: torch.Tensor) -> list[float]:
    return ((got - wanted).norm(dim=-1) / wanted.norm(dim=-1)).reshape(-1).tolist()


@contextlib.contextmanager
def hooked(case: Case, **options: Any) -> Any:
    ddp = wrapped(case)
    with gossamer.torch.State(ddp.module, **options) as state:
        ddp.register_comm_hook(state, gossamer.torch.hook)
        yield ddp, state


def error_of(call: Callable[[], object]) -> str:
    try:
        call()
    except gossamer.Error as error:
        return str(error)
    return "no error"


class Table(unittest.TestCase):
    def on_ranks(self, work: Callable[[], Any]) -> list[Any]:
        def main(_rank: int) -> Any:
            dist.init_process_group("gloo")
            result = work()
            dist.barrier()
            return result

        results = Job(2, main).results()
        self.assertEqual([each for each in results if isinstance(each, Exception)], [])
        return results

    def each_case(self, work: Callable[[Case], Any], check: Callable[[Case, Any], None], cases: list[Case]) -> None:
        known = list(filter(is_known, cases))
        for results in self.on_ranks(lambda: [work(case) for case in known]):
            for case, result in zip(known, results):
                with self.subTest(case):
                    check(case, result)


class Hook(Table):
    def test_gives_the_gradients_of_plain_ddp(self) -> None:
        def work(case: Case) -> list[float]:
            with hooked(case) as (ddp, _):
                return errors(gradients(case, ddp), gradients(case, wrapped(case)))

        self.each_case(work, lambda _, found: self.assertTrue(all(each < 1e-6 for each in found), found), CASES)

    def test_a_weight_counts_for_one_pass_and_backward_raises_without_one(self) -> None:
        def work(case: Case) -> tuple[list[float], str]:
            with hooked(case, weighted=True) as (ddp, state):
                found = errors(gradients(case, ddp, lambda: state.set_weight(3)), gradients(case, wrapped(case)))
                return found, error_of(lambda: backward(ddp, 0))

        def check(_: Case, result: tuple[list[float], str]) -> None:
            self.assertTrue(all(each < 1e-6 for each in result[0]), result)
            self.assertIn("call set_weight()", result[1])

        self.each_case(work, check, [case for case in CASES if case.join is None])

    def test_finds_ranks_whose_parameters_differ(self) -> None:
        def work(case: Case) -> str:
            with hooked(case) as (ddp, _):
                ddp.module.first.weight.data += dist.get_rank()
                return error_of(lambda: backward(ddp, 0))

        self.each_case(work, lambda _, said: self.assertIn("'first.weight' has other values on rank 1", said), CASES)

    def test_keeps_no_futures_of_past_passes(self) -> None:
        """A future holds its bucket, and under lazy_bucket_allocation each pass has new buckets."""

        def work(case: Case) -> int:
            before = len(living(torch.futures.Future))
            with hooked(case) as (ddp, _state):
                gradients(case, ddp)
            gc.collect()
            return len(living(torch.futures.Future)) - before

        cases = [case for case in CASES if case == Case() or SKIPS.keys() <= case.options.keys()]
        self.each_case(work, lambda _, count: self.assertLessEqual(count, 0), cases)


class Statistics(torch.autograd.Function):
    """Makes the call of SyncBatchNorm's backward pass, which PyTorch has only for accelerators: two sums for each
    channel, in one tensor."""

    @staticmethod
    def forward(context: Any, inputs: torch.Tensor, group: Any) -> torch.Tensor:
        context.group = group
        return inputs.clone()

    @staticmethod
    def backward(context: Any, gradient: torch.Tensor) -> Any:
        sums = torch.cat([gradient, 1000 * gradient])
        dist.all_reduce(sums, group=context.group)
        return sums.view(2, -1)[0], None


def compressing_group() -> Any:
    os.environ.update(GOSSAMER_CODEC="int8", GOSSAMER_NODE="off")
    return dist.new_group(backend="gossamer")


def random_values(count: int) -> torch.Tensor:
    return torch.randn(count, generator=torch.Generator().manual_seed(dist.get_rank()))


def summed(values: torch.Tensor, group: Any = None) -> torch.Tensor:
    dist.all_reduce(total := values.clone(), group=group)
    return total


class Backend(Table):
    def test_compresses_the_gradients_unless_a_rank_waits_in_join(self) -> None:
        def work(case: Case) -> list[float]:
            return errors(gradients(case, wrapped(case, compressing_group())), gradients(case, wrapped(case)))

        def check(case: Case, found: list[float]) -> None:
            together = STEPS if case.join is None else 1
            self.assertTrue(all(1e-4 < each < 0.05 for each in found[:together]), found)
            self.assertTrue(all(each < 1e-6 for each in found[together:]), found)

        cases = [Case(), Case(STATIC), Case(way="reentrant"), *(case for case in CASES if case.join is not None)]
        self.each_case(work, check, cases)

    def test_sums_that_are_no_gradients_are_exact(self) -> None:
        def work() -> dict[str, bool]:
            group, values = compressing_group(), random_values(50_000)
            wanted = summed(values)
            found = {"a metric": torch.equal(summed(values, group), wanted)}
            dist.reduce_scatter(shard := torch.empty(25_000), list(values.chunk(2)), group=group)
            found["its shards"] = torch.equal(shard, wanted.chunk(2)[dist.get_rank()])

            channels = torch.ones(4096, requires_grad=True)
            Statistics.apply(channels, group).backward(values[:4096])
            found["SyncBatchNorm"] = torch.equal(channels.grad, wanted[:4096])

            def forward(inputs: torch.Tensor) -> torch.Tensor:
                return inputs * summed(values, group)

            inputs = torch.ones(50_000, requires_grad=True)
            checkpoint(forward, inputs, use_reentrant=True).sum().backward()
            found["a forward pass that is recomputed"] = torch.equal(inputs.grad, wanted)
            return found

        for found in self.on_ranks(work):
            self.assertEqual([name for name, is_exact in found.items() if not is_exact], [])

    def test_a_communicator_beside_the_backend_compresses_a_sum_by_hand(self) -> None:
        def work(_rank: int) -> float:
            dist.init_process_group("gossamer")
            with gossamer.Comm("node=off") as comm:
                values = random_values(50_000)
                return errors(comm.allreduce(values.clone(), codec="int8"), summed(values))[0]

        for error in Job(2, work).results():
            self.assertTrue(1e-4 < error < 0.05, error)


class Keys(unittest.TestCase):
    def said(self, make: Callable[[nn.Module], Any], **environment: str) -> str:
        def work() -> str:
            dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
            return error_of(lambda: make(nn.Linear(1, 1)).close())

        return Fork(work, **environment).result()

    def test_that_ask_for_what_averaged_gradients_lack_are_refused(self) -> None:
        def group(module: nn.Module) -> gossamer.torch.Group:
            return gossamer.torch.Group(module, torch.optim.SGD(module.parameters(), 1), "outer=nesterov")

        for key in "every=30", "outer=nesterov", "mixing=choco", "period=5", "on_failure=shrink":
            self.assertIn(f"{key} ", self.said(lambda module: gossamer.torch.State(module, f"codec=int8 {key}")))
        self.assertIn("outer=nesterov ", self.said(group))

    def test_that_are_harmless_or_meant_for_another_communicator_pass(self) -> None:
        harmless = "every=1 outer=none mixing=mean on_failure=fail"
        self.assertEqual(self.said(lambda module: gossamer.torch.State(module, harmless)), "no error")
        self.assertEqual(self.said(gossamer.torch.State, GOSSAMER_EVERY="30"), "no error")


if __name__ == "__main__":
    unittest.main()
