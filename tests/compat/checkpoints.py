"""Checkpoints of `Outer` and `Group` that released versions have saved, by torch.save and torch.distributed.checkpoint.

    checkpoints.py               loads those of all versions, and compares where the trainings go from there
    checkpoints.py --write FILE  saves an archive with the version in PYTHONPATH and GOSSAMER_LIBRARY

An archive also has the weights that its version has reached after it has resumed from each checkpoint."""

import argparse
import sys
import tarfile
import tempfile
import warnings
from pathlib import Path
from typing import NamedTuple

import safetensors.torch
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch import nn

import gossamer.torch

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))
import launch

RANKS = 2
SAVED_AT, END = 5, 11
IGNORED = "0.weight"


class Case(NamedTuple):
    kind: str
    config: str
    inputs: int = 8  # Only parameters of 4096 elements have residuals of their gradients.
    ignores: bool = False  # whether DDP's ignore list has IGNORED
    reloads: bool = False  # whether the outer steps have begun anew before the checkpoint


NESTEROV = "every=2 outer=nesterov codec=identity"
# A run goes on as it did if it names the outer step that was the default of its version.
DEFAULT_OUTER_STEPS = {"checkpoints-2b26062": "iso", "checkpoints-946abea": "adaptive:blend=off"}
CASES = {
    "outer": Case("Outer", "every=2 codec=identity"),
    "outer-residuals": Case("Outer", "every=2 outer=nesterov codec=int8 min_compress=0"),
    "outer-fragments": Case("Outer", "every=4 outer=nesterov codec=int8 min_compress=0 fragments=2 late=1"),
    "outer-anew": Case("Outer", NESTEROV, reloads=True),
    "outer-ignoring": Case("Outer", NESTEROV, ignores=True),
    "group": Case("Group", "codec=topk:ratio=0.5", inputs=1024),
    "group-ignoring": Case("Group", "codec=identity", inputs=1024, ignores=True),
    "group-outer": Case("Group", NESTEROV),
    "group-outer-ignoring": Case("Group", NESTEROV, ignores=True),
}


class Training:
    def __init__(self, case):
        torch.manual_seed(0)
        self.case = case
        self.model = nn.Sequential(nn.Linear(case.inputs, 4), nn.Tanh(), nn.Linear(4, 2))
        self.model[0].weight.data[:, 8:] = 0  # These inputs are 0, too, so that the archives stay small.
        self.model._ddp_params_and_buffers_to_ignore = [IGNORED] * case.ignores
        self.optimizer = torch.optim.SGD(self.model.parameters(), 0.1)
        config = f"{case.config} node=off timeout=60 log=error"
        if case.kind == "Group":
            self.together = gossamer.torch.Group(self.model, self.optimizer, config)
        else:
            self.together = gossamer.torch.Outer(self.model, config, optimizer=self.optimizer)
        self.parts = {"model": self.model, "together": self.together}

    def train(self, begin, end):
        """Returns the numbers of the batches."""
        batches = []
        is_group = self.case.kind == "Group"
        for step in self.together.steps(end) if is_group else range(begin, end):
            batches.append(step.batch if is_group else RANKS * step + dist.get_rank())
            x = torch.arange(32.0).add(32 * batches[-1]).square().sin().view(4, 8)
            self.optimizer.zero_grad()
            (self.model(nn.functional.pad(x, (0, self.case.inputs - 8))) - x[:, :2]).square().mean().backward()
            if is_group:
                self.together.average()
            self.optimizer.step()
            if not is_group:
                if self.case.reloads and step == 1:
                    self.together.reset()
                self.together.step()
        self.together.flush()
        return batches

    def save(self, path):
        if path.suffix == ".dcp":
            dcp.save(self.parts, checkpoint_id=path)
        else:
            torch.save({key: part.state_dict() for key, part in self.parts.items()}, f"{path}.{dist.get_rank()}")

    def load(self, path):
        if path.suffix == ".dcp":
            dcp.load(self.parts, checkpoint_id=path)
        else:
            for key, state in torch.load(f"{path}.{dist.get_rank()}").items():
                self.parts[key].load_state_dict(state)

    def resume(self, path):
        """Returns what the training has come to."""
        with self.together:
            self.load(path)
            steps = getattr(self.together, "steps", None) if self.case.kind == "Outer" else None
            batches = self.train(SAVED_AT, END)
        return {"steps": steps, "batches": batches, "weights": dict(self.model.state_dict())}


