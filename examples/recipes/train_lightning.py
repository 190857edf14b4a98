"""Lightning learns the energies of copper.py's frames from their sorted distances. One rank on each host."""

import os

import ase.io
import lightning
import numpy
import torch
from torch import nn
from torch.utils.data import DataLoader, TensorDataset

import gossamer.torch


class Energies(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.network = nn.Sequential(nn.Linear(18, 512), nn.SiLU(), nn.Linear(512, 512), nn.SiLU(), nn.Linear(512, 1))

    def on_train_start(self) -> None:
        model = self.trainer.strategy.model
        model.register_comm_hook(gossamer.torch.State(model.module, "codec=int8"), gossamer.torch.hook)

    def training_step(self, batch: list[torch.Tensor]) -> torch.Tensor:
        distances, energies = batch
        return (self.network(distances).mean((1, 2)) - energies).square().mean()

    def configure_optimizers(self) -> tuple[list[torch.optim.Optimizer], list[dict]]:
        adam = torch.optim.Adam(self.parameters(), lr=3e-3)
        decay = torch.optim.lr_scheduler.CosineAnnealingLR(adam, self.trainer.estimated_stepping_batches)
        return [adam], [{"scheduler": decay, "interval": "step"}]


def samples(path: str) -> TensorDataset:
    """For each atom its 18 least distances, around that of neighbours in Å; and the energy of an atom in eV."""
    frames = ase.io.read(path, ":")
    distances = numpy.array([numpy.sort(frame.get_all_distances(mic=True))[:, 1:19] - 2.55 for frame in frames])
    energies = [frame.info["REF_energy"] / len(frame) for frame in frames]
    return TensorDataset(torch.tensor(distances).float(), torch.tensor(energies).float())


torch.manual_seed(0)
hosts, potential = int(os.environ["WORLD_SIZE"]), Energies()
quiet = {"logger": False, "enable_checkpointing": False, "enable_progress_bar": False}
trainer = lightning.Trainer(accelerator="cpu", strategy="ddp", num_nodes=hosts, max_epochs=20, **quiet)
trainer.fit(potential, DataLoader(samples("training.xyz"), batch_size=8 // hosts, shuffle=True))
print(f"error {1000 * potential.training_step(samples('validation.xyz')[:]).sqrt():.1f} meV/atom")
