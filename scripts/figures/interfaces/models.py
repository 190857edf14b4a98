"""Models whose gradients cost next to nothing, so that only their exchange takes time."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import torch
import torch._dynamo  # The first optimiser would import it in each rank.
import torch.distributed as dist

RATE = 1e-4


class _GivenGradients(torch.autograd.Function):
    @staticmethod
    def forward(context: Any, gradients: list[torch.Tensor], *_weights: torch.Tensor) -> torch.Tensor:
        context.gradients = gradients
        return torch.zeros(())

    @staticmethod
    def backward(context: Any, _loss: torch.Tensor) -> tuple[torch.Tensor | None, ...]:
        return None, *context.gradients


class Transformer(torch.nn.Module):
    """Has twelve parameters in each layer, alike on all ranks. Each backward pass gives them this rank's `noise`."""

    def __init__(self, layers: int, width: int, rank: int, dtype: torch.dtype = torch.float32) -> None:
        super().__init__()
        with torch.device("meta"):
            stack = [torch.nn.TransformerEncoderLayer(width, 4, 4 * width, dtype=dtype) for _ in range(layers)]
        self.layers = torch.nn.ModuleList(stack).to_empty(device="cpu")
        torch.manual_seed(0)
        for parameter in self.parameters():
            parameter.detach().normal_(0, 0.02)
        self.weights = list(self.parameters())
        self.noise = noise_for(self.weights, rank)

    def forward(self, _batch: object = None) -> torch.Tensor:
        return _GivenGradients.apply(self.noise, *self.weights)


def lora_llama() -> torch.nn.Module:
    """Has the 32 layers of Llama, but narrow ones: 0.23 M trained weights in 448 tensors."""
    import peft
    import transformers

    torch.manual_seed(0)
    sizes = {"vocab_size": 64, "hidden_size": 64, "intermediate_size": 64}
    llama = transformers.LlamaForCausalLM(
        transformers.LlamaConfig(**sizes, num_hidden_layers=32, num_attention_heads=2)
    )
    return peft.get_peft_model(llama, peft.LoraConfig(r=8, target_modules="all-linear"))


def trained(model: torch.nn.Module) -> list[torch.Tensor]:
    return [each for each in model.parameters() if each.requires_grad]


def noise_for(weights: Sequence[torch.Tensor], rank: int) -> list[torch.Tensor]:
    torch.manual_seed(1 + rank)
    return [torch.empty_like(each).normal_(0, 1e-3) for each in weights]


def give_gradients(weights: Sequence[torch.Tensor], rank: int) -> None:
    for weight, noise in zip(weights, noise_for(weights, rank), strict=True):
        weight.grad = noise


def adamw_for(weights: Sequence[torch.Tensor], rank: int) -> torch.optim.Optimizer:
    """Its steps follow this rank's noise."""
    give_gradients(weights, rank)
    return torch.optim.AdamW(weights, RATE, fused=True)


def flat(tensors: Sequence[torch.Tensor]) -> torch.Tensor:
    return torch.cat([each.detach().reshape(-1).float() for each in tensors])


def expect_close(got: torch.Tensor, expected: torch.Tensor, tolerance: float) -> None:
    error = (got.double() - expected).norm() / expected.double().norm()
    assert error <= tolerance, f"the relative error is {error:.3g}, and {tolerance} is allowed"


def expect_mean_noise(gradients: Sequence[torch.Tensor], tolerance: float) -> None:
    mean = (flat(noise_for(gradients, 0)) + flat(noise_for(gradients, 1))) / 2
    expect_close(flat(gradients), mean, tolerance)


def distance_of_ranks(tensors: Sequence[torch.Tensor]) -> float:
    """The root of the mean squared difference between the tensors of two ranks, which are in Gloo's group."""
    squares = 0.0
    for tensor in tensors:
        difference = tensor.detach().float() * (1 - 2 * dist.get_rank())
        dist.all_reduce(difference)
        squares += float(difference.square().sum())
    return (squares / sum(each.numel() for each in tensors)) ** 0.5
