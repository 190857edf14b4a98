"""Outer steps of a module, against the formulas by PyTorch's own all-reduce. Prints what holds, as JSON."""

import copy
import json
import warnings

import torch
import torch.distributed as dist

import gossamer.torch

dist.init_process_group("gloo")
RANK = dist.get_rank()


def module(odd=False):
    """Another one on each rank."""
    torch.manual_seed(RANK)
    made = torch.nn.Sequential(torch.nn.Linear(40, 50), torch.nn.Tanh(), torch.nn.Linear(50, 1))
    if odd:
        made.turned = torch.nn.Parameter(torch.randn(3, 5).t())
        made.phases = torch.nn.Parameter(torch.randn(4, dtype=torch.complex64))
        made.narrow = torch.nn.Parameter(torch.randn(2000).bfloat16())
    return made


def values(model):
    parts = [torch.view_as_real(each) if each.is_complex() else each for each in model.parameters()]
    return torch.cat([each.detach().float().reshape(-1) for each in parts])


def local_step(model, step):
    inputs = torch.randn(8, 40, generator=torch.Generator().manual_seed(100 * step + RANK))
    model.zero_grad()
    (model(inputs) - inputs[:, :1]).square().mean().backward()
    with torch.no_grad():
        for each in model.parameters():
            each -= 0.01 * (RANK + 1) if each.grad is None else 0.05 * each.grad


def train(model, outer, steps):
    for step in steps:
        local_step(model, step)
        outer.step()


def same_on_all_ranks(model):
    theirs = values(model)
    dist.broadcast(theirs, 0)
    return torch.equal(theirs, values(model))


def flattened(matrix):
    """By the singular values, on which alone the Newton-Schulz steps work."""
    left, singular, right = torch.linalg.svd(matrix.double(), full_matrices=False)
    flat = singular / singular.norm()
    for _ in range(2):
        flat = 3.4445 * flat - 4.775 * flat**3 + 2.0315 * flat**5
    result = left * flat @ right
    for dim in 1, 0:
        shares = 2 * matrix.double().norm(dim=dim, keepdim=True) / matrix.double().norm()
        for _ in range(200):
            result *= (shares * result.norm() / result.norm(dim=dim, keepdim=True)).clamp(max=1)
    return (result * (result * matrix).sum() / result.square().sum()).float()


def mean_of(own: torch.Tensor) -> torch.Tensor:
    mean = own / dist.get_world_size()
    dist.all_reduce(mean)
    return mean


def bound_of(own_squares: float, move: torch.Tensor) -> float:
    disagreement = max(own_squares / float(move.square().sum()) - 1, 0)
    return 1 + disagreement * min(disagreement, 3 / 15)


def follows_the_formulas():
    model = module()
    with gossamer.torch.Outer(model, "every=3 codec=identity") as outer:
        by_hand = copy.deepcopy(model)
        train(model, outer, range(9))
    common = [each.detach().clone() for each in by_hand.parameters()]
    momenta, gains = [torch.zeros_like(each) for each in common], [1.0] * len(common)
    lengths: list[float] = []
    for step in range(9):
        local_step(by_hand, step)
        if step % 3 != 2:
            continue
        owns = [each.data - before for each, before in zip(by_hand.parameters(), common)]
        squares = [float(mean_of(each.square().sum())) for each in owns]
        moves = [mean_of(each) for each in owns]
        length = sum(squares) ** 0.5
        momentum = 0.65 * min(length * len(lengths) / (0.8 * sum(lengths)), 1) if lengths else 0
        rate = 1.2 * 1.65 / (1 + momentum)
        amplification = 1.2 * min(1 / 0.35, bound_of(dist.get_world_size(), torch.ones(1))) if lengths else rate
        kept = min(1.3 * (1 - (step - 2) / 180) / (gains[0] * amplification), 1)
        lengths.append(length)
        moves[0] = flattened(moves[0]).lerp(moves[0], kept)  # The second layer has a single row.
        whole = torch.cat([each.flatten() for each in moves])
        least_bound = min(bound_of(sum(squares), whole), 2 * rate / (1 - momentum))
        for i, (parameter, move) in enumerate(zip(by_hand.parameters(), moves)):
            bound = max(bound_of(squares[i], move), least_bound)
            beta = min(momentum, 1 - 1 / bound)
            cosine = float((move * momenta[i]).sum() / (move.norm() * momenta[i].norm())) if step > 2 else 0
            cosine -= 0.05
            gains[i] = min(0.93 * gains[i] * (4 + cosine) / (4 - cosine) + 0.07, bound * (1 - beta) / rate)
            gains[i] = min(gains[i], max(float(common[i].norm() / move.norm()) ** 0.5 / 2, (1 - beta) / rate))
            momenta[i] = beta * momenta[i] + move
            common[i] += rate * gains[i] * (move + beta * momenta[i])
            parameter.data.copy_(common[i])
    return same_on_all_ranks(model) and torch.allclose(values(model), values(by_hand), atol=1e-5)


def resumes_in_the_middle_of_an_exchange():
    config = "every=4 fragments=2 late=2 codec=int4"
    first, second = module(odd=True), module(odd=True)
    with gossamer.torch.Outer(first, config) as one, gossamer.torch.Outer(second, config) as two:
        train(first, one, range(7))
        second.load_state_dict(first.state_dict())
        two.load_state_dict(one.state_dict())
        for model, outer in (first, one), (second, two):
            train(model, outer, range(7, 13))
            outer.flush()
    return same_on_all_ranks(first) and torch.equal(values(first), values(second))


def goes_on_with(outer: str) -> bool:
    first, second = module(odd=True), module(odd=True)
    former = gossamer.torch.Outer(first, f"every=3 codec=int4 outer={outer}")
    with former, gossamer.torch.Outer(second, "every=3 codec=int4") as present:
        train(first, former, range(7))
        second.load_state_dict(first.state_dict())
        present.load_state_dict(former.state_dict())
        train(first, former, range(7, 13))
        train(second, present, range(7, 13))
    return torch.equal(values(first), values(second))


def goes_on_with_the_former_default():
    return all([goes_on_with("nesterov:rate=1,momentum=0.75"), goes_on_with("iso")])


def takes_one_island():
    with warnings.catch_warnings(record=True) as said:
        gossamer.torch.Outer(torch.nn.parallel.DistributedDataParallel(module())).close()
    return not any("gossamer" in str(each.message) for each in said)


CHECKS = follows_the_formulas, resumes_in_the_middle_of_an_exchange, goes_on_with_the_former_default, takes_one_island
print(json.dumps({check.__name__: check() for check in CHECKS}))
dist.barrier()
dist.destroy_process_group()
