"""The strategy for Lightning. Lightning comes as two packages, each of which takes only its own classes."""

from __future__ import annotations

import contextlib
import enum
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Callable, Optional

import torch

from .._torch import outer
from .._training.rules import Rule, has_period
from .local_layers import LocalLayers
from .training import Training, is_in_signal_handler, wrapped

if TYPE_CHECKING:
    from lightning.pytorch.strategies import DDPStrategy as _Base
else:
    _Base = object  # The package's own DDPStrategy follows among the bases of the public class.

_STATE, _LOCAL_LAYERS = "gossamer_outer", "gossamer_local_layers"  # keys of checkpoints


class _Stepping(enum.Enum):
    """How a module makes its steps, which decides what counts as one."""

    #: Under manual optimisation no batch has made a step yet.
    UNKNOWN = enum.auto()
    #: Lightning sees the steps. A batch counts if it has raised `global_step`.
    BY_LIGHTNING = enum.auto()
    #: The weights have moved without Lightning's knowledge. Each batch counts.
    BY_MODULE = enum.auto()


class _Fit:
    """Outer steps within one `fit`. Lightning calls the user's hooks before those of the strategy, and the user's hooks
    may swap other weights into the module. So this class has the first callback, and wraps the loops."""

    def __init__(self, trainer: Any, steps: outer.Outer, package: Any, until_end: contextlib.ExitStack) -> None:
        self.training = Training(steps, self._causes_of_collectives)
        self._trainer = trainer
        self._package = package
        is_automatic = trainer.lightning_module.automatic_optimization
        self._stepping = _Stepping.BY_LIGHTNING if is_automatic else _Stepping.UNKNOWN
        self._unjudged = 0  # batches while the stepping was unknown
        self._uncounted = 0  # steps that the next batch or flush will count
        self._is_in_batch = False
        self._first = package.callbacks.LambdaCallback(
            on_train_batch_start=lambda *_: self._count(), on_train_end=lambda *_: self._flush_last_step()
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
        steps, self._uncounted = self._uncounted, 0
        module = self._trainer.lightning_module
        with contextlib.ExitStack() as versions:
            for each in [*module.parameters(), *module.buffers()] if self._is_in_batch else ():
                if not each.is_inference():  # A backward pass that is still to come may use the new weights.
                    versions.enter_context(torch.autograd._unsafe_preserve_version_counter(each))
            self.training.flush(steps)
        if self.training.stop.is_agreed:
            self._trainer._signal_connector.received_sigterm = True  # Lightning then raises its SIGTERMException.

    def finish(self) -> None:
        """After the user's last hooks."""
        self.training.finish()
        if self.training.stop.is_agreed:
            self._trainer._signal_connector.received_sigterm = True
            raise self._package.utilities.exceptions.SIGTERMException

    def load(self, state: Optional[Mapping[str, bytes]]) -> None:
        self._uncounted = self._unjudged = 0
        if state is not None:
            self.training.outer.load_state_dict(state)

    def _count(self) -> None:
        steps, self._uncounted = self._uncounted, 0
        for _ in range(steps):
            self.training.step()

    def _flush_last_step(self) -> None:
        self._uncounted = 0  # The last step gets no momentum.
        self.flush()

    def _run_batch(self, run: Callable[..., Any], *arguments: Any, **named: Any) -> Any:
        if self._first not in self._trainer.callbacks:  # Lightning's tuner runs its search with callbacks of its own.
            self.training.collectives.excuse()
            self._count()
        weights, global_step = self.training.outer._weights, self._trainer.global_step
        before = weights.checksum() if self._stepping is _Stepping.UNKNOWN else None
        self.training.note_training()
        self._is_in_batch = True
        try:
            result = run(*arguments, **named)
        finally:
            self._is_in_batch = False
            self.training.note_training()
        has_stepped = self._trainer.global_step != global_step
        if self._stepping is _Stepping.UNKNOWN:
            self._judge_stepping(has_stepped, has_moved=before != weights.checksum())
        if has_stepped or self._stepping is _Stepping.BY_MODULE:
            self._uncounted += 1
        if self.training.stop.is_agreed:
            self.flush()
        return result

    def _judge_stepping(self, has_stepped: bool, has_moved: bool) -> None:
        if has_stepped:
            self._stepping = _Stepping.BY_LIGHTNING
        elif has_moved:  # The earlier batches count, too, since another rank's weights may have moved in them.
            self._stepping, self._uncounted = _Stepping.BY_MODULE, self._unjudged
        else:
            self._unjudged += 1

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


class OuterStrategy(_Base):
    """`gossamer.lightning.Outer` describes the arguments."""

    _package: Any  # lightning.pytorch or pytorch_lightning

    def __init__(
        self,
        config: str = "every=30 codec=int4",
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
        if self._are_ranks_together() and (layers := self._local_layers().gather()):
            checkpoint[_LOCAL_LAYERS] = layers
        is_whole = self.is_global_zero and "optimizer_states" in checkpoint
        if self._fit is not None and is_whole and (state := self._fit.training.state()) is not None:
            checkpoint[_STATE] = state
        super().save_checkpoint(checkpoint, *arguments, **named)

    def barrier(self, *arguments: Any, **named: Any) -> None:
        if self._fit is None or not is_in_signal_handler():  # Another rank may wait for this one in an exchange.
            super().barrier(*arguments, **named)

    def load_model_state_dict(self, checkpoint: Mapping[str, Any], *arguments: Any, **named: Any) -> None:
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

    def _are_ranks_together(self) -> bool:
        """After an exception or a signal the other ranks may be anywhere, unless all ranks have agreed to stop."""
        trainer = self.lightning_module.trainer
        has_agreed = self._fit is not None and trainer.received_sigterm
        return not is_in_signal_handler() and (has_agreed or not trainer.interrupted)
