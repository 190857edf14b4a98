"""A step does little work for each layer and tensor, and still sees whatever the program has changed."""

import collections
import copy
import itertools
import unittest
from unittest import mock

import torch
from torch import nn

from gossamer._checks import replicas
from gossamer._torch import limits, master_weights, stacks
from gossamer._torch.layers import Layers
from gossamer.torch import Gossip, Group
from tests.forks import Job
from tests.test_gossip import TCP, flat
from tests.test_training import MEMBERS, Case


def network():
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(4, 4), nn.Sequential(nn.BatchNorm1d(4), nn.Identity()), nn.Linear(4, 4))


def train(model, optimizer, seed):
    optimizer.zero_grad()
    model(torch.randn(8, 4, generator=torch.Generator().manual_seed(seed))).square().mean().backward()
    optimizer.step()


def identities(named):
    return [(name, id(each)) for name, each in named]


class Walks(Case):
    CHANGES = {
        "replace a parameter": lambda model: setattr(model[0], "bias", nn.Parameter(model[0].bias.data)),
        "write into a table": lambda model: model[0]._parameters.update(bias=nn.Parameter(torch.ones(4))),
        "replace a table": lambda model: setattr(model[0], "_parameters", {"weight": model[0].weight}),
        "remove a parameter": lambda model: setattr(model[2], "bias", None),
        "fill an empty layer": lambda model: setattr(model[1][1], "gain", nn.Parameter(torch.ones(1))),
        "tie": lambda model: setattr(model[2], "weight", model[0].weight),
        "rename": lambda model: model[0]._parameters.update(offset=model[0]._parameters.pop("bias")),
        "reorder": lambda model: model[0]._parameters.update(weight=model[0]._parameters.pop("weight")),
        "move": lambda model: model[1][1]._parameters.update(bias=model[1][0]._parameters.pop("bias")),
        "replace a layer": lambda model: model[1].__setitem__(1, nn.Linear(4, 4)),
        "add a layer": lambda model: model[1].append(nn.Linear(4, 4)),
        "remove a layer": lambda model: model[1].__delitem__(0),
        "parametrise": lambda model: nn.utils.parametrizations.spectral_norm(model[0]),
        "replace a buffer": lambda model: setattr(model[1][0], "running_mean", torch.ones(4)),
        "add a buffer": lambda model: model.register_buffer("mask", torch.ones(4)),
        "cast": lambda model: model.double(),
    }

    def expect_same_as_a_walk(self, layers):
        self.assertEqual(identities(layers.parameters().items()), identities(layers.module.named_parameters()))
        self.assertEqual(identities(layers.buffers().items()), identities(layers.module.named_buffers()))

    def test_a_kept_walk_follows_each_change_and_all_that_is_done_to_new_layers(self):
        for name, change in self.CHANGES.items():
            with self.subTest(name):
                model = network()
                layers = Layers(model)
                with layers.unchanged():
                    self.expect_same_as_a_walk(layers)
                change(model)
                with layers.unchanged():
                    self.expect_same_as_a_walk(layers)
                for layer in list(model.modules()):
                    layer.further = nn.Parameter(torch.ones(1))
                    self.expect_same_as_a_walk(layers)

    def test_a_module_with_a_walk_of_its_own_is_asked_each_time(self):
        class OnlyTrained(nn.Linear):
            def named_parameters(self):
                return (each for each in super().named_parameters() if each[1].requires_grad)

        layers = Layers(OnlyTrained(4, 4))
        self.expect_same_as_a_walk(layers)
        layers.module.bias.requires_grad_(False)
        self.expect_same_as_a_walk(layers)

    def test_tables_that_are_no_dicts_are_followed_too(self):
        """Such are TorchScript's."""
        layers = Layers(nn.Linear(4, 4))
        layers.module._parameters = collections.UserDict(layers.module._parameters)
        self.expect_same_as_a_walk(layers)
        layers.module.bias = nn.Parameter(torch.ones(4))
        self.expect_same_as_a_walk(layers)

    def test_an_ordinary_step_makes_none(self):
        def work(rank, way):
            model = nn.Sequential(nn.Linear(4, 4), nn.Linear(4, 4).requires_grad_(False))
            optimizer = torch.optim.Adam(model[0].parameters())
            walking = mock.patch.object(nn.Module, "named_modules", autospec=True, side_effect=nn.Module.named_modules)
            with way(model, optimizer, MEMBERS if way is Group else TCP) as together, walking as walks:
                for number, _ in enumerate(together.steps(30) if way is Group else range(30)):
                    if number == 3:
                        walks.reset_mock()
                    model(torch.full([4], 1.0 + rank)).sum().backward()
                    if way is Group:
                        together.average()
                    optimizer.step()
                    if way is Gossip:
                        together.step()
                    count = walks.call_count
            return count

        for way in Gossip, Group:
            self.assertEqual(self.results(Job(2, work, way)), [0, 0], way.__name__)


