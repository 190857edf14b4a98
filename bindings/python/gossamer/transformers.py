"""Outer steps for Hugging Face's Trainer (docs/outer_steps.md#hugging-face-and-lightning)."""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Callable, Optional

import torch
from torch.nn.parallel import DistributedDataParallel
from transformers import DefaultFlowCallback, Trainer, TrainerCallback

from ._checks.replicas import gather_json
from ._core.errors import refuse
from ._core.news import warn_for_job
from ._torch import outer
from ._torch.islands import unwrapped
from ._trainers.local_layers import LocalLayers, gather
from ._trainers.training import Training, is_in_signal_handler, wrapped
from ._training.rules import Rule, has_period

__all__ = ["Outer"]

_STATE, _LOCAL_LAYERS = "gossamer_outer.pt", "gossamer_local_layers.pt"  # files in checkpoints


class Outer(TrainerCallback):
    """A callback by which the ranks take outer steps, instead of averaging their gradients in every step.

    Pass it to `trainer.add_callback`. It runs before the program's other callbacks, and adds the file
    `gossamer_outer.pt` to each checkpoint (docs/pytorch.md#checkpoints-of-trainers).

    Args:
        trainer: The Trainer that gets this callback.
        config: Settings as text, as for `gossamer.torch.Outer`.
        local: The names of parameters, buffers and layers that stay local to each rank. The names in the module's
            `_ddp_params_and_buffers_to_ignore` count, too.
        keep: Further objects that a flush synchronises, such as a moving average of the weights. Each needs
            `state_dict()` and `load_state_dict()`.

    Attributes:
        outer: The `gossamer.torch.Outer` while a training runs, and otherwise None.
        stats: The `gossamer.Stats` of the last training that has ended.
    """

    def __init__(
        self,
        trainer: Trainer,
        config: str = "",
        *,
        local: Sequence[str] = (),
        keep: Sequence[Any] = (),
    ) -> None:
        if has_period(config):
            Rule.TRAINER_WITH_PERIOD.refuse()
        if trainer.is_fsdp_enabled or trainer.is_deepspeed_enabled:
            Rule.SHARDING_TRAINER.refuse()
        self.outer: Optional[outer.Outer] = None
        self.stats: Any = None
        self._trainer = trainer
        self._config = config
        self._local = local
        self._keep = keep
        self._training: Optional[Training] = None
        self._until_end = contextlib.ExitStack()
        self._resumed_from: Any = None
        train = trainer.train

        @functools.wraps(train)  # Callbacks do not hear of the checkpoint, nor of an exception.
        def train_and_close(resume_from_checkpoint: Any = None, *arguments: Any, **named: Any) -> Any:
            if resume_from_checkpoint is True:
                resume_from_checkpoint = _last_whole_checkpoint(trainer.args) or True
            self._resumed_from = resume_from_checkpoint
            with self._until_end:
                if self in trainer.callback_handler.callbacks:
                    self._go_first()
                    self._wrap(trainer.accelerator, "prepare_model", self._prepare_model)
                result = train(resume_from_checkpoint, *arguments, **named)
                if self._training is not None:
                    self._training.finish()
                return result

        trainer.train = train_and_close

    def on_train_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        trainer = self._trainer
        if isinstance(wrapper := unwrapped(trainer.model_wrapped), DistributedDataParallel):
            self._until_end.enter_context(wrapper.no_sync())
            wrapper.require_forward_param_sync = False  # The first forward pass would broadcast the local buffers.
        self._until_end.callback(setattr, args, "average_tokens_across_devices", args.average_tokens_across_devices)
        args.average_tokens_across_devices = False  # Each rank's loss is the mean of its own tokens.
        self.outer = outer.Outer(
            trainer.model, self._config, optimizer=trainer.optimizer, local=self._local, keep=self._keep
        )
        self._until_end.callback(self._close)
        can_be_stopped = bool(self._managers_of_sigterm())
        self._training = training = Training(self.outer, self._causes_of_collectives, can_be_stopped=can_be_stopped)
        if args.world_size < self.outer.comm.size:
            refuse("Trainer knows of no other ranks, and would give all the same data. On CPUs set use_cpu=True")
        if state.global_step > 0:
            is_named = not isinstance(self._resumed_from, bool) and self._resumed_from is not None
            self._resume(training, Path(self._resumed_from) if is_named else _checkpoint_of(args, state))
        self._wrap_trainer(training)

    def on_step_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._training is not None:
            self._training.begin_step()

    def on_optimizer_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._training is not None:
            self._training.note_training()
            self._training.note_weights()

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._training is not None:
            self._training.note_training()
            if not control.should_training_stop:  # The last steps get no momentum.
                self._training.step()
            self._training.note_weights()
        self.on_epoch_end(args, state, control)

    def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._training is None:
            return
        if control.should_evaluate or control.should_save or control.should_training_stop:
            self._training.flush()  # already here, since a later callback may swap other weights into the model
        if self._training.stop.is_agreed:
            self._training.stop.is_asked = self._training.stop.is_agreed = False
            for manager in self._managers_of_sigterm():
                manager.is_checkpoint_requested = True

    def on_train_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        if self._training is not None:
            self._training.flush()

    def _go_first(self) -> None:
        """Only the callback that decides when to evaluate and save stays ahead."""
        callbacks = self._trainer.callback_handler.callbacks
        callbacks.sort(key=lambda each: (not isinstance(each, DefaultFlowCallback), each is not self))

    def _wrap(self, owner: Any, name: str, wrapper: Callable[..., Any]) -> None:
        self._until_end.enter_context(wrapped(owner, name, wrapper))

    def _wrap_trainer(self, training: Training) -> None:
        """Any callback may ask for an evaluation or a checkpoint, or make one itself."""

        def after_flush(method: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
            training.flush()
            return method(*arguments, **named)

        def save_model(method: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
            # A program may call this method on rank 0 alone.
            training.warn_of_own_model("For the common model, let a callback set control.should_save on all ranks")
            return method(*arguments, **named)

        trainer = self._trainer
        self._wrap(trainer, "evaluate", after_flush)
        self._wrap(trainer, "predict", after_flush)
        self._wrap(trainer, "save_model", save_model)
        self._wrap(trainer, "_save_checkpoint", functools.partial(self._save_checkpoint, training))
        self._wrap(trainer, "_load_best_model", self._load_best_model)
        self._wrap(trainer, "_load_best_model", after_flush)
        for manager in self._managers_of_sigterm() if training.outer.comm.size > 1 else ():
            self._wrap(manager, "_enable_checkpoint", lambda _: setattr(training.stop, "is_asked", True))

    def _managers_of_sigterm(self) -> list[Any]:
        """Under enable_jit_checkpoint=True such a manager saves and stops, on each rank in the step of its signal."""
        callbacks = self._trainer.callback_handler.callbacks
        return [each.jit_manager for each in callbacks if getattr(each, "jit_manager", None) is not None]

    def _prepare_model(self, prepare: Callable[..., Any], model: torch.nn.Module, *arguments: Any, **named: Any) -> Any:
        """Accelerate wraps the model in a DistributedDataParallel, which will never average."""
        options = self._trainer.accelerator.ddp_handler
        if options is not None:
            options.static_graph = False  # With a static graph the first backward pass must average.
        with LocalLayers(model, self._local).kept():
            return prepare(model, *arguments, **named)

    def _save_checkpoint(self, training: Training, save: Callable[..., None], *arguments: Any, **named: Any) -> None:
        are_together = not is_in_signal_handler()
        if are_together:
            training.flush()
        args, own = self._trainer.args, LocalLayers(self._trainer.model, self._local).tensors()
        layers = gather(own, saves=args.should_save) if own and are_together else []
        folder, is_due = _checkpoint_of(args, self._trainer.state), args.should_save

        def add_own_files(after: Callable[..., None], /, *arguments: Any, **named: Any) -> None:
            nonlocal is_due
            after(*arguments, **named)
            if is_due and folder.is_dir():
                is_due = False
                if layers:
                    _save_whole(layers, folder / _LOCAL_LAYERS)
                if not args.save_only_model and (state := training.state()) is not None:
                    _save_whole(state, folder / _STATE)

        # Our files follow the model, since Trainer ends by marking the checkpoint as whole and deleting older ones.
        with wrapped(self._trainer, "save_model", add_own_files):
            add_own_files(save, *arguments, **named)  # A subclass may save without save_model.

    def _load_best_model(self, load: Callable[[], None]) -> None:
        load()
        self._restore_local_layers(Path(self._trainer.state.best_model_checkpoint))

    def _resume(self, training: Training, folder: Path) -> None:
        self._restore_local_layers(folder)
        comm, file = training.outer.comm, folder / _STATE
        steps, have_file = zip(*gather_json(comm, [self._trainer.state.global_step, file.is_file()]))
        if len(set(steps)) > 1:
            refuse(f"the ranks resume from the steps {list(steps)}: copy the newest checkpoint to all hosts")
        if all(have_file):
            training.load(torch.load(file, weights_only=True))
        else:
            text = f"gossamer: not all ranks find {file}, so the outer momentum begins anew"
            warn_for_job(comm, text, RuntimeWarning, 2)

    def _restore_local_layers(self, folder: Path) -> None:
        file = folder / _LOCAL_LAYERS
        saved = torch.load(file, weights_only=True) if file.is_file() else None
        LocalLayers(self._trainer.model, self._local).restore(saved)

    def _causes_of_collectives(self) -> str:
        trainer, args, found = self._trainer, self._trainer.args, []
        if type(trainer.callback_handler.train_dataloader).__name__ == "DataLoaderDispatcher":
            found.append('the batches that rank 0 sends: set accelerator_config={"dispatch_batches": False}')
        if args.include_num_input_tokens_seen not in (False, "no"):
            found.append("include_num_input_tokens_seen: turn it off")
        if trainer._globalstep_last_logged == trainer.state.global_step - 1:
            found.append(f"the log of step {trainer.state.global_step - 1}: make logging_steps a multiple of every=")
        return "; and ".join(found) or f"collectives in {type(trainer).__name__}, in the model or in a callback"

    def _close(self) -> None:
        steps, self.outer, self._training = self.outer, None, None
        if steps is not None:
            self.stats = steps.stats()
            steps.close()


def _checkpoint_of(args: Any, state: Any) -> Path:
    return Path(args.output_dir, f"checkpoint-{state.global_step}")


def _last_whole_checkpoint(args: Any) -> Optional[str]:
    """Trainer would take the last folder, even if a kill has cut it short. It writes its own state last."""
    folders = {}
    for file in Path(args.output_dir).glob("checkpoint-*/trainer_state.json"):
        with contextlib.suppress(ValueError):
            json.loads(file.read_bytes())
            folders[int(file.parent.name.removeprefix("checkpoint-"))] = str(file.parent)
    return folders[max(folders)] if folders else None


def _save_whole(value: Any, file: Path) -> None:
    """A kill leaves no part of a file under this name."""
    draft = file.with_suffix(".new")
    torch.save(value, draft)
    draft.replace(file)
