"""What programs do to their models under State, Outer and Group. test_scripts.py compares whole trainings."""

import copy
import json
import os
import pickle
import unittest
import warnings

import numpy
import torch
import torch.distributed as dist
from torch.distributed.algorithms.ddp_comm_hooks.debugging_hooks import noop_hook
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch
from gossamer.torch import Group, Outer, State
from tests.forks import Arrival, Job

MEMBERS = "patience=60 timeout=120"
PATHS = ["codec=int4 node=off", "fragments=2", "fragments=2 late=1 codec=int4 node=off", "late=4"]
PATHS += ["codec=auto", "codec=int8 granularity=model node=off"]


def square(value=0.0):
    model = torch.nn.Linear(64, 64, bias=False)
    model.weight.data[:] = value
    return model


def sgd(model):
    return torch.optim.SGD(model.parameters(), lr=0.1)


def noise(seed):
    return torch.randn(64, 64, generator=torch.Generator().manual_seed(seed))


def take_steps(model, outer, rank, count):
    for _ in range(count):
        model.weight.data += 1 + rank
        outer.step()


def as_bytes(state):
    return {name: bytes(each.tolist()) for name, each in state.items()}


def arrays_in(state):
    """The arrays of float32 in a safetensors file."""
    whole = state.numpy().tobytes()
    begin = 8 + int.from_bytes(whole[:8], "little")
    header = json.loads(whole[8:begin])
    places = {name: slice(*each["data_offsets"]) for name, each in header.items() if each.get("dtype") == "F32"}
    return {name: torch.tensor(numpy.frombuffer(whole[begin:][place], "f4")) for name, place in places.items()}


class Case(unittest.TestCase):
    def results(self, job):
        results = job.results()
        self.assertEqual([each for each in results if isinstance(each, Exception)], [])
        return results

    def common(self, job):
        """The tensor that all ranks have returned."""
        first, *others = self.results(job)
        for other in others:
            self.assertTrue(torch.equal(first, other), f"the ranks differ by {(first - other).abs().max()}")
        return first

    def expect_close(self, got, wanted, allowed=1e-5):
        self.assertLessEqual(float((got - wanted).abs().max()), allowed)

    def expect_error(self, error, *words):
        self.assertIsInstance(error, gossamer.Error)
        for word in words:
            self.assertIn(word, str(error))