class Storage(Case):
    def test_gossip_follows_weights_and_moments_that_move_in_each_step(self):
        def work(rank, moves):
            model = network()
            optimizer = torch.optim.Adam(model.parameters())
            with Gossip(model, optimizer, TCP) as gossip:
                for step in range(6):
                    train(model, optimizer, 2 * step + rank)
                    moments = [each for state in optimizer.state.values() for each in state.values()]
                    for each in [*model.parameters(), *moments] if moves else ():
                        each.data = each.data.clone()
                    gossip.step()
            return flat(model)

        self.expect_close(self.common(Job(2, work, True)), self.common(Job(2, work, False)), allowed=0)


class Offers(Case):
    """A newcomer gets the kept memory. So whoever takes its own offer must end as it was."""

    CHANGES = {
        "nothing": lambda model, optimizer, state: None,
        "a rate": lambda model, optimizer, state: optimizer.param_groups[0].update(lr=0.5),
        "a weight moves": lambda model, optimizer, state: setattr(model[0].weight, "data", torch.ones(4, 4)),
        "a buffer": lambda model, optimizer, state: setattr(model[1][0], "running_var", torch.full([4], 3.0)),
        "a moment moves": lambda model, optimizer, state: setattr(state["exp_avg"], "data", torch.ones(4, 4)),
        "a moment": lambda model, optimizer, state: state.update(exp_avg=torch.ones(4, 4)),
        "a number": lambda model, optimizer, state: state.update(note=2),
        "a list": lambda model, optimizer, state: isinstance(state["note"], list) and state["note"].append(3),
        "a state goes": lambda model, optimizer, state: optimizer.state.pop(model[0].weight),
        "a load": lambda model, optimizer, state: optimizer.load_state_dict(copy.deepcopy(optimizer.state_dict())),
    }

    def test_an_offer_has_each_change_since_the_last_offer(self):
        def described(model, optimizer):
            def plain(node):
                if isinstance(node, dict):
                    return {key: plain(each) for key, each in node.items()}
                return node.tolist() if torch.is_tensor(node) else copy.deepcopy(node)

            return plain({"model": model.state_dict(), **optimizer.state_dict()})

        def is_offered(change, note):
            model = network()
            optimizer = torch.optim.Adam(model.parameters())
            with Group(model, optimizer, f"{MEMBERS} log=error") as group:
                train(model, optimizer, 0)
                optimizer.state[model[0].weight]["note"] = note
                state = group._member._state
                state.offer()
                change(model, optimizer, optimizer.state[model[0].weight])
                train(model[2:], optimizer, 1)
                wanted = described(model, optimizer)
                state.offer()
                blocks = [each for each in group.comm._kept.values() if torch.is_tensor(each)]
                sent = [each.clone() for each in blocks]
                for each in [*model.state_dict().values(), *(each["exp_avg"] for each in optimizer.state.values())]:
                    each.fill_(-1)
                for block, values in zip(blocks, sent):
                    block.copy_(values)
                return state.take() and described(model, optimizer) == wanted

        def work(rank):
            cases = itertools.product(self.CHANGES.items(), (1, [1]))
            return [(name, note) for (name, change), note in cases if not is_offered(change, copy.copy(note))]

        self.assertEqual(self.results(Job(1, work)), [[]])


class Masters(Case):
    """Each rank has more weights than are compared at a time."""

    class WithMasters(torch.optim.SGD):
        pass

    def gossip(self, program):
        def work(rank):
            model = nn.ParameterList([torch.ones(20_001, dtype=torch.bfloat16)])
            optimizer = self.WithMasters(model.parameters(), 1)
            with Gossip(model, optimizer, f"late=0 {TCP}") as gossip:
                return program(rank, model[0], optimizer.state[model[0]], gossip)

        return self.common(Job(2, work))

    def test_that_come_late_or_are_replaced_get_the_mean(self):
        def program(rank, weight, state, gossip):
            gossip.step()
            found = []
            for _ in range(2):
                state["master"] = weight.detach().float() + rank * 2**-12
                gossip.step()
                found.append(state["master"])
            return torch.stack(found)

        self.expect_close(self.gossip(program), torch.tensor(1 + 2**-13), allowed=0)

    def test_two_of_one_parameter_both_get_the_mean(self):
        def program(rank, weight, state, gossip):
            weight.data += rank
            state.update(master=weight.detach().float(), slow=weight.detach().float())
            gossip.step()
            return torch.stack([state["master"], state["slow"]])

        self.expect_close(self.gossip(program), torch.tensor(1.5), allowed=0)

    def test_a_former_master_that_differs_in_its_last_element_is_left_alone(self):
        def program(rank, weight, state, gossip):
            state["start"] = weight.detach().float()
            gossip.step()
            weight.data[-1] += 2 + 2 * rank
            gossip.step()
            return torch.stack([state["start"][-1], weight.detach()[-1].float()])

        self.assertEqual(self.gossip(program).tolist(), [1, 4])

    def test_get_the_weights_that_another_rank_has_loaded(self):
        def program(rank, weight, state, gossip):
            state["master"] = weight.detach().float()
            gossip.step()
            if rank == 1:
                weight.data[:] = state["master"][:] = 5
                gossip.reset()
            gossip.flush()
            return torch.stack([state["master"], weight.detach().float()])

        self.expect_close(self.gossip(program), torch.tensor(5.0), allowed=0)


