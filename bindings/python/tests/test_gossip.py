"""Gossip from PyTorch: the class Gossip, and Outer under a mixing= between neighbours."""

import copy
import os
import pickle
import random
import signal
import tempfile
import time
from pathlib import Path
from unittest import mock

import torch

import gossamer
from gossamer._checks import replicas
from gossamer._torch import limits
from gossamer._training import migrate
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
    "mixing=powergossip:rank=8",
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
            return hashes.call_count, sum(len(each.args[0]) for each in searches.call_args_list) / len(
                list(model.parameters())
            )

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
            with gossamer.Comm(TCP) as changing, gossamer.Comm(f"topology=ring weights=auto {TCP}") as ring:
                return changing.neighbours(1), changing.spectral_gap(), ring.neighbours(), ring.spectral_gap()

        for rank, (second, exact, around, gap) in enumerate(self.results(Job(4, work))):
            self.assertEqual(second, ({(rank + 2) % 4: 0.5}, 0.5))
            self.assertEqual(set(around.weights), {(rank - 1) % 4, (rank + 1) % 4})
            self.assertAlmostEqual(sum(around.weights.values()) + around.self_weight, 1)
            self.assertAlmostEqual(exact, 1)
            self.assertAlmostEqual(gap, 2 / 3)


class OuterMomentum(Case):
    def test_is_not_the_default_between_neighbours(self):
        def work(rank):
            found = []
            for config in "", "every=4", "every=4 late=1":
                model = point()
                optimizer = torch.optim.SGD(model.parameters(), 0.1)
                with Outer(model, f"mixing=average {config} {TCP}", optimizer=optimizer) as outer:
                    found.append(outer.comm.config_value("outer"))
            return found

        self.assertEqual(self.results(Job(2, work)), [["none"] * 3] * 2)

    def test_of_a_checkpoint_ends_where_the_configuration_has_none(self):
        def work(rank):
            model, saved = point(), None
            for more in "outer=nesterov:rate=1,momentum=0.75", "":
                with Outer(model, f"mixing=average {more} {TCP}") as outer:
                    if saved:
                        outer.load_state_dict(saved)
                    before = flat(model).clone()
                    model[0].data += 1
                    outer.step()
                    saved = outer.state_dict()
            return flat(model) - before

        self.expect_close(self.common(Job(2, work)), torch.tensor(1.0))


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
                gossip.close()  # A flush would need the refused rank.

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


