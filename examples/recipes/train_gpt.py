"""A small GPT learns the characters of a text file. The script is written as such scripts are, and the three lines
that take outer steps are marked. Rank 0 alone evaluates and saves, and a second start goes on from the checkpoint.

python examples/recipes/train_gpt.py README.md
torchrun --nproc_per_node 2 examples/recipes/train_gpt.py README.md
"""

import argparse
import os
from pathlib import Path

import torch
from torch import nn

import gossamer.torch

WIDTH, CONTEXT, BATCH = 48, 32, 8


class GPT(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.characters = nn.Embedding(256, WIDTH)
        self.places = nn.Parameter(torch.zeros(CONTEXT, WIDTH))
        self.block = nn.TransformerEncoderLayer(WIDTH, 2, 4 * WIDTH, 0, batch_first=True, norm_first=True)
        self.head = nn.Linear(WIDTH, 256, bias=False)
        self.head.weight = nn.init.normal_(self.characters.weight, std=0.02)
        self.register_buffer("future", torch.full((CONTEXT, CONTEXT), -torch.inf).triu(1), persistent=False)

    def forward(self, sequences: torch.Tensor) -> torch.Tensor:
        """The loss."""
        logits = self.head(self.block(self.characters(sequences[:, :-1]) + self.places, self.future))
        return nn.functional.cross_entropy(logits.flatten(0, 1), sequences[:, 1:].flatten())


def draw(text: torch.Tensor, count: int) -> torch.Tensor:
    return text[torch.randint(len(text) - CONTEXT, (count, 1)) + torch.arange(CONTEXT + 1)].long()


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("text", type=Path)
parser.add_argument("--steps", type=int, default=600)
parser.add_argument("--checkpoint", type=Path, default=Path("checkpoint.pt"))
options = parser.parse_args()
text = torch.frombuffer(bytearray(options.text.read_bytes()), dtype=torch.uint8)
training, held_out = text.tensor_split([len(text) * 9 // 10])

rank = int(os.environ.get("RANK", 0))
if "RANK" in os.environ:
    torch.distributed.init_process_group("gloo")
model = GPT()
optimizer = torch.optim.AdamW(model.parameters(), lr=3e-3)
first = 0
if options.checkpoint.exists():
    checkpoint = torch.load(options.checkpoint)
    model.load_state_dict(checkpoint["model"])
    optimizer.load_state_dict(checkpoint["optimizer"])
    first = checkpoint["steps"]
torch.manual_seed(1000 * first + rank)
outer = gossamer.torch.Outer(model, "every=30 codec=int4", optimizer=optimizer)  # new

for step in range(first + 1, options.steps + 1):
    model(draw(training, BATCH)).backward()
    nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()
    optimizer.zero_grad(set_to_none=True)
    outer.step()  # new
    if step % 100 == 0 or step == options.steps:
        outer.flush()  # new
        if rank == 0:
            with torch.no_grad():
                print(f"step {step}: held-out loss {model(draw(held_out, 200)):.2f}")
            state = {"model": model.state_dict(), "optimizer": optimizer.state_dict(), "steps": step}
            torch.save(state, f"{options.checkpoint}.new")
            os.replace(f"{options.checkpoint}.new", options.checkpoint)  # A kill during the save leaves the old file.
if "RANK" in os.environ:
    torch.distributed.destroy_process_group()