class Stacks(unittest.TestCase):
    def tensors(self):
        torch.manual_seed(0)
        shapes = [(3, 5), (5, 3), (), (0, 2), (70, 100), (600, 600)] * 2 + [(100_000,)] * 3
        tensors = {str(number): torch.randn(shape, requires_grad=True) for number, shape in enumerate(shapes)}
        return {**tensors, "transposed": torch.randn(5, 3).t()}

    def test_a_nan_or_an_infinity_is_found_in_any_tensor(self):
        self.assertTrue(stacks.are_finite({**self.tensors(), "overflows": torch.full([4], 3e38)}))
        for (name, tensor), value in itertools.product(self.tensors().items(), (torch.nan, -torch.inf)):
            tensor.data.as_strided([tensor.numel()], [1])[-1:] = value
            self.assertEqual(stacks.are_finite({**self.tensors(), name: tensor}), tensor.numel() == 0, name)

    def test_a_limit_belongs_to_its_own_tensor(self):
        for name in "0", "7", "10", "5", "13", "14":
            tensors, seen = self.tensors(), limits.Limits()
            tensors[name].data.view(-1)[-3:] = 9
            for _ in range(2):
                seen.see(tensors, in_each_step=False)
            self.assertEqual(seen._seen, {name: [-torch.inf, 9]})


class Roundings(unittest.TestCase):
    def test_are_those_of_pytorch_and_one_other_bit_shows_anywhere(self):
        torch.manual_seed(0)
        rare = torch.tensor([0.0, -0.0, 1e-7, 1e-40, 65519, 65520, -1e5, 3.4e38, torch.inf, 1 + 2**-8, 1 + 2**-11])
        for dtype, wide, count in itertools.product(
            (torch.float16, torch.bfloat16), (torch.float32, torch.float64), (0, 1, 13, 2048, 10007)
        ):
            master = torch.cat([torch.randn(count), rare])[len(rare) :].to(wide)
            weights = master.to(dtype)
            self.assertTrue(master_weights._is_rounded(master, weights, 3072))
            for place in {0, count // 2, count - 1} if count else ():
                other = weights.clone()
                other.view(torch.int16)[place] ^= 1
                self.assertFalse(master_weights._is_rounded(master, other, 3072), (dtype, wide, count, place))

    def test_a_master_that_has_blown_up_is_still_a_master(self):
        master = torch.tensor([1.0, torch.nan, -torch.nan] * 20)
        for dtype in torch.float16, torch.bfloat16:
            self.assertTrue(master_weights._is_rounded(master, master.to(dtype), 3072))
            self.assertFalse(master_weights._is_rounded(master, master.nan_to_num().to(dtype), 3072))
            self.assertFalse(master_weights._is_rounded(master.nan_to_num(), master.to(dtype), 3072))

    def test_the_largest_value_is_no_rounding_of_a_master_that_overflows(self):
        master = torch.full((50,), 3.4e38)
        for dtype in torch.float16, torch.bfloat16:
            self.assertFalse(master_weights._is_rounded(master, master.to(dtype).nan_to_num(), 3072))


class Fingerprints(unittest.TestCase):
    def test_are_the_sum_that_checkpoints_contain_on_any_device(self):
        def signed(number):
            return (number + 2**63) % 2**64 - 2**63

        def by_definition(words):
            places = (signed(number * 0x5851F42D4C957F2D) for number in itertools.count(1))
            return signed(sum(((place ^ place >> 29) | 1) * word for place, word in zip(places, words)))

        torch.manual_seed(0)
        kinds = {torch.uint8: [torch.int8, torch.uint8], torch.int16: [torch.bfloat16, torch.float16]}
        kinds[torch.int32] = [torch.float32, torch.float64, torch.int64]
        for (word, dtypes), length in itertools.product(kinds.items(), (1, 7, 64, 1001)):
            for dtype in dtypes:
                matrix = (100 * torch.randn(length, 3)).to(dtype)
                for tensor in matrix, matrix.t(), matrix[:, 1], matrix[1:], matrix[0, 0]:
                    dense = torch.empty(tensor.numel(), dtype=dtype).copy_(tensor.reshape(-1))
                    wanted = by_definition(dense.view(word).tolist()) if len(dense) else 0
                    as_on_a_device = replicas._fingerprint_by_torch(tensor, min(tensor.element_size(), 4), 100)
                    self.assertEqual((replicas.fingerprint(tensor), as_on_a_device), (wanted, wanted), dtype)

    def test_are_of_the_values_of_a_conjugated_or_negated_view(self):
        numbers = torch.tensor([1 + 2j]).conj()
        self.assertEqual(replicas.fingerprint(numbers), replicas.fingerprint(torch.tensor([1.0, -2.0])))
        self.assertEqual(replicas.fingerprint(numbers.imag), replicas.fingerprint(torch.tensor([-2.0])))
