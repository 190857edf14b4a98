"""What outer steps need of a framework's model."""

from __future__ import annotations

import abc
from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from .._core.communicator import Comm, Tensor
from .._core.states import numpy_room
from .shared_moments import SecondMoments

ABOUT = "about the outer steps"  # a key of states; the other keys are names of tensors


class Vector(Protocol):
    """Trained weights as one array in host memory. Between exchanges it holds the last weights that were finite."""

    tensor: Tensor
    values: Any

    def read(self) -> None: ...

    def write(self) -> None: ...

    def read_due(self) -> None:
        """Reads at least what the next mix needs, if that is no flush."""

    def write_due(self) -> None:
        """Writes at least what the mix has changed."""

    def is_finite(self) -> bool: ...


class Weights(abc.ABC):
    """A framework's model."""

    shard = ""  #: names the part of the model that this rank has, unless the rank has all of the model

    def room(self, size: int) -> Any:
        """A new array of bytes, for the framework's checkpoints."""
        return numpy_room(size)

    @abc.abstractmethod
    def layout(self) -> dict[str, str]:
        """The type and shape of each weight that is trained now, by its name."""

    @abc.abstractmethod
    def register(self, comm: Comm) -> Sequence[Vector]:
        """Collective. Vectors for the weights that are trained now."""

    @abc.abstractmethod
    def have_changed(self) -> bool:
        """Whether weights were frozen, unfrozen, replaced or cast since `register`."""

    @abc.abstractmethod
    def were_loaded(self, *, forgets: bool = True) -> bool:
        """Whether the program has loaded other values since the last call of this method that forgets."""

    @abc.abstractmethod
    def are_finite(self) -> bool: ...

    @abc.abstractmethod
    def checksum(self) -> int:
        """Of all elements of the trained weights."""

    @abc.abstractmethod
    def share(self, comm: Comm, root: int, *, trained: bool, takes: bool = True) -> None:
        """Collective. Ranks that pass `takes` get those weights of rank `root` that no vector holds, and with `trained`
        all the others, too."""

    @abc.abstractmethod
    def finish_flush(self, comm: Comm) -> None:
        """Collective. All ranks get the same values of what changes in training without being trained."""

    def finish_flush_among_survivors(self) -> None:  # noqa: B027
        """Takes the place of `finish_flush` once a rank has failed under on_failure=continue."""

    @abc.abstractmethod
    def clear_moments(self) -> None:
        """Removes NaN and Inf from the optimiser, if it is known."""

    @abc.abstractmethod
    def second_moments(self) -> SecondMoments:
        """Of the registered weights."""

    def learning_rate(self) -> float:
        """The optimiser's present one, or 0 if that is unknown."""
        return 0

    def keep_spare_buffers(self) -> None:  # noqa: B027
        """Under gossip, before each exchange of finite weights."""

    def restore_spare_buffers(self) -> None:  # noqa: B027
        """Under gossip, after a NaN. Without this method the buffers stay spoilt until the next flush."""

    # ---- For frameworks whose programs freeze trained weights for a while --------------------------------------------

    def have_rested(self, steps: int, period: float) -> bool:
        """Before an exchange, after `steps` steps of training. Returns whether some of the registered weights have been
        frozen for `period` steps. If all ranks find such weights, the trained weights change."""
        return False

    def agree(self, comm: Comm) -> None:  # noqa: B027
        """Collective, after a change. Weights that any rank has trained count as trained on all ranks."""

    def about(self) -> dict[str, Any]:
        """What a saved state must know of the trained weights, as JSON."""
        return {}

    def resume(self, about: Mapping[str, Any]) -> None:  # noqa: B027
        """Before a state is loaded."""

    def expect_no_averaging(self) -> None:  # noqa: B027 (most frameworks refuse it earlier)
        """Refuses a model whose gradients the framework averages. Called only if all ranks have made the same steps."""
