"""Steps of Gossip, beside a swap of the weights by Gloo, or beside the optimiser's step."""

from __future__ import annotations

import copy
from collections.abc import Sequence

import torch
import torch.distributed as dist
from models import RATE, Transformer, adamw_for, distance_of_ranks, lora_llama, trained
from timing import TCP, Rank, Work, on_one_core, until_idle

import gossamer.torch

FIRST_STEPS = 17  # They make checks that later steps make only now and then.
LATER_STEPS = 128  # From then on, at most one step in 16 shares Adam's moments. Up to step 32 every second one does.


class AdamWithMasters(torch.optim.Optimizer):
    """Keeps float32 masters and moments of 16-bit weights, as optimisers for mixed precision do."""

    def __init__(self, weights: Sequence[torch.Tensor], rank: int) -> None:
        super().__init__(weights, {})
        self._weights, self._masters = list(weights), [each.detach().float() for each in weights]
        self._adamw = adamw_for(self._masters, rank)
        self.step()
        for weight, master in zip(self._weights, self._masters, strict=True):
            moments = self._adamw.state[master]
            self.state[weight] = {"master": master, **{key: moments[key] for key in ("exp_avg", "exp_avg_sq")}}

    @torch.no_grad()
    def step(self) -> None:
        self._adamw.step()
        torch._foreach_copy_(self._weights, self._masters)


def swap_by_gloo(weights: Sequence[torch.Tensor], partner: int) -> Work:
    """Gives both ranks the mean of their weights."""
    weights, sizes = [each.detach() for each in weights], [each.numel() for each in weights]
    mine, theirs = (torch.zeros(sum(sizes), dtype=weights[0].dtype) for _ in range(2))
    parts = [part.view_as(each) for part, each in zip(mine.split(sizes), weights, strict=True)]

    def swap() -> None:
        torch._foreach_copy_(parts, weights)
        messages = [dist.P2POp(dist.isend, mine, partner), dist.P2POp(dist.irecv, theirs, partner)]
        for request in dist.batch_isend_irecv(messages):
            request.wait()
        mine.lerp_(theirs, 0.5)
        torch._foreach_copy_(weights, parts)

    return Work(swap, 2)


def time_steps(
    rank: Rank, call: str, model: torch.nn.Module, config: str, calls: int, floor: str, first_steps: int = FIRST_STEPS
) -> None:
    """A twin of the model makes the same steps without gossip, and their time does not count."""
    dist.init_process_group("gloo")
    twin = copy.deepcopy(model)
    optimizer_for = adamw_for if trained(model)[0].dtype == torch.float32 else AdamWithMasters
    optimizer, of_twin = (optimizer_for(trained(each), rank.number) for each in (model, twin))
    with gossamer.torch.Gossip(model, optimizer, TCP + config) as gossip:

        def step() -> None:
            optimizer.step()
            gossip.step()
            dist.barrier()  # Pairwise gossip would let one rank run ahead.

        def step_alone() -> None:
            of_twin.step()
            dist.barrier()

        for _ in range(first_steps):
            step()
        until_idle()
        ours, alone, theirs = rank.processor_seconds(
            Work(step, calls, finish=until_idle),
            Work(step_alone, calls, finish=until_idle),
            Work(of_twin.step, calls) if floor == "AdamW" else swap_by_gloo(trained(twin), 1 - rank.number),
        )
        rank.print_row(call, floor, ours - alone, theirs)
        # Without gossip, each step would take the ranks 1.4 learning rates further apart.
        assert distance_of_ranks(trained(model)) < RATE * FIRST_STEPS / 2
        gossip.flush()


def time_transformer(rank: Rank, call: str, layers: int, width: int, dtype: torch.dtype, config: str) -> None:
    model = Transformer(layers, width, rank.number, dtype)
    time_steps(rank, call, model, config, 16 if width < 100 else 2, "Gloo's swap")


if __name__ == "__main__":
    on_one_core(time_transformer, "`Gossip`, 144 small tensors, pairwise", 12, 64, torch.float32, "mixing=pairwise")
    on_one_core(time_transformer, "`Gossip`, 14 M weights", 2, 768, torch.float32, "late=1")
    on_one_core(time_transformer, "`Gossip`, bfloat16 with masters", 2, 768, torch.bfloat16, "late=1")
    on_one_core(time_steps, "`Gossip`, LoRA, 448 tensors", lora_llama(), "late=1", 1, "AdamW")
    on_one_core(time_steps, f"its mean after step {LATER_STEPS}", lora_llama(), "late=1", 16, "AdamW", LATER_STEPS)
