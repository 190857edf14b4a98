"""Trains a network on the samples of solver.f90, and sends it back. docs/tutorials/coupled.md explains both programs.

mpirun -n 3 ./solver FOLDER : -n 2 python3 train.py FOLDER STEPS
"""

import pathlib
import sys

import torch
from mpi4py import MPI

import gossamer
import gossamer.torch

folder, steps = pathlib.Path(sys.argv[1]), int(sys.argv[2])
folder.mkdir(exist_ok=True)
trainers = MPI.COMM_WORLD.Split(1, 0)
torch.set_num_threads(1)
torch.manual_seed(0)

network = torch.nn.Sequential(
    torch.nn.Flatten(),
    torch.nn.Linear(9, 32),
    torch.nn.Tanh(),
    torch.nn.Linear(32, 32),
    torch.nn.Tanh(),
    torch.nn.Linear(32, 1),
)
optimizer = torch.optim.Adam(network.parameters())
outer = gossamer.torch.Outer(network, "every=10", trainers, optimizer=optimizer)


def weights() -> torch.Tensor:
    return torch.nn.utils.parameters_to_vector(network.parameters())


world = gossamer.Comm("", MPI.COMM_WORLD)
patch, change = torch.zeros(3, 3), torch.zeros(1)
pool = world.pool(patch, change, capacity=50_000, stream=True, min_rows=1000, model=weights())

# Two sets of files take turns, so that a kill during a save leaves a whole set. One file says which set that is.
switch = folder / "use_second"
files = [folder / f"trainer.{trainers.rank}{suffix}" for suffix in ("", ".second")]
checkpoint, spare = reversed(files) if switch.exists() else files
parts = {"network": network, "optimizer": optimizer, "outer": outer, "pool": pool}
done = 0
if checkpoint.exists():
    saved = torch.load(checkpoint)
    for name, part in parts.items():
        part.load_state_dict(saved[name])
    done = saved["step"]
    if trainers.rank == 0:
        print(f"trainer: resumed after step {done}, with {len(pool)} rows", flush=True)

for step in range(done + 1, steps + 1):
    pool.deal()
    patches, changes = pool.draw(256)
    optimizer.param_groups[0]["lr"] = 0.01 / (1 + step / 100)
    optimizer.zero_grad()
    torch.nn.functional.mse_loss(network(patches), changes).backward()
    optimizer.step()
    outer.step()
    if step % 100 == 0 and trainers.rank == 0:
        pool.publish(weights())

outer.flush()
if trainers.rank == 0:
    pool.publish(weights())
pool.finish()
saved = {name: part.state_dict() for name, part in parts.items()}
torch.save({**saved, "step": max(done, steps)}, spare)
world.barrier()
if trainers.rank == 0:
    if switch.exists():
        switch.unlink()
    else:
        switch.touch()