def loses_residuals(case, path):
    """A distributed checkpoint keeps one rank's residuals. 2b26062 could not resume an Outer from such a checkpoint, so
    the training is compared with that from the ranks' own files, within the error of int8."""
    return path.suffix == ".dcp" and "int8" in case.config


def checkpoints_in(folder):
    """Yields a case, its checkpoint, and the file that says what the training must come to."""
    for name, case in CASES.items():
        if "every" in case.config and "outer=" not in case.config and folder.name in DEFAULT_OUTER_STEPS:
            case = case._replace(config=f"{case.config} outer={DEFAULT_OUTER_STEPS[folder.name]}")
        for path in folder / f"{name}.torch", folder / f"{name}.dcp":
            model = path.with_suffix(".torch") if loses_residuals(case, path) else path
            yield case, path, f"{model}.resumed.{dist.get_rank()}"


def write(folder):
    for case, path, resumed in checkpoints_in(folder):
        training = Training(case)
        with training.together:
            training.train(0, SAVED_AT)
            training.save(path)
        dist.barrier()
        if not loses_residuals(case, path):
            torch.save(Training(case).resume(path), resumed)
    dist.barrier()


def are_alike_on_all_ranks(tensor):
    everybodys = [None] * RANKS
    dist.all_gather_object(everybodys, tensor.tolist())
    return everybodys == everybodys[:1] * RANKS


def loaded_arrays(case, path):
    training = Training(case)
    with training.together, warnings.catch_warnings():
        warnings.simplefilter("ignore")
        training.load(path)
        return safetensors.torch.load(training.together.state_dict()["parameters of float32"].numpy().tobytes())


def expect_whole_without_ignored(case, path):
    """The oracle is a training that still exchanges IGNORED, with which its vector begins."""
    got, whole = loaded_arrays(case, path), loaded_arrays(case._replace(ignores=False), path)
    for name in "model", "momentum":
        assert got[name].any() and torch.equal(got[name], whole[name][4 * case.inputs :]), name


def check(folder):
    for case, path, resumed in checkpoints_in(folder):
        print(f"rank {dist.get_rank()} resumes from {folder.name}/{path.name}", flush=True)
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            got, wanted = Training(case).resume(path), torch.load(resumed)
        said = [str(each.message) for each in caught if str(each.message).startswith("gossamer")]
        assert wanted["steps"] in (None, got["steps"]), (got["steps"], wanted["steps"])
        if case.ignores and are_alike_on_all_ranks(wanted["weights"][IGNORED]):
            # That version has averaged the parameter, which is each rank's own in this version.
            own = [name for name, each in got["weights"].items() if not are_alike_on_all_ranks(each)]
            assert own == [IGNORED], own
            assert got["batches"][0] == wanted["batches"][0], (got["batches"], wanted["batches"])
            assert all(IGNORED in each for each in said), said
            assert said or dist.get_rank() != 0 or (path.suffix == ".dcp" and "every" not in case.config)
            if "every" in case.config:
                expect_whole_without_ignored(case, path)
        else:
            assert not said, said
            assert got["batches"] == wanted["batches"], (got["batches"], wanted["batches"])
            allowed = 2e-3 if loses_residuals(case, path) else 1e-5  # int8 has 127 levels for moves of about 0.1.
            torch.testing.assert_close(got["weights"], wanted["weights"], rtol=0, atol=allowed)


def on_ranks(work, folders):
    """Returns whether work(folder) has succeeded for all folders, on all ranks."""

    def run(_):
        dist.init_process_group("gloo")
        for folder in folders:
            work(folder)
        dist.barrier()

    return launch.run_forks(RANKS, run)


def main(scratch):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--write", metavar="FILE")
    target = parser.parse_args().write
    torch.set_num_threads(1)
    torch.optim.SGD([torch.zeros(1)], lr=1)  # imports what optimisers need, once for all ranks
    if target:
        if not on_ranks(write, [scratch]):
            return False
        with tarfile.open(target, "w:xz") as archive:
            archive.add(scratch, ".")
        return True
    for path in Path(__file__).parent.glob("checkpoints-*.tar.xz"):
        with tarfile.open(path) as archive:
            archive.extractall(scratch / path.name.removesuffix(".tar.xz"))
    folders = sorted(scratch.iterdir())
    return bool(folders) and on_ranks(check, folders)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        sys.exit(not main(Path(name)))
