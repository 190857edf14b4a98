"""Gossip from PyTorch: the class Gossip, and Outer under a mixing= between neighbours."""

import copy
import os
import pickle
import signal
import tempfile
from unittest import mock

import torch

import gossamer
from gossamer._checks import replicas
from gossamer._torch import limits
from gossamer.torch import Gossip, Outer
from tests.forks import CONTEXT, Job
from tests.ranks import HANG_SECONDS
from tests.test_training import Case

TCP = "transport=tcp timeout=120"
METHODS = [
    "",
    "late=1",
    "mixing=mean",
    "mixing=push-sum",
    "codec=topk:ratio=0.2",
    "mixing=choco-push-sum codec=int8",
    "mixing=deepsqueeze codec=int8",
    "mixing=dcd codec=int8",
    "mixing=ecd codec=fp16",
    "mixing=moniqua:theta=2,bits=12",
    "mixing=powergossip",
    "mixing=moshpit",
]
UNEVEN = "0 1\n1 2\n2 3\n3 0\n0 2\n1 3\n1 0\n"  # The push-sum weights of this graph differ.


def flat(model):
    return torch.cat([each.detach().reshape(-1) for each in model.parameters()])


def whole(model):
    return torch.cat([each.double().reshape(-1) for each in model.state_dict().values()])


def point(count=4):
    return torch.nn.ParameterList([torch.nn.Parameter(torch.zeros(count))])


def pull_towards(model, optimizer, target):
    model[0].grad = model[0].detach() - target
    optimizer.step()


def with_batch_norm():
    torch.manual_seed(0)
    model = torch.nn.Sequential(torch.nn.Linear(32, 40), torch.nn.BatchNorm1d(40), torch.nn.Linear(40, 1))
    return model, torch.optim.SGD(model.parameters(), 0.01)


def train(model, optimizer, together, rank, steps):
    for step in steps:
        inputs = torch.randn(8, 32, generator=torch.Generator().manual_seed(100 * step + rank)) + rank / 4
        optimizer.zero_grad()
        (model(inputs) - inputs[:, rank, None]).square().mean().backward()
        optimizer.step()
        together.step()


class GraphCase(Case):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        with open(f"{folder.name}/graph", "w") as graph:
            graph.write(UNEVEN)
        self.uneven = f"topology=file:{folder.name}/graph,directed=on"


class Learning(Case):
    """Each rank has gradients for half of the weights, and so ends 0.7 from the target if it learns alone."""

    @staticmethod
    def work(rank, size, steps=80):
        target = 0.3 * torch.randn(32, 32, generator=torch.Generator().manual_seed(size))
        is_seen = ((torch.arange(1024) + rank) % size < (size + 1) // 2).view(32, 32)
        errors = {}
        for number, config in enumerate(METHODS):
            model = torch.nn.ParameterList([torch.nn.Parameter(torch.zeros(32, 32))])
            kind, options = [("Adam", {"lr": 0.05}), ("SGD", {"lr": 0.05, "momentum": 0.9})][(number + size) % 2]
            optimizer = getattr(torch.optim, kind)(model.parameters(), **options)
            with Gossip(model, optimizer, f"{config} node=off {TCP}") as gossip:
                for step in range(steps):
                    optimizer.param_groups[0]["lr"] = options["lr"] * min(1, 2 - 2 * step / steps)
                    model[0].grad = (model[0].detach() - target) * is_seen
                    optimizer.step()
                    gossip.step()
            errors[config, kind] = float((model[0].detach() - target).norm() / target.norm())
        return errors

    def test_each_rank_learns_what_only_other_ranks_see_under_every_method(self):
        for size in 3, 6, 8, 16:
            job = Job(size, self.work, size)
            results = self.results(job)
            worst = {case: max(each[case] for each in results) for case in results[0]}
            self.assertEqual({case: error for case, error in worst.items() if not error < 0.2}, {}, f"{size} ranks")
            self.assertEqual([each.warnings for each in job.ranks], [[]] * size)


class WorkOfAStep(Case):
    def test_no_step_hashes_the_model_and_few_steps_search_it_for_limits(self):
        def work(rank):
            model, optimizer = with_batch_norm()
            with Gossip(model, optimizer, f"late=1 {TCP}") as gossip:
                train(model, optimizer, gossip, rank, range(20))
                hashing = mock.patch.object(replicas, "fingerprint", wraps=replicas.fingerprint)
                searching = mock.patch.object(limits, "_limits_of", wraps=limits._limits_of)
                with hashing as hashes, searching as searches:
                    train(model, optimizer, gossip, rank, range(20, 52))
            return hashes.call_count, searches.call_count / len(list(model.parameters()))

        self.assertEqual(self.results(Job(2, work)), [(0, 2)] * 2)

    def test_a_flush_restores_a_limit_that_came_late_and_forgets_a_limit_that_has_gone(self):
        def work(rank, clamped):
            model = point(2048)
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), f"outer=nesterov node=off {TCP}") as gossip:
                for step in range(45):
                    model[0].data += torch.randn(2048, generator=torch.Generator().manual_seed(2 * step + rank))
                    if step in clamped:
                        model[0].data.clamp_(max=1)
                    gossip.step()
                gossip.flush()
            return float(model[0].detach().max())

        self.assertEqual(self.results(Job(2, work, range(20, 45))), [1, 1])
        self.assertEqual(self.results(Job(2, work, set(range(45)) - {38})), [1, 1])
        self.assertGreater(min(self.results(Job(2, work, range(20, 43)))), 2)


