"""State and Group with a weight for each step. The oracle is one process that trains on the samples of all ranks."""

import contextlib
import math
import os

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch
from gossamer.torch import Group, State
from tests.forks import Arrival, Fork, Job
from tests.test_training import as_bytes, MEMBERS, Case

#: The numbers of samples, by step and rank.
COUNTS = [[5, 1, 2], [0, 7, 3], [4, 4, 4], [0, 0, 0], [0, 0, 9], [1, 6, 0]]
#: Configurations, each with its error relative to the way that the parameters have come.
CONFIGS = {"": 1e-12, "node=off": 1e-12, "codec=topk:ratio=1 node=off": 1e-5, "codec=int8 node=off": 0.02}
CONFIGS["codec=topk:ratio=1 granularity=model node=off"] = 1e-5


class Network(torch.nn.Module):
    def __init__(self, has_unused=False):
        super().__init__()
        torch.manual_seed(0)
        self.layers = torch.nn.Sequential(torch.nn.Linear(64, 64), torch.nn.Tanh(), torch.nn.Linear(64, 64))
        self.scale = torch.nn.Parameter(torch.ones(()))
        self.unused = torch.nn.Parameter(torch.ones(3), requires_grad=has_unused)
        self.double()

    def forward(self, inputs):
        """The loss of each sample."""
        return (self.scale * self.layers(inputs) - inputs.sin()).square().mean(1)


def samples(seed, count):
    return torch.randn(count, 64, dtype=torch.float64, generator=torch.Generator().manual_seed(seed))


def optimizer_of(model):
    return torch.optim.SGD(model.parameters(), lr=0.5, momentum=0.5)


def flat(model):
    return torch.cat([each.detach().flatten() for each in model.parameters()])


def train_alone(batches):
    """Returns the parameters at the start and at the end. Steps without samples are skipped."""
    model = Network()
    optimizer, start = optimizer_of(model), flat(model)
    for batch in filter(len, batches):
        optimizer.zero_grad()
        model(batch).mean().backward()
        optimizer.step()
    return start, flat(model)


def batches_of(counts):
    return [torch.cat([samples(3 * step + rank, n) for rank, n in enumerate(row)]) for step, row in enumerate(counts)]


def wrap(model, config="", **options):
    """Small buckets give each backward pass several averages, once DistributedDataParallel has rebuilt them."""
    dist._DEFAULT_FIRST_BUCKET_BYTES = 10_000  # Older versions do not apply the cap to the first bucket.
    wrapped = DistributedDataParallel(model, bucket_cap_mb=0.01, **options)
    state = State(model, config, weighted=True)
    wrapped.register_comm_hook(state, gossamer.torch.hook)
    return wrapped, state


class WeightedCase(Case):
    def expect_as_alone(self, ends, batches, allowed=1e-12):
        start, wanted = Fork(train_alone, batches).result()
        for end in ends:
            self.assertTrue(torch.equal(end, ends[0]))
        self.assertLessEqual(float((ends[0] - wanted).norm()), allowed * float((wanted - start).norm()))


