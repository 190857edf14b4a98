"""The strategy for Lightning. Lightning comes as two packages, each of which takes only its own classes."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Callable, Optional

import torch

from .._core.news import warn_for_job
from .._torch import outer
from .._training.rules import Rule, has_period
from .local_layers import LocalLayers, gather, own_among
from .training import Training, is_in_signal_handler, wrapped

if TYPE_CHECKING:
    from lightning.pytorch.strategies import DDPStrategy as _Base
else:
    _Base = object  # The package's own DDPStrategy follows among the bases of the public class.

_STATE, _LOCAL_LAYERS = "gossamer_outer", "gossamer_local_layers"  # keys of checkpoints
_AVERAGING = "gossamer_local_layers_of_averaging"  # a further key under Lightning's WeightAveraging
_MODELS_OF_AVERAGING = "state_dict", "current_model_state"  # that callback's keys for the average and for the module


class _StepCounter:
    """Decides which batches are steps. A batch counts if it has raised `global_step`. Under manual optimisation a
    module may also move its weights without Lightning's knowledge, and from then on each batch counts.

    Checksums take time. So the counter looks at the weights only before Lightning has seen a step, and in a pause that
    is longer than all pauses before."""

    def __init__(self, checksum: Callable[[], int], is_manual: bool) -> None:
        self.uncounted = 0  #: steps of which the outer steps have yet to hear
        self._checksum = checksum
        self._is_manual = is_manual
        self._counts_each_batch = False
        self._pause = 0  # batches since the last step
        self._longest_pause = -1
        self._remembered: Optional[int] = None

    def end_batch(self, has_stepped: bool) -> None:
        if has_stepped or self._counts_each_batch:
            self.uncounted += 1
            self._longest_pause, self._pause = max(self._longest_pause, self._pause), 0
        else:
            self._pause += 1

    def remember_weights(self) -> None:
        is_in_doubt = self._is_manual and not self._counts_each_batch and self._pause > self._longest_pause
        self._remembered = self._checksum() if is_in_doubt else None

    def compare_weights(self) -> None:
        """Between two batches."""
        if self._pause and self._remembered is not None and self._remembered != self._checksum():
            self._counts_each_batch = True
            self.uncounted += self._pause  # All of the pause counts, since another rank may have moved earlier.
            self._pause = 0

    def forget(self) -> None:
        self.uncounted = self._pause = 0


class _Fit:
    """Outer steps within one `fit`. Lightning calls the user's hooks before those of the strategy, and the user's hooks
    may swap other weights into the module. So this class has the first callback, and wraps the loops."""

    def __init__(self, trainer: Any, steps: outer.Outer, package: Any, until_end: contextlib.ExitStack) -> None:
        self.training = Training(steps, self._causes_of_collectives, can_be_stopped=steps.comm.size > 1)
        self._trainer = trainer
        self._package = package
        self._counter = _StepCounter(steps._weights.checksum, not trainer.lightning_module.automatic_optimization)
        self._is_in_batch = False
        self._first = package.callbacks.LambdaCallback(
            on_train_batch_start=lambda *_: self._begin_batch(), on_train_end=lambda *_: self._flush_last_step()
        )
        trainer.callbacks = [self._first, *trainer.callbacks]
        until_end.callback(self._remove_callback)
        loop = trainer.fit_loop.epoch_loop
        wrappers: list[tuple[Any, str, Callable[..., Any]]] = [
            (loop.automatic_optimization, "run", self._run_batch),
            (loop.manual_optimization, "run", self._run_batch),
            (loop.val_loop, "run", self._validate),
        ]
        if steps.comm.size > 1:
            wrappers.append((trainer._signal_connector, "_sigterm_notifier_fn", self._ask_to_stop))
        if hasattr(loop, "_broadcast_sigterm_tensor"):  # The vote takes the place of this broadcast in each batch.
            wrappers.append((loop, "_broadcast_sigterm_tensor", lambda _: None))
        for each in wrappers:
            until_end.enter_context(wrapped(*each))

    def flush(self) -> None:
        if not self._is_in_batch:
            self._counter.compare_weights()
        module = self._trainer.lightning_module
        with contextlib.ExitStack() as versions:
            for each in [*module.parameters(), *module.buffers()] if self._is_in_batch else ():
                if not each.is_inference():  # A backward pass that is still to come may use the new weights.
                    versions.enter_context(torch.autograd._unsafe_preserve_version_counter(each))
            self.training.flush(self._count)
        self._counter.remember_weights()
        if self.training.stop.is_agreed:
            self._trainer._signal_connector.received_sigterm = True  # Lightning then raises its SIGTERMException.

    def begin_step(self) -> None:
        """After the user's hooks at the start of a batch."""
        if self._first not in self._trainer.callbacks:  # Lightning's tuner runs its search with callbacks of its own.
            self.training.collectives.excuse()
        self.training.begin_step()
        self._count_between_batches()

    def finish(self) -> None:
        """After the user's last hooks."""
        self.training.finish()
        if self.training.stop.is_agreed:
            self._trainer._signal_connector.received_sigterm = True
            raise self._package.utilities.exceptions.SIGTERMException

    def load(self, state: Optional[Mapping[str, Any]]) -> None:
        self._counter.forget()
        if state is not None:
            self.training.load(state)

    def _begin_batch(self) -> None:
        if not self.training.is_put_off:  # Otherwise a later hook may have yet to put the trained weights back.
            self._count_between_batches()

    def _count_between_batches(self) -> None:
        self._counter.compare_weights()
        self._count()
        self._counter.remember_weights()

    def _count(self) -> None:
        steps, self._counter.uncounted = self._counter.uncounted, 0
        for _ in range(steps):
            self.training.step()

    def _flush_last_step(self) -> None:
        self._counter.forget()  # The last step gets no momentum.
        self.flush()

    def _run_batch(self, run: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        global_step = self._trainer.global_step
        self.training.note_training()
        self._is_in_batch = True
        try:
            result = run(*arguments, **named)
        finally:
            self._is_in_batch = False
            self.training.note_training()
        self.training.note_weights()
        self._counter.end_batch(has_stepped=self._trainer.global_step != global_step)
        if self.training.stop.is_agreed:
            self.flush()
        return result

    def _validate(self, run: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        self.flush()
        return run(*arguments, **named)

    def _ask_to_stop(self, _: Any, signal: int, __: Any) -> None:
        """Lightning's own handler makes a broadcast, to which a rank within an exchange would never come."""
        launcher = self._trainer.strategy.launcher
        if launcher is not None and not self.training.stop.is_asked:
            launcher.kill(signal)
        self.training.stop.is_asked = True

    def _causes_of_collectives(self) -> str:
        callbacks, found = self._trainer.callbacks, []
        timers = [each for each in callbacks if isinstance(each, self._package.callbacks.Timer)]
        if any(each._duration is not None for each in timers):
            found.append("max_time=: take max_steps=, or a Timer with interval='epoch'")
        if any(getattr(each, "_train_time_interval", None) is not None for each in callbacks):
            found.append("ModelCheckpoint's train_time_interval=: take every_n_train_steps=")
        if any(isinstance(each, torch.nn.SyncBatchNorm) for each in self._trainer.lightning_module.modules()):
            found.append("sync_batchnorm=True: leave it out")
        return "; and ".join(found) or "self.log(sync_dist=True), or another collective of the module or of a callback"

    def _remove_callback(self) -> None:
        self._trainer.callbacks = [each for each in self._trainer.callbacks if each is not self._first]


class Outer(_Base):
    """`gossamer.lightning.Outer` describes the arguments."""

    _package: Any  # lightning.pytorch or pytorch_lightning

    def __init__(
        self,
        config: str = "",
        *,
        local: Sequence[str] = (),
        keep: Sequence[Any] = (),
        **options: Any,
    ) -> None:
        if has_period(config):
            Rule.LIGHTNING_WITH_PERIOD.refuse()
        super().__init__(**options)
        self.outer: Optional[outer.Outer] = None
        self.stats: Any = None
        self._config = config
        self._local = local
        self._keep = keep
        self._fit: Optional[_Fit] = None
        self._until_end = contextlib.ExitStack()
        self._loaded: Optional[Mapping[str, Any]] = None  # Our parts of the checkpoint, from its load until `setup`.

    def configure_ddp(self) -> None:
        pass  # The module gets no DistributedDataParallel.

    def setup(self, trainer: Any) -> None:
        loaded, self._loaded = self._loaded, None
        if loaded is not None:  # only now, since a callback may load the module once more
            self._local_layers().restore(loaded[_LOCAL_LAYERS])
        with self._local_layers().kept():
            super().setup(trainer)
        if trainer.state.fn == "fit":
            module, optimisers = self.lightning_module, self.optimizers
            self.outer = outer.Outer(module, self._config, optimizer=optimisers, local=self._local, keep=self._keep)
            self._fit = _Fit(trainer, self.outer, self._package, self._until_end)
            self._fit.load(None if loaded is None else loaded[_STATE])
            if loaded is not None:
                self._warn_of_foreign_averages(trainer, self.outer)

    def on_train_batch_start(self, batch: Any, batch_idx: int) -> None:
        if self._fit is not None:
            self._fit.begin_step()

    def optimizer_step(self, *arguments: Any, **named: Any) -> Any:
        if self._fit is not None:  # A hook may make a step, too.
            self._fit.training.note_training()
        return super().optimizer_step(*arguments, **named)

    def on_train_end(self) -> None:
        if self._fit is not None:
            self._fit.finish()

    def lightning_module_state_dict(self) -> dict[str, Any]:
        if self._fit is not None and self._are_ranks_together():
            self._fit.flush()
        elif self._fit is not None:
            self._fit.training.warn_of_own_model("The ranks cannot flush after an exception, or in a signal handler")
        return super().lightning_module_state_dict()

    def save_checkpoint(self, checkpoint: dict[str, Any], *arguments: Any, **named: Any) -> None:
        if self._are_ranks_together():
            self._add_local_layers(checkpoint)
        is_whole = self.is_global_zero and "optimizer_states" in checkpoint
        if self._fit is not None and is_whole and (state := self._fit.training.state()) is not None:
            checkpoint[_STATE] = state
        super().save_checkpoint(checkpoint, *arguments, **named)

    def barrier(self, *arguments: Any, **named: Any) -> None:
        if self._fit is None or not is_in_signal_handler():  # Another rank may wait for this one in an exchange.
            super().barrier(*arguments, **named)

    def load_model_state_dict(self, checkpoint: Mapping[str, Any], *arguments: Any, **named: Any) -> None:
        for key, saved in checkpoint.get(_AVERAGING, {}).items():  # WeightAveraging reads the same checkpoint later.
            checkpoint.get(key, {}).update(own_among(saved))
        super().load_model_state_dict(checkpoint, *arguments, **named)
        if self._fit is None:
            self._loaded = {key: checkpoint.get(key) for key in (_STATE, _LOCAL_LAYERS)}
        else:  # as after the search for a learning rate
            self._local_layers().restore(checkpoint.get(_LOCAL_LAYERS))
            self._fit.load(checkpoint.get(_STATE))

    def teardown(self) -> None:
        steps, self.outer, self._fit, self._loaded = self.outer, None, None, None
        self._until_end.close()
        if steps is not None:
            self.stats = steps.stats()
            steps.close()
        super().teardown()

    def _local_layers(self) -> LocalLayers:
        return LocalLayers(self.lightning_module, self._local)

    def _add_local_layers(self, checkpoint: dict[str, Any]) -> None:
        layers, saves = self._local_layers(), self.is_global_zero
        if not (own := layers.tensors()):
            return
        if all(key in checkpoint for key in _MODELS_OF_AVERAGING):
            models = {key: layers.within(checkpoint[key]) for key in _MODELS_OF_AVERAGING}
            checkpoint[_AVERAGING] = {key: gather(each, saves=saves) for key, each in models.items()}
            own = {name: each for name, each in own.items() if name not in checkpoint["state_dict"]}
        checkpoint[_LOCAL_LAYERS] = gather(own, saves=saves)

    def _warn_of_foreign_averages(self, trainer: Any, steps: outer.Outer) -> None:
        is_averaging = any(isinstance(x, self._package.callbacks.StochasticWeightAveraging) for x in trainer.callbacks)
        if is_averaging and steps.comm.size > 1 and steps._weights.trained_alone():
            text = (
                "gossamer: StochasticWeightAveraging resumes on all ranks with the average of rank 0, also for the "
                "layers in local=. Take WeightAveraging instead"
            )
            warn_for_job(steps.comm, text, RuntimeWarning, 2)

    def _are_ranks_together(self) -> bool:
        """After an exception or a signal the other ranks may be anywhere, unless all ranks have agreed to stop."""
        trainer = self.lightning_module.trainer
        has_agreed = self._fit is not None and trainer.received_sigterm
        return not is_in_signal_handler() and (has_agreed or not trainer.interrupted)
