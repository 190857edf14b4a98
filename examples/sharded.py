"""A transformer that learns Python's help texts, sharded within hosts, with several ways to sum between the hosts.

    torchrun --nproc_per_node 4 examples/sharded.py --ways gloo int8 powersgd:rank=4

Needs PyTorch 2.16. Ways are codecs, `gloo` for PyTorch's own sum, and `none` for hosts that exchange nothing.
"""

import argparse
import pydoc_data.topics
import statistics
import time

import torch
import torch.distributed as dist
from torch import nn
from torch.distributed.device_mesh import DeviceMesh, init_device_mesh
from torch.distributed.fsdp import fully_shard

import gossamer.torch

LETTERS = 128


class Transformer(nn.Module):
    def __init__(self, width: int, layers: int, length: int) -> None:
        super().__init__()
        self.letters = nn.Embedding(LETTERS, width)
        self.places = nn.Parameter(torch.randn(length, width))
        self.blocks = nn.ModuleList(
            nn.TransformerEncoderLayer(width, 4, 4 * width, 0, batch_first=True, norm_first=True) for _ in range(layers)
        )
        self.head = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, LETTERS))

    def forward(self, pieces: torch.Tensor) -> torch.Tensor:
        """The loss of guessing each letter from those before it."""
        x = self.letters(pieces[:, :-1]) + self.places
        mask = nn.Transformer.generate_square_subsequent_mask(len(self.places))
        for block in self.blocks:
            x = block(x, mask, is_causal=True)
        return nn.functional.cross_entropy(self.head(x).flatten(0, 1), pieces[:, 1:].flatten())


def pieces_of_text(length: int) -> tuple[torch.Tensor, torch.Tensor]:
    """To train on, and to validate on."""
    text = torch.tensor(list("".join(pydoc_data.topics.topics.values()).encode("ascii", "ignore")))
    pieces = text.unfold(0, length + 1, length + 1)
    pieces = pieces[torch.randperm(len(pieces), generator=torch.Generator().manual_seed(0))]
    return pieces[256:], pieces[:256]


def train(way: str, mesh: DeviceMesh, options: argparse.Namespace) -> str:
    torch.manual_seed(options.seed)
    model = Transformer(options.width, options.layers, options.length)
    weights = sum(parameter.numel() for parameter in model.parameters())
    for part in (*model.blocks, model):
        fully_shard(part, mesh=mesh)
        if way == "none":
            part.set_custom_all_reduce(lambda **_: None)
    state = None if way in ("gloo", "none") else gossamer.torch.ShardedState(model, f"codec={way}")
    optimiser = torch.optim.AdamW(model.parameters(), lr=options.rate, fused=True)
    training, validation = pieces_of_text(options.length)
    random = torch.Generator().manual_seed(1000 * options.seed + dist.get_rank())
    seconds = []
    for _ in range(options.steps):
        dist.barrier()
        start = time.perf_counter()
        model(training[torch.randint(len(training), (options.batch,), generator=random)]).backward()
        dist.barrier()
        seconds.append(time.perf_counter() - start)
        optimiser.step()
        optimiser.zero_grad()
    with torch.no_grad():
        loss = model(validation[: 32 * options.batch])
    sent = "" if state is None else f"{state.stats().bytes_sent / options.steps / 1e6:.2f}"
    if state is not None:
        state.close()
    return f"{way:20} {weights / 1e6:9.2f} {loss:6.3f} {sent:>9} {statistics.median(seconds):11.3f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--ways", nargs="+", default=["gloo", "int8"], help="default: %(default)s")
    for name, default, words in (
        ("hosts", 2, "over which the model is replicated"),
        ("width", 128, "of the model"),
        ("layers", 2, "of the model"),
        ("length", 32, "letters of a piece of text"),
        ("batch", 8, "pieces for each rank and step"),
        ("steps", 300, "of AdamW"),
        ("rate", 3e-3, "of AdamW"),
        ("seed", 0, "of weights and batches"),
    ):
        parser.add_argument(f"--{name}", type=type(default), default=default, help=f"{words}; default: %(default)s")
    options = parser.parse_args()
    dist.init_process_group("gloo")
    if dist.get_world_size() % options.hosts != 0:
        parser.error(f"{dist.get_world_size()} ranks do not fill {options.hosts} hosts evenly")
    shape = options.hosts, dist.get_world_size() // options.hosts
    mesh = init_device_mesh("cpu", shape, mesh_dim_names=("hosts", "ranks"))
    say = print if dist.get_rank() == 0 else lambda *_, **__: None
    say(f"{'way':20} M weights   loss MB a step s, gradient")
    for way in options.ways:
        say(train(way, mesh, options), flush=True)
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
