"""Outer steps for Lightning:

trainer = lightning.Trainer(strategy=gossamer.lightning.Outer("every=30 codec=int4"))
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Optional

from lightning.pytorch.strategies import DDPStrategy
from lightning.pytorch.trainer.states import TrainerFn

from ._torch import outer
from ._training.rules import Rule, has_period

_KEY = "gossamer_outer"  # in checkpoints


class Outer(DDPStrategy):
    """A strategy by which the ranks take outer steps, instead of averaging their gradients in every step.

    A batch counts as one step if any optimiser has made a step in it. The ranks flush before each validation, before
    each checkpoint and at the end. A checkpoint resumes on any number of ranks (docs/outer.md).

    Args:
        config: Settings as text, as for `gossamer.torch.Outer`.
        local: The names of parameters, buffers and layers that stay each rank's own.
        options: Further arguments of Lightning's `DDPStrategy`, such as `timeout`.

    Attributes:
        outer: The `gossamer.torch.Outer` while `fit` runs, and otherwise None.
        stats: The `gossamer.Stats` of the last `fit` that has ended.
    """

    def __init__(self, config: str = "every=30 codec=int4", *, local: Sequence[str] = (), **options: Any) -> None:
        if has_period(config):
            Rule.LIGHTNING_WITH_PERIOD.refuse()
        super().__init__(**options)
        self.outer: Optional[outer.Outer] = None
        self.stats: Any = None
        self._config = config
        self._local = local
        self._saved: Optional[Mapping[str, bytes]] = None  # Lightning reads the checkpoint before `setup`.
        self._is_uncounted = False  # An optimiser has made a step in the last batch.
        self._ranks_differ = False

    def configure_ddp(self) -> None:
        """The module gets no DistributedDataParallel."""

    def setup(self, trainer: Any) -> None:
        super().setup(trainer)
        saved, self._saved = self._saved, None
        if trainer.state.fn == TrainerFn.FITTING:
            self.outer = outer.Outer(self.lightning_module, self._config, optimizer=self.optimizers, local=self._local)
            if saved is not None:
                self.outer.load_state_dict(saved)

    def optimizer_step(self, *arguments: Any, **named: Any) -> Any:
        self._is_uncounted = self._ranks_differ = True
        return super().optimizer_step(*arguments, **named)

    def on_train_batch_start(self, batch: Any, batch_idx: int) -> None:
        self._count()

    def on_validation_start(self) -> None:
        self._count()
        self._flush()

    def on_train_end(self) -> None:
        self._flush()

    def lightning_module_state_dict(self) -> dict[str, Any]:
        if not self.lightning_module.trainer.interrupted:  # After an exception the other ranks may be anywhere.
            self._count()
            self._flush()
        return super().lightning_module_state_dict()

    def save_checkpoint(self, checkpoint: dict[str, Any], *arguments: Any, **named: Any) -> None:
        if self.outer is not None and self.is_global_zero and "optimizer_states" in checkpoint:
            checkpoint[_KEY] = self.outer.state_dict()
        super().save_checkpoint(checkpoint, *arguments, **named)

    def load_model_state_dict(self, checkpoint: Mapping[str, Any], *arguments: Any, **named: Any) -> None:
        self._saved = checkpoint.get(_KEY)
        super().load_model_state_dict(checkpoint, *arguments, **named)

    def teardown(self) -> None:
        steps, self.outer = self.outer, None
        if steps is not None:
            self.stats = steps.stats()
            steps.close()
        super().teardown()

    def _count(self) -> None:
        is_uncounted, self._is_uncounted = self._is_uncounted, False
        if self.outer is not None and is_uncounted:
            self.outer.step()

    def _flush(self) -> None:
        ranks_differ, self._ranks_differ, self._is_uncounted = self._ranks_differ, False, False
        if self.outer is not None and ranks_differ:
            self.outer.flush()