class Graph(Case):
    def test_neighbours_and_gap_are_those_of_the_mixing_matrix(self):
        def work(rank):
            with gossamer.Comm(f"topology=one-peer-exponential {TCP}") as changing, gossamer.Comm(TCP) as ring:
                return changing.neighbours(1), changing.spectral_gap(), ring.neighbours(), ring.spectral_gap()

        for rank, (second, exact, around, gap) in enumerate(self.results(Job(4, work))):
            self.assertEqual(second, ({(rank + 2) % 4: 0.5}, 0.5))
            self.assertEqual(set(around.weights), {(rank - 1) % 4, (rank + 1) % 4})
            self.assertAlmostEqual(sum(around.weights.values()) + around.self_weight, 1)
            self.assertAlmostEqual(exact, 1)
            self.assertAlmostEqual(gap, 2 / 3)


class OuterMomentum(Case):
    def test_is_the_default_only_after_several_steps_and_on_a_graph_that_bears_it(self):
        cases = {
            "weights=lazy": "none",
            "every=4": "nesterov:rate=1,momentum=0.75",
            "every=4 topology=exponential": "nesterov:rate=1,momentum=0.75",
            "every=4 topology=hypercube": "none",
            "every=4 topology=one-peer-exponential": "none",
            "every=4 late=1": "none",
        }

        def work(rank):
            found = {}
            for config in cases:
                with Outer(point(), f"mixing=average {config} {TCP}") as outer:
                    found[config] = outer.comm.config_value("outer")
            return found

        self.assertEqual(self.results(Job(8, work)), [cases] * 8)

    def test_is_the_default_after_each_step_only_beside_an_optimiser_without_momentum(self):
        def work(rank):
            found = []
            for kind, options in ("SGD", {}), ("SGD", {"momentum": 0.9}), ("Adam", {}):
                model = point()
                optimizer = getattr(torch.optim, kind)(model.parameters(), 0.1, **options)
                for named in optimizer, None:
                    with Outer(model, f"mixing=average {TCP}", optimizer=named) as outer:
                        found.append(outer.comm.config_value("outer"))
            return found

        self.assertEqual(self.results(Job(2, work)), [["nesterov:rate=1,momentum=0.75"] * 2 + ["none"] * 4] * 2)

    def test_of_a_checkpoint_goes_on_where_the_default_has_none(self):
        def work(rank):
            ends, checkpoint = [], None
            for more in "outer=nesterov:rate=1,momentum=0.75", "":
                model, optimizer = with_batch_norm()
                with Outer(model, f"mixing=average {more} {TCP}", optimizer=optimizer) as outer:
                    if checkpoint is None:
                        train(model, optimizer, outer, rank, range(3))
                        checkpoint = copy.deepcopy(model.state_dict()), outer.state_dict()
                    else:
                        model.load_state_dict(checkpoint[0])
                        outer.load_state_dict(checkpoint[1])
                    train(model, optimizer, outer, rank, range(3, 6))
                ends.append(whole(model))
            return torch.equal(*ends)

        self.assertEqual(self.results(Job(2, work)), [True] * 2)

    def test_of_a_checkpoint_is_warned_of_on_a_graph_that_does_not_bear_it(self):
        def work(rank):
            model, optimizer = with_batch_norm()
            config = f"mixing=average topology=hypercube {TCP}"
            with Outer(model, f"{config} outer=nesterov:rate=1,momentum=0.75 log=error", optimizer=optimizer) as outer:
                train(model, optimizer, outer, rank, range(2))
                state = outer.state_dict()
            with tempfile.TemporaryFile("w+") as stderr:
                os.dup2(stderr.fileno(), 2)
                with Outer(model, config, optimizer=optimizer) as outer:
                    outer.load_state_dict(state)
                    train(model, optimizer, outer, rank, range(2, 4))
                stderr.seek(0)
                return stderr.read()

        self.assertIn("the loaded state goes on with outer=nesterov", self.results(Job(8, work))[0])


