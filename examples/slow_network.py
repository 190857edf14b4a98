"""Trains one model on several machines with a slow network, which may die and return. Start it on each machine with
RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT set. docs/tutorials/slow_network.md explains the program."""

from __future__ import annotations

import argparse
import functools
from pathlib import Path

import torch

import gossamer.torch

CONFIG = "every=30 codec=int4 patience=5 timeout=1800"
CHECKPOINT_EVERY = 150  # a multiple of every=, so that a checkpoint costs no further exchange
SAMPLES, BATCH = 48_000, 16


def make_data(samples: int, seed: int, noise: float = 0) -> tuple[torch.Tensor, torch.Tensor]:
    """Stands for your data set: points in eight dimensions, and a noisy measurement of a function at each point."""
    generator = torch.Generator().manual_seed(seed)
    inputs = 2 * torch.rand(samples, 8, generator=generator) - 1
    values = torch.sin(2 * inputs[:, :4] + inputs[:, 4:]).mean(dim=1, keepdim=True)
    return inputs, values + noise * torch.randn(samples, 1, generator=generator)


def make_model() -> torch.nn.Module:
    layers = [torch.nn.Linear(8, 64), torch.nn.ReLU(), torch.nn.Linear(64, 64), torch.nn.ReLU()]
    return torch.nn.Sequential(*layers, torch.nn.Linear(64, 1))


@functools.lru_cache(maxsize=1)
def shuffled(epoch: int) -> torch.Tensor:
    """The order of the samples in an epoch, which is the same on every machine."""
    return torch.randperm(SAMPLES, generator=torch.Generator().manual_seed(epoch))


def samples_of(batch: int) -> torch.Tensor:
    epoch, place = divmod(batch, SAMPLES // BATCH)
    return shuffled(epoch)[place * BATCH : (place + 1) * BATCH]


def save(state: dict, path: Path) -> None:
    """Replaces the file as a whole, so that a process that is killed meanwhile leaves the old file."""
    draft = path.with_suffix(".new")
    torch.save(state, draft)
    draft.replace(path)


def error_of(model: torch.nn.Module, inputs: torch.Tensor, targets: torch.Tensor) -> float:
    """In percent of the error of a model that always answers 0."""
    with torch.no_grad():
        return 100 * float((model(inputs) - targets).norm() / targets.norm())


def train(folder: Path, steps: int) -> None:
    inputs, targets = make_data(SAMPLES, seed=1, noise=0.1)
    validation = make_data(2000, seed=2)
    torch.manual_seed(0)
    model = make_model()
    optimizer = torch.optim.Adam(model.parameters(), lr=5e-3)
    scheduler = torch.optim.lr_scheduler.ExponentialLR(optimizer, gamma=0.997)

    with gossamer.torch.Group(model, optimizer, CONFIG, keep=[scheduler]) as group:
        parts = {"model": model, "optimizer": optimizer, "scheduler": scheduler, "group": group}
        checkpoint = folder / "checkpoint.pt"
        if checkpoint.exists():
            for name, state in torch.load(checkpoint).items():
                parts[name].load_state_dict(state)

        for step in group.steps(steps):
            samples = samples_of(step.batch)
            optimizer.zero_grad()
            torch.nn.functional.mse_loss(model(inputs[samples]), targets[samples]).backward()
            optimizer.step()
            scheduler.step()

            done = step.number + 1
            if done % CHECKPOINT_EVERY == 0 or done == steps:
                group.flush()
                if group.rank >= 0:  # The rank is -1 while this machine is left out.
                    save({name: part.state_dict() for name, part in parts.items()}, checkpoint)
                    error = error_of(model, *validation)
                    print(f"step {done}: {group.comm.size} machines, error {error:.1f} %", flush=True)

        save(model.state_dict(), folder / "model.pt")
        print(f"sent {group.stats().bytes_sent / 1e6:.2f} MB")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="for this process's checkpoint, and for the trained model")
    parser.add_argument("--steps", type=int, default=600, help="of each machine, in all runs together")
    options = parser.parse_args()
    options.folder.mkdir(parents=True, exist_ok=True)
    train(options.folder, options.steps)


if __name__ == "__main__":
    main()