class LoadedWeights(Case):
    def test_on_one_rank_are_refused_by_gossip(self):
        def work(rank):
            model = square()
            with Outer(model, "every=2 mixing=average") as outer:
                take_steps(model, outer, rank, 2)
                if rank == 1:
                    model.load_state_dict(square(7).state_dict())
                take_steps(model, outer, rank, 4)

        self.expect_error(Job(2, work).results()[1], "call reset() on all ranks")

    def test_stay_as_they_are_whenever_and_wherever_they_are_loaded(self):
        def work(rank):
            ends = []
            for config in PATHS:
                for before, how in (0, "all"), (5, "flush"), (6, "one rank"), (7, "reset"), (8, "in place"):
                    model = square()
                    with Outer(model, f"every=4 {config}") as outer:
                        take_steps(model, outer, rank, before)
                        if how in ("reset", "in place"):
                            model.weight.data[:] = noise(1)
                            outer.reset() if how == "reset" else model.load_state_dict(model.state_dict())
                        elif how != "one rank" or rank == 1:
                            model.load_state_dict({"weight": noise(1)})
                        if how == "flush":
                            outer.flush()
                        for _ in range(20):
                            outer.step()
                    ends.append(model.weight.detach())
            return torch.stack(ends)

        self.expect_close(self.common(Job(2, work)), noise(1), 0)

    def test_stay_in_a_group_that_has_not_begun_and_under_gossip(self):
        def work(rank):
            first, second = square(), square()
            with Group(first, sgd(first), f"every=5 {MEMBERS}") as group:
                if rank == 1:
                    first.load_state_dict({"weight": noise(1)})
                for _ in group.steps(120, start=100):
                    pass
            with Outer(second, "every=2 mixing=average") as outer:
                second.load_state_dict({"weight": noise(1)})
                outer.reset()
                for _ in range(10):
                    outer.step()
            return torch.stack([first.weight.detach(), second.weight.detach()])

        self.expect_close(self.common(Job(2, work)), noise(1))

    def test_are_asked_for_again_if_a_member_dies_while_they_are_handed_round(self):
        def work(rank):
            model = square()
            with Group(model, sgd(model), f"every=2 {MEMBERS}") as group:
                for step in group.steps(8):
                    if step.number == 2 and rank == 0:
                        model.load_state_dict(square(5).state_dict())
                    if step.number == 2 and rank == 2:
                        group._member._exchanges.share_after = lambda _: os._exit(0)
            return model.weight.detach()

        first, second, dead = Job(3, work).ranks
        self.assertTrue(torch.equal(first.result(), second.result()))
        self.assertIn("Load the weights again", second.warnings[0])
        self.assertRaises(EOFError, dead.result)

    def test_that_are_put_back_after_a_validation_change_nothing(self):
        def work(rank, validates):
            model = square()
            with Outer(model, "every=4") as outer:
                take_steps(model, outer, rank, 6)
                if validates and rank == 0:
                    own = copy.deepcopy(model.state_dict())
                    model.load_state_dict({"weight": noise(1)})
                    model.load_state_dict(own)
                take_steps(model, outer, rank, 6)
            return model.weight.detach()

        self.expect_close(self.common(Job(2, work, True)), self.common(Job(2, work, False)), 0)

    def test_stay_over_a_checkpoint_before_the_next_exchange(self):
        def work(rank):
            model, again = square(), square()
            with Outer(model, "every=4") as outer, Outer(again, "every=4") as later:
                take_steps(model, outer, rank, 5)
                model.load_state_dict({"weight": noise(1)})
                later.load_state_dict(outer.state_dict())
                again.load_state_dict(model.state_dict())
                for _ in range(12):
                    later.step()
            return again.weight.detach()

        self.expect_close(self.common(Job(2, work)), noise(1), 0)

    def test_a_copy_of_the_module_is_not_watched_and_needs_no_gossamer(self):
        def work(rank):
            model = square()
            with Outer(model, "every=4") as outer:
                pickled, before = pickle.dumps(model), as_bytes(outer.state_dict())
                for other in copy.deepcopy(model), pickle.loads(pickled):
                    other.load_state_dict({"weight": noise(1)})
                return b"gossamer" in pickled, as_bytes(outer.state_dict()) == before

        self.assertEqual(self.results(Job(1, work)), [(False, True)])


class ChangedLayers(Case):
    def test_outer_follows_a_new_head_and_a_cast(self):
        def work(rank, config):
            model = torch.nn.Sequential(square(), square())
            with Outer(model, f"every=4 {config}") as outer:
                model[0].weight.data += 2 * rank
                model[1] = square(5 + rank)
                for _ in range(12):
                    outer.step()
                model.double()
                model[0].weight.data += rank * 2**-30
                outer.flush()
                model[1].weight.data += 2 * rank
                outer.flush()
            return torch.stack([each.detach() for each in model.parameters()])

        for config in "", "fragments=2 late=1":
            trunk, head = self.common(Job(2, work, config))
            self.assertEqual((set(trunk.flatten().tolist()), set(head.flatten().tolist())), ({1 + 2**-31}, {6}))

    def test_a_layer_that_one_rank_unfreezes_is_named(self):
        def work(rank):
            model = torch.nn.Sequential(square(), square().requires_grad_(False))
            outer = Outer(model, "every=1")
            model[1].requires_grad_(rank == 1)
            outer.step()

        for error in Job(2, work).results():
            self.expect_error(error, "rank 0 trains nothing more where rank 1 trains '1.weight' of 64 x 64 float32")

    def test_a_checkpoint_of_other_trained_layers_is_refused(self):
        def work(rank):
            model = torch.nn.Sequential(square(), square().requires_grad_(False))
            with Outer(model) as outer:
                state = outer.state_dict()
                model[1].requires_grad_(True)
                outer.load_state_dict(state)

        self.expect_error(Job(1, work).results()[0], "freeze and unfreeze the same layers")

    def test_group_and_state_say_what_has_changed(self):
        def work(rank, way, change):
            model = torch.nn.Sequential(square())
            if way == "State":
                dist.init_process_group("gloo")
            together = State(model) if way == "State" else Group(model, sgd(model), f"{way} {MEMBERS}")
            model.double() if change == "cast" else model.__setitem__(0, square())
            if way != "State":
                return list(together.steps(2))
            wrapped = DistributedDataParallel(model)
            wrapped.register_comm_hook(together, gossamer.torch.hook)
            wrapped(torch.ones(64, dtype=model[0].weight.dtype)).sum().backward()

        for way in "", "every=2":
            self.expect_error(Job(1, work, way, "cast").results()[0], "'0.weight' was cast", "make a new one")
            self.expect_error(Job(1, work, way, "new").results()[0], "'0.weight' was replaced")
        self.expect_error(Job(1, work, "State", "cast").results()[0], "'0.weight' was cast", "a new State")
        self.expect_error(Job(1, work, "State", "new").results()[0], "'0.weight', which the State has not")


