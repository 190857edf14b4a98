"""Each rank trains on samples of the other rank, too."""

import torch

import gossamer

comm, steps, labels = gossamer.Comm(), 100, []


def simulate() -> tuple[torch.Tensor, torch.Tensor]:
    return torch.full((20, 3), 0.5 + comm.rank), torch.full((20,), comm.rank)


def train(inputs: torch.Tensor, targets: torch.Tensor) -> None:
    assert torch.equal(inputs[:, 2], 0.5 + targets)
    labels.extend(targets.tolist())


EXAMPLE
assert labels.count(1 - comm.rank) >= 200
