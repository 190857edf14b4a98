"""Trains an attention model of half a million weights on four ranks, and prints its loss and the bytes of a rank.

It predicts the characters of Python's standard library, of which each rank has another quarter. The loss is the mean
cross-entropy in nats, on pieces of all quarters that no rank trains on. Needs PyTorch 2.4.
"""

from __future__ import annotations

import argparse
import math
import sys
from pathlib import Path

import numpy
import torch
from torch import nn
from torch.nn import functional

import gossamer.torch

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

RANKS = 4
CHARACTERS = 96
WIDTH, LAYERS, HEADS = 144, 2, 4
CONTEXT, BATCH = 32, 4  # characters of a sequence; sequences of a rank in a step
PIECE = 2048  # characters: of 20 pieces one is for tuning, and one for the test
WARM_UP = 30  # steps


class Layer(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.project = nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, 3 * WIDTH, bias=False))
        self.join = nn.Linear(WIDTH, WIDTH, bias=False)
        up, down = nn.Linear(WIDTH, 4 * WIDTH, bias=False), nn.Linear(4 * WIDTH, WIDTH, bias=False)
        self.feed = nn.Sequential(nn.LayerNorm(WIDTH), up, nn.ReLU(), down)

    def forward(self, x: torch.Tensor) -> torch.Tensor:
        queries, keys, values = self.project(x).view(len(x), CONTEXT, 3, HEADS, -1).permute(2, 0, 3, 1, 4)
        attended = functional.scaled_dot_product_attention(queries, keys, values, is_causal=True)
        x = x + self.join(attended.transpose(1, 2).flatten(2))
        return x + self.feed(x)


class Model(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.characters = nn.Parameter(0.3 * torch.randn(CHARACTERS, WIDTH))
        self.places = nn.Parameter(0.3 * torch.randn(CONTEXT, WIDTH))
        self.layers = nn.Sequential(*(Layer() for _ in range(LAYERS)))
        self.logits = nn.Sequential(nn.LayerNorm(WIDTH), nn.Linear(WIDTH, CHARACTERS))

    def forward(self, sequences: torch.Tensor) -> torch.Tensor:
        """The loss."""
        x = self.layers(functional.embedding(sequences[:, :-1], self.characters) + self.places)
        return functional.cross_entropy(self.logits(x).flatten(0, 1), sequences[:, 1:].flatten())


def pieces_of(folder: Path) -> torch.Tensor:
    """[round, 20, PIECE]; white space is one blank."""
    text = b" ".join(word for file in sorted(folder.glob("*.py")) for word in file.read_bytes().split())
    if len(text) < 20 * PIECE * RANKS:
        raise SystemExit(f"{folder} has too few Python files: name a folder with more by --text")
    codes = numpy.frombuffer(text, numpy.uint8)[: len(text) // (20 * PIECE) * 20 * PIECE]
    return torch.from_numpy(codes.clip(32, 127) - 32).view(-1, 20, PIECE)


def draw(text: torch.Tensor, count: int, random: torch.Generator) -> torch.Tensor:
    starts = torch.randint(len(text) - CONTEXT, (count, 1), generator=random)
    return text[starts + torch.arange(CONTEXT + 1)].long()


def optimiser_of(model: Model, options: argparse.Namespace) -> torch.optim.Optimizer:
    return torch.optim.Adam(model.parameters(), options.rate, betas=(options.momentum, 0.99), fused=True)


def train(rank: int, pieces: torch.Tensor, options: argparse.Namespace) -> None:
    torch.manual_seed(options.seed)
    model = Model()
    optimiser = optimiser_of(model, options)
    config = f"node=off timeout=600 codec={options.codec or 'identity'}"  # bytes as on a host for each rank
    outer = gossamer.torch.Outer(model, f"{config} {options.outer}") if options.outer else None
    comm = outer.comm if outer else gossamer.Comm(config)
    parameters = dict(model.named_parameters())
    is_dense = options.dense or (options.codec and not outer)
    tensors = comm.tensors({name: each.data for name, each in parameters.items() if is_dense})
    own = pieces.tensor_split(RANKS)[rank][:, 2:].flatten()
    random = torch.Generator().manual_seed(RANKS * options.seed + rank)
    before = comm.stats().bytes_sent
    for step in range(options.steps):
        model.zero_grad()
        model(draw(own, BATCH, random)).backward()
        for request in [tensor.iallreduce(parameters[name].grad, "mean") for name, tensor in tensors.items()]:
            request.wait()
        optimiser.param_groups[0]["lr"] = options.rate * min((step + 1) / WARM_UP, 1 - step / options.steps)
        optimiser.step()
        if outer:
            (outer.step if step + 1 < options.steps else outer.flush)()
    sent = comm.stats().bytes_sent - before
    held_out = pieces[:, ["tuning", "test"].index(options.half)].flatten()
    with torch.no_grad():
        loss = model(draw(held_out, 400, torch.Generator().manual_seed(rank))).item()
    means = comm.allreduce(numpy.array([loss if math.isfinite(loss) else 99, sent], float), "mean", codec="identity")
    if rank == 0:
        print(f"{means[0]:.4f} {means[1]:.0f}", flush=True)
    comm.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--codec", help="of the gradients, or of outer steps; without it ranks exchange nothing")
    parser.add_argument("--outer", help='keys of outer steps, e.g. "every=30"')
    parser.add_argument("--dense", action="store_true", help="average gradients in every step, besides outer steps")
    parser.add_argument("--rate", type=float, default=4e-3, help="the largest; it falls to 0")
    parser.add_argument("--momentum", type=float, default=0.9, help="Adam's")
    parser.add_argument("--steps", type=int, default=1800)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--half", choices=["tuning", "test"], default="tuning", help="of the held-out text")
    parser.add_argument("--text", type=Path, default=Path("/usr/lib/python3.11"), help="a folder with Python files")
    options = parser.parse_args()
    torch.set_num_threads(1)
    torch.set_flush_denormal(True)
    optimiser_of(Model(), options)  # imports for seconds, which the ranks then need not
    if not launch.run_forks(RANKS, train, pieces_of(options.text), options):
        sys.exit("a rank has failed")


if __name__ == "__main__":
    main()
