"""After which local steps the library has something to do."""

from __future__ import annotations

import dataclasses
import itertools

from .._core.communicator import Comm


@dataclasses.dataclass(frozen=True)
class Turns:
    """Tells what `Tensor.mix_is_due` would tell, for a newcomer that has no states of the tensors yet."""

    every: int
    every_from: int
    fragments: int
    late: int

    @classmethod
    def of(cls, comm: Comm) -> Turns:
        return cls(*(int(comm.config_value(field.name)) for field in dataclasses.fields(cls)))

    @property
    def are_in_fragments(self) -> bool:
        """Whether the members' weights differ even after an exchange."""
        return self.fragments > 1 or self.late > 0

    def steps_until_due(self, made: int) -> int:
        """After `made` local steps: how many more end with a call that begins or applies an exchange."""
        return next(more for more in itertools.count(1) if self.is_due_after(made + more))

    def is_due_after(self, steps: int) -> bool:
        return steps <= self.every_from or self._begins_after(steps) or self._begins_after(steps - self.late)

    def _begins_after(self, steps: int) -> bool:
        turns_left, rest = divmod((self.every_from - steps) % self.every, self.every // self.fragments)
        return steps > self.every_from and rest == 0 and turns_left < self.fragments