class UnlikeData(GraphCase):
    def test_count_alike_under_push_sum_and_are_not_taken_for_master_weights(self):
        def work(rank, config):
            model = point()
            optimizer = torch.optim.SGD(model.parameters(), 1)
            with Gossip(model, optimizer, f"{config} {TCP}") as gossip:
                for step in range(200):
                    optimizer.param_groups[0]["lr"] = 2 / (min(step, 150) + 10)
                    pull_towards(model, optimizer, torch.eye(4)[rank])
                    gossip.step()
                gossip.flush()
            return flat(model)

        pushes = [f"mixing={each} {self.uneven}" for each in ("push-sum", "push-sum late=1", "choco-push-sum")]
        for config in *pushes, "topology=ring weights=auto", "mixing=mean":
            job = Job(4, work, config)
            self.expect_close(self.common(job), torch.tensor(0.25), allowed=0.02)
            self.assertEqual([each.warnings for each in job.ranks], [[]] * 4)


class MeanModel(GraphCase):
    def test_a_flush_gives_one_model_whose_checkpoint_resumes_on_all_ranks(self):
        def work(rank, configs):
            ends = []
            for config in configs:
                checkpoint = None
                for steps in range(4), range(4, 7):
                    model, optimizer = with_batch_norm()
                    with Outer(model, f"{config} {TCP}", optimizer=optimizer) as outer:
                        if checkpoint is not None:
                            model.load_state_dict(checkpoint[0])
                            outer.load_state_dict(checkpoint[1])
                        train(model, optimizer, outer, rank, steps)
                        outer.flush()
                        own = pickle.dumps((model.state_dict(), outer.state_dict()))
                        checkpoint = pickle.loads(outer.comm.allgather(own)[0])
                        ends += [whole(model), torch.tensor([outer.steps - steps.stop])]
            return ends

        configs = "average", "average every=2", "average late=1", f"push-sum {self.uneven}", "choco codec=topk"
        first, *others = self.results(Job(4, work, [f"mixing={each}" for each in configs]))
        self.assertEqual([int(each) for each in first[1::2]], [0] * 10)
        for other in others:
            self.assertTrue(torch.equal(torch.cat(first), torch.cat(other)))

    def test_a_rank_refuses_another_ranks_own_checkpoint(self):
        def work(rank):
            model, optimizer = with_batch_norm()
            with Gossip(model, optimizer, f"codec=int8 {TCP}") as gossip:
                train(model, optimizer, gossip, rank, range(2))
                states = gossip.comm.allgather(pickle.dumps(gossip.state_dict()))
                gossip.load_state_dict(pickle.loads(states[min(rank, 1)]))

        *fitting, other = Job(3, work).results()
        self.assertEqual(fitting, [None, None])
        self.expect_error(other, "is that of rank 1")

    def test_can_be_looked_at_without_changing_the_training(self):
        def work(rank, config, looks):
            model, optimizer = with_batch_norm()
            seen = None
            with Gossip(model, optimizer, f"{config} {TCP}") as gossip:
                train(model, optimizer, gossip, rank, range(5))
                if looks:
                    own, distance = flat(model), gossip.consensus_distance()
                    with gossip.mean_model():
                        seen = own, distance, flat(model), whole(model)
                train(model, optimizer, gossip, rank, range(5, 8))
            return whole(model), seen

        for config in "late=1", "codec=int8 every=2", "on_failure=continue":
            ends, seen = zip(*self.results(Job(3, work, config, True)))
            for end, (unseen, _) in zip(ends, self.results(Job(3, work, config, False))):
                self.assertTrue(torch.equal(end, unseen), config)
            owns = torch.stack([each[0] for each in seen])
            for _, distance, mean, state in seen:
                self.expect_close(mean, owns.mean(0), allowed=1e-6)
                self.assertAlmostEqual(distance / float((owns - owns.mean(0)).square().sum(1).mean().sqrt()), 1, 3)
                self.assertTrue(torch.equal(state, seen[0][3]))

    def test_is_not_waited_for_if_a_rank_dies_in_a_late_round(self):
        def work(rank):
            model, optimizer = with_batch_norm()
            with Gossip(model, optimizer, f"late=1 log=error {TCP}") as gossip:
                train(model, optimizer, gossip, rank, range(3))
                if rank == 2:
                    os.kill(os.getpid(), signal.SIGKILL)
                train(model, optimizer, gossip, rank, range(3, 9))
                gossip.flush()

        for survivor in Job(3, work).ranks[:2]:
            self.expect_error(survivor.result(), "rank 2")

    def test_is_that_of_the_ranks_that_live(self):
        def work(rank, config, dead, made):
            model, optimizer = with_batch_norm()
            kept = point()
            with Gossip(model, optimizer, f"on_failure=continue log=error {config} {TCP}", keep=[kept]) as gossip:
                made.wait(HANG_SECONDS)  # The constructor needs all ranks, and three steps need only near ranks.
                kept[0].data.fill_(rank)
                train(model, optimizer, gossip, rank, range(3))
                if rank in dead:
                    os.kill(os.getpid(), signal.SIGKILL)
                train(model, optimizer, gossip, rank, range(3, 12))
                own, distance = flat(model), gossip.consensus_distance()
                with gossip.mean_model():
                    mean = flat(model)
                gossip.flush()
            return own, distance, mean, whole(model), flat(kept)

        compressed = ("mixing=choco:gamma=0.5 codec=int8", [4]), ("codec=int4", [1])
        for config, dead in ("", [0]), ("late=1 topology=ring", [2, 3]), *compressed:
            made = CONTEXT.Barrier(6)
            job = Job(6, work, config, dead, made)
            results = [each.result() for rank, each in enumerate(job.ranks) if rank not in dead]
            self.assertEqual([each for each in results if isinstance(each, Exception)], [], config)
            owns, distances, means, ends, kept = zip(*results)
            self.expect_close(torch.stack(kept), torch.tensor((15 - sum(dead)) / len(results)), allowed=1e-6)
            self.expect_close(torch.stack(means), torch.stack(owns).mean(0), allowed=1e-6)
            self.assertEqual(len(set(distances)), 1)
            self.assertTrue(all(torch.equal(each, ends[0]) for each in ends), config)
