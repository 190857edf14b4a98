"""An attention model that learns from scratch to predict the characters of Python's standard library."""

from __future__ import annotations

from pathlib import Path

import torch
from attention import CHARACTERS, draw, pieces_of
from torch import nn
from torch.nn import functional

from .small_tasks import linear
from .training import Batch, Task, Weights

WIDTH, LAYERS, HEADS, CONTEXT = 48, 2, 2, 32
SEQUENCES = 2  # of a rank in a step


def _norm(weights: Weights, name: str, x: torch.Tensor) -> torch.Tensor:
    scale, bias = (weights[f"{name}.{part}"][:, None] for part in ("weight", "bias"))
    return torch.addcmul(bias, functional.layer_norm(x, (WIDTH,)), scale)


class Attention(Task):
    """Each rank has another part of the text. The error is the cross-entropy in nats."""

    rate = 0.008

    def __init__(self, ranks: int) -> None:
        super().__init__(ranks)
        pieces = pieces_of(Path("/usr/lib/python3.11"))
        self._texts = pieces[:, 1:].flatten().tensor_split(ranks)
        self.held_out = [draw(pieces[:, 0].flatten(), 1024, torch.Generator().manual_seed(7))[None]]

    def first_weights(self) -> dict[str, torch.Tensor]:
        parts = nn.ModuleDict({"characters": nn.Embedding(CHARACTERS, WIDTH), "places": nn.Embedding(CONTEXT, WIDTH)})
        for layer in range(LAYERS):
            parts[f"first_norm{layer}"] = nn.LayerNorm(WIDTH)
            parts[f"project{layer}"] = nn.Linear(WIDTH, 3 * WIDTH)
            parts[f"join{layer}"] = nn.Linear(WIDTH, WIDTH)
            parts[f"second_norm{layer}"] = nn.LayerNorm(WIDTH)
            parts[f"up{layer}"] = nn.Linear(WIDTH, 4 * WIDTH)
            parts[f"down{layer}"] = nn.Linear(4 * WIDTH, WIDTH)
        parts.update({"last_norm": nn.LayerNorm(WIDTH), "logits": nn.Linear(WIDTH, CHARACTERS)})
        named = parts.named_parameters()
        return {name: nn.init.normal_(each, 0, 0.02) if each.dim() == 2 else each for name, each in named}

    def optimiser(self, models: torch.Tensor, rate: float) -> torch.optim.Optimizer:
        return torch.optim.AdamW([models], rate, betas=(0.9, 0.99), fused=True)

    def batch(self, random: torch.Generator) -> Batch:
        return [torch.stack([draw(text, SEQUENCES, random) for text in self._texts])]

    def loss(self, weights: Weights, batch: Batch) -> torch.Tensor:
        given, wanted = batch[0][..., :-1], batch[0][..., 1:]
        ranks = len(given)
        in_own_table = given + CHARACTERS * torch.arange(ranks)[:, None, None]
        x = functional.embedding(in_own_table, weights["characters.weight"].flatten(0, 1))
        x = (x + weights["places.weight"][:, None]).view(ranks, -1, WIDTH)
        for layer in range(LAYERS):
            projected = linear(weights, f"project{layer}", _norm(weights, f"first_norm{layer}", x))
            queries, keys, values = projected.view(-1, CONTEXT, 3, HEADS, WIDTH // HEADS).permute(2, 0, 3, 1, 4)
            attended = functional.scaled_dot_product_attention(queries, keys, values, is_causal=True)
            x = x + linear(weights, f"join{layer}", attended.transpose(1, 2).reshape(x.shape))
            hidden = linear(weights, f"up{layer}", _norm(weights, f"second_norm{layer}", x)).relu()
            x = x + linear(weights, f"down{layer}", hidden)
        logits = linear(weights, "logits", _norm(weights, "last_norm", x))
        return functional.cross_entropy(logits.flatten(0, 1), wanted.flatten())

    def error(self, weights: Weights) -> float:
        return float(self.loss(weights, self.held_out))