class NaN(Case):
    def test_a_rank_is_healed_with_its_buffers_and_moments(self):
        def work(rank, config):
            model = torch.nn.Sequential(square(), torch.nn.BatchNorm1d(64))
            optimizer = torch.optim.Adam(model.parameters())
            with Outer(model, f"every=4 {config}", optimizer=optimizer) as outer:
                for step in range(16):
                    optimizer.zero_grad()
                    inputs = noise(2 * step + rank) * (float("nan") if (step, rank) == (5, 0) else 1)
                    (model(inputs) - inputs).square().mean().backward()
                    optimizer.step()
                    outer.step()
                outer.flush()
            return torch.cat([each.flatten().float() for each in model.state_dict().values()])

        for config in PATHS:
            job = Job(2, work, config)
            self.assertTrue(bool(self.common(job).isfinite().all()), config)
            self.assertEqual([len(each.warnings) for each in job.ranks], [1, 0], config)

    def test_a_rank_that_cannot_be_healed_says_why(self):
        def work(rank):
            model = square()
            outer = Outer(model, "every=1")
            for _ in range(10):
                model.weight.data += float("nan") if rank == 1 else 1
                outer.step()
            return bool(model.weight.isfinite().all())

        healthy, sick = Job(2, work).results()
        self.assertIs(healthy, True)
        self.expect_error(sick, "rank 1", "10 exchanges in a row", "optimizer=")

    def test_on_one_member_count_as_drift(self):
        def work(rank):
            model = square()
            with Group(model, sgd(model), MEMBERS) as group:
                for step in group.steps(12):
                    group.average()
                    model.weight.data[3, 3] = float("nan") if rank == 2 and step.number > 4 else 0
            return model.weight.detach()

        first, second, error = Job(3, work).results()
        self.expect_error(error, "parameter 'weight' has other values on rank 2")
        self.assertTrue(torch.equal(first, second))