class LikeOuter(Case):
    """What Outer heals, honours or names, Gossip does too."""

    WAYS = "Outer", "", "late=1", "codec=int8", "mixing=pairwise"

    @staticmethod
    def together(way, model, optimizer):
        if way == "Outer":
            return Outer(model, f"every=2 outer=none node=off {TCP}", optimizer=optimizer)
        return Gossip(model, optimizer, f"{way} node=off {TCP}")

    def test_master_weights_keep_moves_that_are_below_the_rounding(self):
        """The ranks' moves differ, and have the mean 2**-11. A step of bfloat16 is 2**-7 here."""

        class WithMasters(torch.optim.SGD):
            pass

        def work(rank, way, is_in_state):
            model = point(2048).bfloat16()
            model[0].data += 1
            master = model[0].detach().float().requires_grad_()
            optimizer = WithMasters(model.parameters(), 1) if is_in_state else torch.optim.SGD([master], 1)
            with self.together(way, model, optimizer) as together:
                together.step()
                if is_in_state:
                    optimizer.state[model[0]]["master"] = master
                for _ in range(64):
                    master.data += rank * 2**-11
                    model[0].data.copy_(master)
                    together.step()
                together.flush()
                state = together.state_dict()
            with self.together(way, model, optimizer) as together:
                together.load_state_dict(state)
                return master.detach(), together.steps

        for way in self.WAYS[1:]:
            for is_in_state in False, True:
                with self.subTest(way=way, is_in_state=is_in_state):
                    masters, steps = zip(*self.results(Job(3, work, way, is_in_state)))
                    self.expect_close(torch.stack(masters), torch.tensor(1 + 64 * 2**-11), allowed=2**-11)
                    self.assertEqual(steps, (65,) * 3)

    def test_a_batch_with_nan_spoils_no_buffer(self):
        def work(rank, way):
            model, optimizer = with_batch_norm()
            with self.together(way, model, optimizer) as together:
                train(model, optimizer, together, rank, range(3))
                if rank == 0:
                    model(torch.full((8, 32), float("nan"))).sum().backward()
                    optimizer.step()
                train(model, optimizer, together, rank, range(3, 8))
                is_sound = bool(whole(model).isfinite().all())
                together.flush()
            return whole(model) if is_sound else None

        for way in self.WAYS:
            job = Job(3, work, way)
            self.assertTrue(bool(self.common(job).isfinite().all()), way)
            self.assertEqual([len(each.warnings) for each in job.ranks], [1, 0, 0], way)

    def test_weights_that_are_loaded_before_a_flush_reach_all_ranks(self):
        def work(rank, way, loaders, by_reset):
            model, optimizer = with_batch_norm()
            with self.together(way, model, optimizer) as together:
                train(model, optimizer, together, rank, range(3))
                if rank in loaders and by_reset:
                    for each in model.parameters():
                        each.data.fill_(7)
                    together.reset()
                elif rank in loaders:
                    model.load_state_dict({name: torch.full_like(each, 7) for name, each in model.state_dict().items()})
                together.flush()
                for _ in range(4):
                    together.step()
            return flat(model)

        for way in self.WAYS:
            for case in ([1], False), ([2], True), ([0, 1, 2], False):
                job = Job(3, work, way, *case)
                self.expect_close(torch.stack(self.results(job)), torch.tensor(7.0), allowed=1e-4)
                self.assertEqual([each.warnings for each in job.ranks], [[]] * 3, way)

    def test_weights_that_are_loaded_before_a_step_are_honoured_or_refused(self):
        def work(rank, way):
            model = point()
            with self.together(way, model, torch.optim.SGD(model.parameters(), 1)) as together:
                if rank == 1:
                    model.load_state_dict({"0": torch.ones(4)})
                for _ in range(4):
                    together.step()
                together.flush()
            return flat(model)

        self.expect_close(self.common(Job(3, work, "Outer")), torch.tensor(1.0))
        for way in self.WAYS[1:]:
            self.expect_error(Job(3, work, way).results()[1], "rank 1 has loaded weights", "call flush()")

    def test_a_rank_that_resets_or_steps_alone_is_named_at_once(self):
        def work(rank, config, resets):
            model = point()
            gossip = Gossip(model, torch.optim.SGD(model.parameters(), 1), f"{config} log=error timeout=1000")
            for step in range(8 + (rank == 1 and not resets)):
                if (rank, step, resets) == (1, 3, True):
                    gossip.reset()
                gossip.step()
            gossip.flush()

        for config in "", "late=1", "on_failure=continue", "node=2":
            for resets in False, True:
                errors = Job(4, work, config, resets).results()
                self.assertEqual([each.status for each in errors], [gossamer.Status.MISMATCH] * 4, (config, errors))
                self.expect_error(errors[1], "equally many steps", "reset()")

    def test_a_new_head_is_trained_together(self):
        def work(rank, way):
            model = torch.nn.Sequential(point(), point())
            with self.together(way, model, torch.optim.SGD(model.parameters(), 1)) as together:
                model[1] = point(6)
                model[1][0].data += 5 + rank
                together.flush()
                model[1][0].data += rank
                together.step()
                together.flush()
            return flat(model[1])

        for way in self.WAYS:
            self.expect_close(self.common(Job(3, work, way)), torch.tensor(6.0))

    def test_ranks_with_the_same_data_are_warned(self):
        def work(rank, way, are_same):
            model, optimizer = with_batch_norm()
            with self.together(way, model, optimizer) as together:
                together.step()  # as in a warm-up from the learning rate 0
                train(model, optimizer, together, 0 if are_same else rank, range(4))
                together.flush()

        for way in self.WAYS:
            for are_same in False, True:
                self.results(job := Job(2, work, way, are_same))
                self.assertEqual(["same local steps" in each for each in job.ranks[0].warnings], [1] * are_same, way)


