"""Outer steps for Hugging Face's Trainer:

trainer.add_callback(gossamer.transformers.Outer(trainer, "every=30 codec=int4"))
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Optional

import torch
from torch.nn.parallel import DistributedDataParallel
from transformers import Trainer, TrainerCallback

from ._core.news import warn_for_job
from ._torch import outer
from ._torch.islands import unwrapped
from ._training.rules import Rule, has_period

_FILE = "gossamer_outer.pt"


class Outer(TrainerCallback):
    """A callback by which the ranks take outer steps, instead of averaging their gradients in every step.

    The ranks flush before each evaluation, before each checkpoint and at the end. Each checkpoint gets the file
    `gossamer_outer.pt`, and resumes on any number of ranks (docs/outer.md).

    Args:
        trainer: The Trainer that gets this callback.
        config: Settings as text, as for `gossamer.torch.Outer`.
        local: The names of parameters, buffers and layers that stay each rank's own.

    Attributes:
        outer: The `gossamer.torch.Outer` while a training runs, and otherwise None.
        stats: The `gossamer.Stats` of the last training that has ended.
    """

    def __init__(self, trainer: Trainer, config: str = "every=30 codec=int4", *, local: Sequence[str] = ()) -> None:
        if has_period(config):
            Rule.TRAINER_WITH_PERIOD.refuse()
        if trainer.is_fsdp_enabled or trainer.is_deepspeed_enabled:
            Rule.SHARDING_TRAINER.refuse()
        self.outer: Optional[outer.Outer] = None
        self.stats: Any = None
        self._trainer = trainer
        self._config = config
        self._local = local
        self._until_end = contextlib.ExitStack()
        self._resumed_from: Any = None
        train = trainer.train

        @functools.wraps(train)  # Callbacks do not hear of the checkpoint, nor of an exception.
        def train_and_close(resume_from_checkpoint: Any = None, *arguments: Any, **named: Any) -> Any:
            self._resumed_from = resume_from_checkpoint
            with self._until_end:
                return train(resume_from_checkpoint, *arguments, **named)

        trainer.train = train_and_close

    def on_train_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        trainer = self._trainer
        if isinstance(wrapper := unwrapped(trainer.model_wrapped), DistributedDataParallel):
            self._until_end.enter_context(wrapper.no_sync())
        self._until_end.callback(setattr, args, "average_tokens_across_devices", args.average_tokens_across_devices)
        args.average_tokens_across_devices = False  # Each rank's loss is the mean of its own tokens.
        self.outer = outer.Outer(trainer.model, self._config, optimizer=trainer.optimizer, local=self._local)
        self._until_end.callback(self._close)
        if state.global_step > 0:
            is_named = not isinstance(self._resumed_from, bool) and self._resumed_from is not None
            self._resume(self.outer, Path(self._resumed_from) if is_named else _checkpoint_of(args, state))

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self.outer is not None and not control.should_training_stop:  # The last steps get no momentum.
            self.outer.step()
        self.on_epoch_end(args, state, control)

    def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self.outer is not None and (control.should_evaluate or control.should_save or control.should_training_stop):
            self.outer.flush()

    def on_save(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        folder = _checkpoint_of(args, state)
        if self.outer is not None and args.should_save and not args.save_only_model and folder.is_dir():
            torch.save(self.outer.state_dict(), folder / _FILE)

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self.outer is not None and not control.should_training_stop:  # as when the data have run out
            self.outer.flush()

    @staticmethod
    def _resume(steps: outer.Outer, folder: Path) -> None:
        file = folder / _FILE
        if all(each == b"1" for each in steps.comm.allgather(b"1" if file.is_file() else b"0")):
            steps.load_state_dict(torch.load(file, weights_only=True))
        else:
            text = f"gossamer: not all ranks find {file}, so the outer momentum begins anew"
            warn_for_job(steps.comm, text, RuntimeWarning, 2)

    def _close(self) -> None:
        steps, self.outer = self.outer, None
        if steps is not None:
            self.stats = steps.stats()
            steps.close()


def _checkpoint_of(args: Any, state: Any) -> Path:
    return Path(args.output_dir, f"checkpoint-{state.global_step}")