class Mistakes(Case):
    def test_outer_refuses_the_module_inside_ddp_unless_that_averages_nothing(self):
        def work(rank, averages):
            dist.init_process_group("gloo")
            model = square()
            wrapped, optimizer = DistributedDataParallel(model), sgd(model)
            if not averages:
                wrapped.register_comm_hook(None, noop_hook)
            outer = Outer(model, "every=2")
            for _ in range(4):
                wrapped(noise(rank)).sum().backward()
                optimizer.step()
                outer.step()

        for error in Job(2, work, True).results():
            self.expect_error(error, "inside a DistributedDataParallel", "noop_hook")
        self.results(Job(2, work, False))

    def test_ranks_with_the_same_data_are_warned_once_and_ranks_at_rest_never(self):
        def work(rank, moves):
            model = square()
            with Outer(model, "every=1") as outer:
                for move in moves[rank]:
                    model.weight.data += move
                    outer.step()

        for moves, expected in ([[0, 1, 1, 1]] * 2, [True]), ([[0, 0, 0, 0], [1, 0, 0, 0]], []):
            job = Job(2, work, moves)
            self.results(job)
            self.assertEqual(["same local steps" in each for each in job.ranks[1].warnings], expected)

    def test_a_rank_that_runs_out_of_data_hears_it_at_once(self):
        def work(rank, config):
            model = square()
            outer = Outer(model, f"every=4 timeout=1000 {config}")
            take_steps(model, outer, rank, 2 + 8 * rank)
            outer.flush()

        for config in "", "fragments=2":
            self.expect_error(Job(2, work, config).results()[0], "1 of 2 ranks flush", "equally many steps")

    def test_a_rank_that_waits_in_join_has_not_drifted(self):
        def work(rank):
            dist.init_process_group("gloo")
            model = square()
            wrapped, optimizer = DistributedDataParallel(model), sgd(model)
            wrapped.register_comm_hook(State(model), gossamer.torch.hook)
            with wrapped.join():
                for _ in range(3 + 10 * rank):
                    wrapped(noise(rank)).sum().backward()
                    optimizer.step()
            return model.weight.detach()

        self.common(Job(2, work))


class GroupsInFragments(Case):
    SCHEDULES = "every=7 fragments=3 late=1", "every=6 fragments=2 late=3", "every=5 every_from=3 late=2"

    def test_train_as_outer_does_and_leave_no_batch_out(self):
        def work(rank, config):
            alone, member, batches = square(), square(), []
            with Outer(alone, config) as outer:
                for step in range(22):
                    alone.weight.data += noise(3 * step + rank)
                    outer.step()
                alone.weight.data += noise(3 * 22 + rank)
                outer.flush()
            with Group(member, sgd(member), f"{config} {MEMBERS}") as group:
                for step in group.steps(23):
                    member.weight.data += noise(3 * step.number + rank)
                    batches.append(step.batch)
            return torch.equal(alone.weight, member.weight), batches

        for schedule in self.SCHEDULES:
            results = self.results(Job(3, work, f"{schedule} codec=int4 node=off transport=tcp"))
            self.assertEqual([same for same, _ in results], [True] * 3, schedule)
            batches = sorted(batch for _, own in results for batch in own)
            self.assertEqual(batches[:60], list(range(60)), schedule)  # the last flush cuts a step short

    def test_go_on_from_one_members_checkpoint_of_any_step(self):
        def work(rank, saved):
            model, checkpoints = square(), []
            with Group(model, sgd(model), f"every=4 fragments=2 late=1 outer=slowmo codec=identity {MEMBERS}") as group:
                for each, state in zip((model, group), saved):
                    each.load_state_dict(state)
                for step in group.steps(13):
                    model.weight.data += noise(step.number)
                    checkpoints.append(copy.deepcopy([model.state_dict(), group.state_dict()]))
            return checkpoints, model.weight.detach()

        warnings.filterwarnings("ignore", "gossamer: all ranks have made the same local steps")
        self.addCleanup(warnings.filters.pop, 0)
        checkpoints, whole = self.results(Job(2, work, ()))[1]
        for size, step in (2, 5), (2, 6), (3, 6):
            for _, weights in self.results(Job(size, work, checkpoints[step])):
                self.expect_close(weights, whole, 1e-4)