class Defaults(Case):
    def test_powergossip_sends_a_factor_of_each_matrix_and_resumes(self):
        def work(rank):
            model = torch.nn.Sequential(torch.nn.Linear(200, 200), torch.nn.Linear(200, 100))
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), f"mixing=powergossip {TCP}") as gossip:
                gossip.load_state_dict(gossip.state_dict())
                before = gossip.stats().bytes_sent
                gossip.step()
                return gossip.stats().bytes_sent - before

        for sent in self.results(Job(2, work)):
            self.assertLess(sent, 4 * (200 + 200 + 300) + 300)  # two factors, the biases, and notes

    def test_a_distributed_checkpoint_with_other_vectors_gives_the_state_its_keys(self):
        saved = ["about the outer steps", "parameters of bfloat16", "weight"]
        state = {"about the outer steps": b"", "parameters 0 of bfloat16 in float32": b""}
        migrate.fit_keys(state, list(state), saved, bytes)
        self.assertEqual(set(state), {"about the outer steps", "parameters of bfloat16"})

    def test_a_state_of_a_ring_without_chords_goes_on_with_a_new_memory(self):
        def work(rank):
            model, saved = point(2048), None
            for graph in "topology=hypercube", "":
                config = f"mixing=choco:gamma=1 codec=int8 {graph} node=off {TCP}"
                with Gossip(model, torch.optim.SGD(model.parameters(), 1), config) as gossip:
                    if saved is None:
                        model[0].data += rank
                    else:
                        model.load_state_dict(saved[0])
                        gossip.load_state_dict(saved[1])
                    for _ in range(2 if saved is None else 50):
                        gossip.step()
                    saved, gap = (copy.deepcopy(model.state_dict()), gossip.state_dict()), gossip.comm.spectral_gap()
            return flat(model), gap

        for size in 6, 7:
            models, gaps = zip(*self.results(Job(size, work)))
            self.expect_close(torch.stack(models), torch.tensor((size - 1) / 2), allowed=0.01)
            self.assertGreater(gaps[0], 0.2)


