"""What a `state_dict` holds, and how it resumes under another configuration."""

import copy
import io

import torch
import torch.distributed as dist
from torch.nn.parallel import DistributedDataParallel

import gossamer.torch
from gossamer.torch import Gossip, Group, Outer, State
from tests.forks import Job
from tests.test_outer_memory import make, steps_of
from tests.test_outer_scripts import pair, stacked
from tests.test_training import MEMBERS, Case, arrays_in, noise, sgd, square

NESTEROV = "outer=nesterov:rate=1,momentum=0.5"


def through_file(state):
    file = io.BytesIO()
    torch.save(state, file)
    assert b"gossamer" not in file.getvalue(), "the file names one of our classes"
    return torch.load(io.BytesIO(file.getvalue()), map_location="cpu", weights_only=True), file.tell()


def hooked(model, config):
    wrapped, state = DistributedDataParallel(model), State(model, f"{config} node=off")
    wrapped.register_comm_hook(state, gossamer.torch.hook)
    return wrapped, state


class Tensors(Case):
    def expect_tensors(self, state):
        self.assertEqual({(type(each), each.dtype) for each in state.values()}, {(torch.Tensor, torch.uint8)})
        size = sum(map(len, state.values()))
        loaded, file_size = through_file(state)
        self.assertGreater(size, 100_000)
        self.assertLess(file_size, 1.1 * size)
        return loaded

    def test_fill_the_states_of_all_classes_and_their_files(self):
        def work(rank):
            dist.init_process_group("gloo")
            model = torch.nn.Linear(300, 300)
            wrapped, state = hooked(model, "codec=topk")
            wrapped(torch.ones(300)).sum().backward()
            state.load_state_dict(self.expect_tensors(state.state_dict()))
            model = torch.nn.Linear(300, 300)
            for kind, config in (Outer, "every=1 codec=int4"), (Gossip, "mixing=choco:gamma=0.3 codec=int8"):
                with kind(model, config=f"{config} node=off", optimizer=sgd(model)) as together:
                    together.step()
                    together.load_state_dict(self.expect_tensors(together.state_dict()))
            for config in "codec=topk", "every=1 codec=int4":
                with Group(model, sgd(model), f"{config} node=off {MEMBERS}") as group:
                    for _ in group.steps(1):
                        model(torch.ones(300)).sum().backward()
                        group.average()
                    self.expect_tensors(group.state_dict())

        self.results(Job(2, work))

    def test_fill_the_state_of_a_pool_which_resumes_on_fewer_ranks(self):
        def work(rank, saved):
            with gossamer.Comm() as comm:
                pool = comm.pool(torch.zeros(100), capacity=2000)
                if saved:
                    pool.load_state_dict({**saved[0], **saved[1]})
                    return len(pool), set(pool.draw(100)[:, 0].tolist())
                pool.add(torch.full((1000, 100), 1.0 + rank))
                pool.deal()
                (state,) = pool.state_dict().values()
                self.assertEqual(state.numpy().tobytes(), pool.save())
                return self.expect_tensors(pool.state_dict())

        self.assertEqual(self.results(Job(1, work, self.results(Job(2, work, None)))), [(2000, {1, 2})])


class OtherConfiguration(Case):
    def test_a_state_sends_under_another_codec_what_it_has_kept_back(self):
        def work(rank):
            dist.init_process_group("gloo")
            sent, saved = torch.zeros(64, 64), None
            for codec, gradients in ("topk:ratio=0.01", [noise(rank)]), ("int8", [torch.zeros(64, 64)] * 3):
                model = square()
                wrapped, state = hooked(model, f"codec={codec}")
                if saved:
                    state.load_state_dict(through_file(saved)[0])
                for gradient in gradients:
                    model.zero_grad()
                    (wrapped(torch.eye(64)) * gradient.T).sum().backward()
                    sent += model.weight.grad
                saved = state.state_dict()
            return sent

        self.expect_close(self.common(Job(2, work)), (noise(0) + noise(1)) / 2, allowed=1e-3)

    def test_outer_steps_follow_the_new_rule_with_the_saved_momentum(self):
        """After a move of m the momentum is m. Without further moves, a step of Nesterov's is rate · momentum² · m."""

        def work(rank, way, config):
            model, saved = square(), None
            for each, stop in (f"{NESTEROV} codec=identity", 1), (config, 2):
                with make(way, model, f"every=1 node=off {each}") as together:
                    if saved:
                        together.load_state_dict(saved)
                    before = model.weight.detach().clone()
                    for number in steps_of(together, stop):
                        model.weight.data += noise(rank) * (number == 0)
                    saved = together.state_dict()
            return model.weight.detach() - before

        for way in "Outer", "Group":
            for config, factor in {
                f"{NESTEROV} codec=int8": 0.25,
                "outer=nesterov:rate=0.5,momentum=0.8 codec=int4": 0.5 * 0.64,
                "outer=none codec=identity": 0,
            }.items():
                with self.subTest(way=way, config=config):
                    self.expect_close(self.common(Job(2, work, way, config)), factor * (noise(0) + noise(1)) / 2)