class Founders(Case):
    def test_get_the_module_of_a_checkpoint_that_only_one_of_them_has_loaded(self):
        def work(rank, stop, saved):
            model = square()
            with Group(model, sgd(model), f"every=2 {MEMBERS}") as group:
                if saved:
                    group.load_state_dict(saved[1])
                    if rank == 1:
                        model.load_state_dict(saved[0])
                for _ in group.steps(stop):
                    model.weight.data += 1
                return model.state_dict(), group.state_dict()

        whole = self.results(Job(2, lambda rank: work(rank, 8, None)))[0][0]["weight"]
        saved = self.results(Job(2, lambda rank: work(rank, 4, None)))[0]
        for module, _ in self.results(Job(2, lambda rank: work(rank, 8, saved))):
            self.expect_close(module["weight"], whole)

    def test_begin_with_the_optimiser_the_scheduler_and_the_step_of_rank_0(self):
        def work(rank):
            model = square(rank)
            optimizer = torch.optim.Adam(model.parameters(), lr=0.01)
            scheduler = torch.optim.lr_scheduler.MultiStepLR(optimizer, [1, 3])
            if rank == 0:
                model(noise(0)).sum().backward()
                optimizer.step()
                scheduler.step()
            with Group(model, optimizer, MEMBERS, keep=[scheduler]) as group:
                for step in group.steps(numpy.int64(24), start=numpy.int64(0 if rank else 20)):
                    optimizer.zero_grad()
                    model(noise(step.batch)).square().sum().backward()
                    group.average()
                    optimizer.step()
                    scheduler.step()
            return torch.cat([model.weight.detach().flatten(), torch.tensor([scheduler.last_epoch])])

        self.assertEqual(self.common(Job(2, work))[-1], 5)

    def test_repeat_no_batch_after_a_restart(self):
        def work(rank, config, stop, start, saved):
            model = square()
            with Group(model, sgd(model), f"{config} {MEMBERS}") as group:
                if saved and rank == 0:
                    group.load_state_dict(saved)
                batches = []
                for step in group.steps(stop, start):
                    batches.append(step.batch)
                    group.average()
                return batches, group.state_dict()

        for config in "codec=int8", "every=3":
            first = self.results(Job(3, work, config, 7, None, None))
            for size, start, saved in (3, 7, None), (2, None, first[1][1]):
                second = self.results(Job(size, work, config, 12, start, saved))
                batches = [batch for own, _ in first + second for batch in own]
                self.assertEqual((len(batches), len(set(batches))), (21 + 5 * size,) * 2, (config, size))

    def test_go_on_from_the_newest_of_their_checkpoints(self):
        def work(rank, config, saved):
            model = square()
            optimizer = torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.5)
            with Group(model, optimizer, f"{config} {MEMBERS}") as group:
                for each, state in zip((model, optimizer, group), saved[rank] if saved else ()):
                    each.load_state_dict(state)
                checkpoints = []
                for step in group.steps(9):
                    model.weight.grad = noise(3 * step.number + rank)
                    group.average()
                    optimizer.step()
                    if step.number % 3 == 2:
                        group.flush()
                        checkpoints.append(copy.deepcopy([each.state_dict() for each in (model, optimizer, group)]))
            return checkpoints, model.weight.detach()

        for config in "codec=topk:ratio=1 node=off", "every=3 codec=topk:ratio=1 node=off":
            first = self.results(Job(3, work, config, None))
            second = self.results(Job(3, work, config, [first[0][0][0], first[1][0][1], ()]))
            for checkpoints, weights in second:
                self.assertEqual(len(checkpoints), 1)
                if "every" not in config:  # otherwise the ranks have lost moments of their own
                    self.expect_close(weights, first[0][1])
                self.expect_close(weights, second[0][1], 0)

    def test_may_leave_the_loop_together_or_alone(self):
        def work(rank, last, leavers):
            model = square()
            with Group(model, sgd(model), f"every=5 outer=none {MEMBERS}") as group:
                for step in group.steps(20):
                    model.weight.data += rank
                    if step.number == last and rank in leavers:
                        break
            return model.weight.detach()[0, 0].item()

        self.assertEqual(self.results(Job(3, work, 9, [0, 1, 2])), [10, 10, 10])
        self.assertEqual(self.results(Job(3, work, 9, [0])), [10, 25, 25])
        self.assertEqual(self.results(Job(3, work, 7, [0])), [5, 27.5, 27.5])

    def test_take_optimisers_that_make_no_step_on_trial(self):
        def work(rank, name):
            model = torch.nn.Embedding(10, 4, sparse=name == "SparseAdam")
            optimizer = getattr(torch.optim, name)(list(model.parameters()), lr=0.1)

            def closure():
                optimizer.zero_grad()
                loss = model(torch.tensor([rank])).square().sum()
                loss.backward()
                return loss

            with Group(model, optimizer, f"every=2 outer=none {MEMBERS}") as group:
                before = model.weight.detach()[:2].norm()
                for _ in group.steps(4):
                    optimizer.step(closure)
            return model.weight.detach()[:2].norm() / before

        for name in "SparseAdam", "LBFGS":
            self.assertLess(self.common(Job(2, work, name)), 1)