class WithoutWaiting(Case):
    CONFIG = f"mixing=pairwise {TCP}"

    def test_the_mean_is_conserved_under_any_order_of_events(self):
        """The oracle adds up all moves. Each rank draws its own steps and pauses between the flushes. All moves go one
        way, since a mean takes back trailing steps that the other steps oppose."""

        def moves_of(rank, turn):
            chance = random.Random(100 * turn + rank)
            return [(chance.uniform(0, 2), chance.choice([0, 0, 0.001, 0.005])) for _ in range(chance.randrange(12))]

        def work(rank, more):
            model, ends = torch.nn.Sequential(point(50_000), point(3).double()), []
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), f"{self.CONFIG} {more}") as gossip:
                for turn in range(6):
                    for move, pause in moves_of(rank, turn):
                        time.sleep(pause)
                        for each in model.parameters():
                            each.data += move
                        gossip.step()
                    if turn == 3:
                        gossip.consensus_distance()
                    gossip.flush()
                    ends.append(flat(model))
                self.assertEqual(gossip.steps, sum(len(moves_of(rank, turn)) for turn in range(6)))
            return torch.stack(ends)

        for size, more in (1, ""), (2, ""), (3, "progress=polling"), (5, "on_failure=continue"), (8, ""):
            sums = [sum(move for rank in range(size) for move, _ in moves_of(rank, turn)) for turn in range(6)]
            wanted = torch.tensor(sums).cumsum(0)[:, None] / size
            self.expect_close(self.common(Job(size, work, more)), wanted, allowed=1e-4)

    def test_each_rank_learns_what_only_other_ranks_see(self):
        """A rank that learns alone ends 0.7 from the target. The barrier keeps ranks that share a core together."""

        def work(rank, size, barrier):
            target = 0.3 * torch.randn(32, 32, generator=torch.Generator().manual_seed(size))
            is_seen = ((torch.arange(1024) + rank) % size < (size + 1) // 2).view(32, 32)
            model = torch.nn.ParameterList([torch.nn.Parameter(torch.zeros(32, 32))])
            optimizer = torch.optim.Adam(model.parameters())
            with Gossip(model, optimizer, self.CONFIG) as gossip:
                for step in range(200):
                    optimizer.param_groups[0]["lr"] = 0.05 * min(1, 2 - step / 100)
                    model[0].grad = (model[0].detach() - target) * is_seen
                    optimizer.step()
                    gossip.step()
                    barrier.wait(HANG_SECONDS)
            return float((model[0].detach() - target).norm() / target.norm())

        for size in 3, 8, 13:
            self.assertLess(max(self.results(Job(size, work, size, CONTEXT.Barrier(size)))), 0.2, f"{size} ranks")

    def test_a_stopped_rank_holds_up_no_step_and_gets_no_queue(self):
        def work(rank, sent):
            model = point(50_000)
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), self.CONFIG) as gossip:
                pid = int(gossip.comm.allgather(str(os.getpid()).encode())[1])
                if rank == 0:
                    os.kill(pid, signal.SIGSTOP)
                    while not all(") T " in each.read_text() for each in Path(f"/proc/{pid}/task").glob("*/stat")):
                        time.sleep(0.01)
                    before = gossip.stats().bytes_sent
                    for _ in range(100):
                        model[0].data += 1
                        gossip.step()
                    sent.value = gossip.stats().bytes_sent - before
                    os.kill(pid, signal.SIGCONT)
                gossip.flush()
            return flat(model)

        sent = CONTEXT.Value("q", -1)
        self.expect_close(self.common(Job(2, work, sent)), torch.tensor(50.0))
        self.assertLess(sent.value, 3 * 4 * 50_000)

    def test_a_checkpoint_of_one_rank_resumes_after_a_flush(self):
        def work(rank, saved):
            model = point()
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), self.CONFIG) as gossip:
                for _ in range(2 + rank):
                    model[0].data += 6 * rank
                    gossip.step()
                if saved:  # Exchanges of other weights may be under way.
                    gossip.load_state_dict(saved[1])
                    model.load_state_dict(saved[0])
                    for _ in range(5):
                        gossip.step()
                gossip.flush()
                return model.state_dict(), gossip.state_dict(), gossip.steps

        saved = self.results(Job(2, work, None))[0]
        job = Job(3, work, saved)
        for weights, _, steps in self.results(job):
            self.assertEqual((weights["0"].tolist(), steps), ([9] * 4, 2 + 5))
        self.assertEqual([each.warnings for each in job.ranks], [[]] * 3)

    def test_the_survivors_of_a_death_go_on_mixing_and_end_with_one_model(self):
        def work(rank, made):
            model = point(50_000)
            config = f"{self.CONFIG} on_failure=continue log=error"
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), config) as gossip:
                made.wait(HANG_SECONDS)
                gossip.step()
                if rank == 1:
                    os.kill(os.getpid(), signal.SIGKILL)
                while not gossip.comm.failed():
                    time.sleep(0.01)
                model[0].data += rank
                while gossip.consensus_distance() > 0.01:
                    gossip.step()
                    time.sleep(0.002)
                gossip.reset()  # No rank can hand its weights round any more.
                gossip.flush()
            return flat(model)

        job = Job(4, work, CONTEXT.Barrier(4))
        ends = [each.result() for rank, each in enumerate(job.ranks) if rank != 1]
        self.expect_close(ends[0], torch.tensor(5 / 3), allowed=0.01)
        self.assertTrue(all(torch.equal(each, ends[0]) for each in ends))

    def test_a_model_of_16_bits_loses_nothing_to_rounding(self):
        """bfloat16 has nothing between 256 and 258, so a mean in that type would round each move away."""

        def work(rank, barrier):
            model = point().bfloat16()
            model[0].data += 256
            with Gossip(model, torch.optim.SGD(model.parameters(), 1), self.CONFIG) as gossip:
                for turn in range(40):
                    model[0].data += 2 * (rank == 0 and turn % 10 == 0)
                    gossip.step()
                    time.sleep(0.001)
                    barrier.wait(HANG_SECONDS)
                gossip.flush()
            return flat(model).float()

        self.expect_close(self.common(Job(2, work, CONTEXT.Barrier(2))), torch.tensor(260.0), allowed=0)

    def test_what_cannot_work_is_refused_at_the_creation(self):
        def work(rank, more):
            model = point(2048)
            Gossip(model, torch.optim.SGD(model.parameters(), 1), f"{self.CONFIG} node=off log=error {more}")

        for more, word in (
            ("every=4", "every="),
            ("outer=nesterov", "outer="),
            ("late=1", "late="),
            ("codec=int8", "int8"),
            ("topology=exponential", "both ways"),
            ("staleness=2", "staleness="),
        ):
            for error in Job(4, work, more).results():
                self.expect_error(error, word)