class OtherVectors(Case):
    def test_a_parameter_that_has_become_local_leaves_the_others_their_momentum(self):
        """Under Nesterov's momentum each element goes its own way, so the oracle is a run that exchanges all."""

        def work(rank, way, local, loaders):
            model, saved = pair(), None
            for stop in 5, 12:
                model._ddp_params_and_buffers_to_ignore = local if saved else []
                with make(way, model, f"every=4 {NESTEROV} codec=identity node=off") as together:
                    if saved and rank in loaders:
                        model.load_state_dict(saved[0])
                        together.load_state_dict(saved[1])
                    for number in steps_of(together, stop):
                        for index, each in enumerate(model.parameters()):
                            each.data += noise(100 * index + 2 * number + rank)
                    if way == "Outer":
                        together.flush()
                    saved = copy.deepcopy(model.state_dict()), together.state_dict()
            return stacked(model)

        for way, loaders in ("Outer", [0, 1]), ("Group", [0, 1]), ("Group", [1]):
            with self.subTest(way=way, loaders=loaders):
                wanted = self.common(Job(2, work, way, [], loaders))
                first, second = self.results(job := Job(2, work, way, ["0.weight"], loaders))
                self.expect_close(torch.stack([first[1], second[1]]), wanted[1])
                self.assertFalse(torch.equal(first[0], second[0]))
                self.assertTrue(all("'0.weight'" in each for rank in job.ranks for each in rank.warnings))

    def test_the_residuals_of_the_other_parameters_stay(self):
        def work(rank, way):
            model, states = pair(), []
            for local in [], ["0.weight"]:
                model._ddp_params_and_buffers_to_ignore = local
                with make(way, model, f"every=1 {NESTEROV} codec=int4 node=off") as together:
                    if states:
                        together.load_state_dict(states[0])
                    for _ in () if states else steps_of(together, 2):
                        for index, each in enumerate(model.parameters()):
                            each.data += noise(2 * index + rank)
                    states.append(together.state_dict())
            return [arrays_in(each["parameters of float32"]) for each in states]

        for way in "Outer", "Group":
            for before, after in self.results(Job(2, work, way)):
                for name in "model", "momentum", "residual":
                    self.assertTrue(after[name].any(), (way, name))
                    self.expect_close(after[name], before[name][64 * 64 :], allowed=0)

    def test_a_narrow_vector_gives_a_wide_vector_the_memory_of_its_method(self):
        class WithMasters(torch.optim.SGD):
            """Only PyTorch's own optimisers are known to have no master weights."""

        def work(rank):
            model, states = square().bfloat16(), []
            for kind in torch.optim.SGD, WithMasters:
                config = "mixing=choco:gamma=0.3 codec=int8 node=off"
                with Gossip(model, kind(model.parameters(), 1), config) as gossip:
                    if states:
                        gossip.load_state_dict(states[0])
                    else:
                        model.weight.data += noise(rank)
                        gossip.step()
                    states.append(gossip.state_dict())
            narrow, wide = states[0]["parameters of bfloat16"], states[1]["parameters of bfloat16 in float32"]
            return arrays_in(narrow)["method.estimate"], arrays_in(wide)["method.estimate"]

        for narrow, wide in self.results(Job(2, work)):
            self.assertTrue(narrow.any() and torch.equal(narrow, wide))

    def test_a_damaged_state_is_refused(self):
        def work(rank):
            model = pair()
            with Outer(model) as outer:
                state = outer.state_dict()
            state["parameters of float32"][-100] ^= 1
            with Outer(model, local=["0"]) as outer:
                outer.load_state_dict(state)

        self.assertEqual(Job(1, work).results()[0].status, gossamer.Status.CORRUPT)