class Average:
    """A running mean of the weights, whose state has copies, an array, and a tensor that comes later."""

    def __init__(self, model):
        self.model, self.mean, self.counts, self.backup = model, torch.zeros_like(model.weight), numpy.zeros(3), None

    def update(self, number):
        self.mean.lerp_(self.model.weight.detach(), 0.01)
        self.counts[number % 3] += 1
        if number == 2:
            self.backup = self.model.weight.detach().clone()

    def state_dict(self):
        return {"mean": self.mean.clone(), "counts": self.counts.copy(), "backup": self.backup}

    def load_state_dict(self, state):
        self.mean, self.counts, self.backup = state["mean"].clone(), state["counts"].copy(), state["backup"]


class Newcomers(Case):
    def train(self, width, keeps_scheduler, steps):
        def work(rank, arrival):
            model = torch.nn.Linear(width, width, bias=False)
            optimizer = torch.optim.Adam(model.parameters(), lr=0.1)
            scheduler = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: 1 / (1 + step))
            average = Average(model)
            with Group(model, optimizer, MEMBERS, keep=[average, scheduler][: 1 + keeps_scheduler]) as group:
                for step in group.steps(10**9):
                    optimizer.zero_grad()
                    model(torch.ones(width)).sum().backward()
                    group.average()
                    optimizer.step()
                    scheduler.step()
                    average.update(step.number)
                    if step.number >= 20 and arrival.is_last(step, rank == 2):
                        break
            parts = model.weight.detach(), average.mean, average.backup, torch.tensor(average.counts).float()
            return torch.cat([each.flatten() for each in parts])

        arrival = Arrival(steps)
        job = Job(2, work, arrival)
        arrival.add_to(job)
        return job

    def test_get_all_that_is_kept_whether_they_follow_or_the_members_wait(self):
        for width in 8, 200:
            self.common(self.train(width, True, 2))

    def test_that_drift_are_named_and_end_nobody_else(self):
        job = self.train(8, False, 101)
        first, second, error = job.results()
        self.expect_error(error, "parameter 'weight' has other values on rank 2 than on rank 0", "keep=")
        self.assertTrue(torch.equal(first, second))
        self.assertIn("a member leaves", job.ranks[0].warnings[0])

    def test_a_single_founder_that_has_left_returns_to_its_group_and_founds_the_next_after_its_end(self):
        def work(rank, arrival, has_returned):
            def group_of(model):
                return Group(model, sgd(model), "patience=60 timeout=5" if has_left else MEMBERS)

            has_left, firsts = False, []
            for fold in range(1 if rank else 3):
                with group_of(square()) as group:
                    for step in group.steps(10**9):
                        firsts += [step.number] * (len(firsts) == fold)
                        group.average()
                        if fold == 2 or (rank == fold == 0 and step.size == 2):
                            break
                        if rank + fold == 0:
                            arrival.is_last(step, False)
                        elif has_returned.is_last(step, fold == 1):
                            break
                has_left = True
            return [each > 0 for each in firsts]

        arrival = Arrival(0)
        job = Job(1, work, arrival, Arrival(3))
        arrival.add_to(job, by_rank=False)
        self.assertEqual(self.results(job), [[False, True, False], [True]])


class Arguments(Case):
    def test_integers_of_numpy_are_integers(self):
        def work(rank):
            two = numpy.int64(2)
            with gossamer.Comm() as comm:
                tensors = [comm.tensor(str(i), shape=each) for i, each in enumerate([two, [two, 3], numpy.array([2])])]
                tensors[0].set_priority(two)
                values = comm.zeros(two) + rank
                tensors[0].broadcast(values, root=two - 1)
                comm.broadcast(values, root=numpy.int32(1))
                return [each.shape for each in tensors], list(values)

        self.assertEqual(self.results(Job(2, work)), [([(2,), (2, 3), (2,)], [1, 1])] * 2)