class States(WeightedCase):
    def test_train_as_one_process_on_all_samples(self):
        cases = [(config, {}, 1) for config in CONFIGS] + [("", {}, 3)]
        options = "find_unused_parameters", "static_graph", "gradient_as_bucket_view"
        cases += [("", {option: True}, 1) for option in options]

        def train(rank, config, options, parts):
            model = Network(has_unused="find_unused_parameters" in options)
            (wrapped, state), optimizer = wrap(model, config, **options), optimizer_of(model)
            totals = []
            for step, row in enumerate(COUNTS):
                optimizer.zero_grad()
                state.set_weight(torch.tensor(row[rank]))
                # A rank without samples has gradients of NaN here.
                batch = samples(3 * step + rank, row[rank]) if row[rank] else torch.full((1, 64), math.inf).double()
                for index, part in enumerate(batch.tensor_split(parts), 1):
                    with wrapped.no_sync() if index < parts else contextlib.nullcontext():
                        (wrapped(part).sum() / row[rank]).backward()
                totals.append(state.total_weight)
                if state.total_weight > 0:
                    optimizer.step()
            state.close()
            return flat(model), totals

        def work(rank):
            dist.init_process_group("gloo")
            return [train(rank, *case) for case in cases]

        for case, everybodys in zip(cases, zip(*self.results(Job(3, work)))):
            with self.subTest(case):
                ends, totals = zip(*everybodys)
                self.assertEqual(list(totals), [list(map(sum, COUNTS))] * 3)
                self.expect_as_alone(ends, batches_of(COUNTS), CONFIGS[case[0]])

    def test_a_rank_that_waits_in_join_has_the_weight_0(self):
        counts = [[5, 1, 0], [2, 7, 0], [4, 0, 0], [3, 0, 0]]

        def work(rank):
            dist.init_process_group("gossamer")
            model = Network(has_unused=True)
            (wrapped, state), optimizer = wrap(model, find_unused_parameters=True), optimizer_of(model)
            with wrapped.join():
                for step, row in enumerate(counts):
                    state.set_weight(row[rank] or 99)  # The weight of a step that never comes must not count.
                    if row[rank] == 0:
                        break
                    optimizer.zero_grad()
                    wrapped(samples(3 * step + rank, row[rank])).mean().backward()
                    optimizer.step()
            return flat(model)

        self.expect_as_alone(self.results(Job(3, work)), batches_of(counts))

    def test_an_overflow_reaches_all_ranks_unless_its_weight_is_0_and_leaves_no_residual(self):
        def work(rank):
            dist.init_process_group("gloo")
            model, config = Network(), "codec=topk:ratio=0.1 node=off"
            wrapped, state = wrap(model, config)
            found = []
            for weights in [2, 0], [2, 1]:
                model.zero_grad()
                state.set_weight(weights[rank])
                (wrapped(samples(rank, 2)).mean() * (math.inf if rank else 1)).backward()
                found.append(bool(model.layers[0].weight.grad.isfinite().all()))
            plain = State(model, config)
            plain.load_state_dict(state.state_dict())
            is_loaded = as_bytes(plain.state_dict()) == as_bytes(state.state_dict())
            model.zero_grad()
            state.set_weight(1)
            (wrapped(samples(rank, 2)).mean() * 0).backward()
            return found, is_loaded, not any(each.grad.any() for each in model.parameters() if each.grad is not None)

        self.assertEqual(self.results(Job(2, work)), [([True, False], True, True)] * 2)

    def test_mistakes_are_named_and_no_rank_waits(self):
        def work(rank):
            def error_of(call):
                try:
                    return call()
                except gossamer.Error as error:
                    return error

            def backward(weight):
                wrapped, state = wrap(Network())
                if weight is not None:
                    state.set_weight(weight)
                wrapped(samples(rank, 2)).mean().backward()

            dist.init_process_group("gloo")
            return [
                error_of(lambda: State(Network(), weighted=rank == 1)),
                error_of(lambda: State(Network()).set_weight(3)),
                error_of(lambda: backward([1, -2][rank])),
                error_of(lambda: backward([1, None][rank])),
            ]

        for rank, (mixed, plain, negative, forgotten) in enumerate(self.results(Job(2, work))):
            self.expect_error(mixed, "rank 1 has weighted=True, and rank 0 has not")
            self.expect_error(plain, "weight 3", "weighted=True")
            self.expect_error(negative, "rank 1", "-2")
            self.expect_error(forgotten, ["rank 1", "call set_weight()"][rank])


class Groups(WeightedCase):
    def test_train_as_one_process_on_all_samples_also_when_a_member_dies(self):
        def train(rank, config, last):
            model = Network(has_unused=True)
            optimizer, totals = optimizer_of(model), []
            with Group(model, optimizer, f"{config} {MEMBERS}", weighted=True) as group:
                for step in group.steps(len(COUNTS)):
                    if rank == 1 and step.number > last:
                        os._exit(0)
                    optimizer.zero_grad()
                    count = COUNTS[step.number][rank]
                    if count > 0:
                        model(samples(3 * step.number + rank, count)).mean().backward()
                    elif rank == 0:  # The other ranks have no gradients at all then.
                        for each in model.parameters():
                            each.grad = torch.full_like(each, math.nan)
                    totals.append(group.average(count))
                    assert model.unused.grad is None and (totals[-1] > 0 or model.scale.grad is None)
                    optimizer.step()
            return flat(model), totals

        for config, everybodys in zip(CONFIGS, zip(*self.results(Job(3, lambda r: [train(r, c, 9) for c in CONFIGS])))):
            with self.subTest(config):
                ends, totals = zip(*everybodys)
                self.assertEqual(list(totals), [list(map(sum, COUNTS))] * 3)
                self.expect_as_alone(ends, batches_of(COUNTS), CONFIGS[config])

        first, dead, third = Job(3, train, "", 1).ranks
        counts = [[a, b if step <= 1 else 0, c] for step, (a, b, c) in enumerate(COUNTS)]
        ends, totals = zip(first.result(), third.result())
        self.assertRaises(EOFError, dead.result)
        self.assertEqual(list(totals), [list(map(sum, counts))] * 2)
        self.expect_as_alone(ends, batches_of(counts))

    def test_a_newcomer_counts_once_it_is_a_member_and_needs_weights_too(self):
        def work(rank, arrival):
            model = Network()
            model.ballast = torch.nn.Parameter(torch.zeros(1 << 15).double())  # So the newcomer follows at first.
            optimizer, steps = optimizer_of(model), {}
            with Group(model, optimizer, MEMBERS, weighted=rank != 2) as group:
                for step in group.steps(10**9):
                    optimizer.zero_grad()
                    batch = samples(step.batch, 1 + rank)
                    model(batch).mean().backward()
                    total = group.average(len(batch))
                    optimizer.step()
                    steps[step.number] = total, batch if group.rank >= 0 else batch[:0]
                    if arrival.is_last(step, rank == 3):
                        break
            del model.ballast
            return flat(model), steps

        arrival = Arrival(2)
        job = Job(2, work, arrival)
        arrival.add_to(job)
        self.expect_error(job.ranks[2].result(), "weighted=True")
        job.add()
        ends, everybodys = zip(*(job.ranks[rank].result() for rank in (0, 1, 3)))
        batches = [torch.cat([each[number][1] for each in everybodys if number in each]) for number in everybodys[0]]
        for steps in everybodys:
            self.assertEqual([total for total, _ in steps.values()], [len(batches[number]) for number in steps])
        self.assertEqual(len(batches[-1]), 1 + 2 + 4)
        self.expect_as_alone(ends, batches, 1e-10)

    def test_mistakes_are_named_and_no_member_waits(self):
        def work(rank, config, weighted, weights):
            model = Network()
            with Group(model, optimizer_of(model), f"{config} {MEMBERS}", weighted=weighted[rank]) as group:
                return [group.average(weights[rank]) for _ in group.steps(2)]

        for error in Job(2, work, "", [False, True], [None, 1]).results():
            self.expect_error(error, "rank 1 has weighted=True, and rank 0 has not")
        for error in Job(2, work, "", [True, True], [1, -2]).results():
            self.expect_error(error, "rank 1", "-2")
        self.expect_error(Job(1, work, "every=2", [True], [1]).results()[0], "is for gradients")
        self.expect_error(Job(1, work, "", [False], [3]).results()[0], "weight 3", "weighted=True")
        totals, error = Job(2, work, "", [True, True], [3, None]).results()
        self.expect_error(error, "give average() a weight")
        self.assertEqual(totals, [3, 3])
