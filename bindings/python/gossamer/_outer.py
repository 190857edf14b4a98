"""Outer steps for a module of PyTorch."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NoReturn

import torch

from ._closing import Closing
from ._communicator import Comm, Stats
from ._errors import Error, Status, refuse
from ._groups import OUTER_DEFAULTS, with_defaults
from ._vectors import trained_parameters, vectors_of


class Outer(Closing):
    """Ranks train their own copies of a module, and exchange now and then how far they have moved (docs/outer.md):

        outer = gossamer.torch.Outer(model, "every=30 codec=int4")
        for batch in batches:
            ...
            optimizer.step()
            outer.step()
        outer.flush()

    module: not inside DistributedDataParallel. Its parameters that require gradients become rank 0's; others, and
    buffers, stay each rank's own. config: see docs/configuration.md; unless it says otherwise, with
    `mixing=mean outer=nesterov:rate=1,momentum=0.75`. group: as for `Comm`. All ranks make it together.
    """

    def __init__(self, module: torch.nn.Module, config: str = "every=30 codec=int4", group: Any = None) -> None:
        parameters = list(trained_parameters(module, "Outer").values())
        self.comm = Comm(with_defaults(config, **OUTER_DEFAULTS), group)
        self._vectors = vectors_of(self.comm, "parameters", parameters)
        for vector in self._vectors:
            vector.broadcast()
        self.flush()

    def step(self) -> None:
        """After each step of the optimiser, equally often on all ranks. If an exchange meets NaN or Inf, it is left
        out, and all ranks raise an Error of the status NUMERIC, after which the training may go on."""
        due = [vector for vector in self._vectors if vector.tensor.mix_is_due()]
        for vector in due:
            vector.read()
        not_finite = None
        for request in [vector.tensor.imix(vector.values) for vector in self._vectors]:
            try:
                request.wait()
            except Error as error:
                if error.status != Status.NUMERIC:
                    raise
                not_finite = error
        for vector in due:
            if not_finite is None or bool(vector.values.isfinite().all()):
                vector.write()
        if not_finite is not None:
            raise not_finite

    def flush(self) -> None:
        """Gives all ranks the same parameters, their mean as far as the codec carries it: before the model is
        evaluated, and after the last step."""
        for vector in self._vectors:
            vector.tensor.flush_next_mix()
        self.step()

    def state_dict(self) -> dict[str, bytes]:
        """The common model, its momentum and this rank's residuals. Each rank saves its own, with its own module."""
        return {vector.tensor.name: vector.tensor.save() for vector in self._vectors}

    def load_state_dict(self, state: Mapping[str, bytes]) -> None:
        """Restores what `state_dict` has returned. Load the module's state after this object is made, too."""
        names = [vector.tensor.name for vector in self._vectors]
        if sorted(state) != sorted(names):
            refuse(f"the checkpoint has {', '.join(state) or 'nothing'}, and the module has {', '.join(names)}")
        for vector in self._vectors:
            vector.tensor.load(state[vector.tensor.name])

    def stats(self) -> Stats:
        """Bytes and times so far, on this rank."""
        return self.comm.stats()

    def close(self) -> None:
        """After the last step. Does not flush."""
        self.comm.close()

    def __getstate__(self) -> NoReturn:
        refuse("an Outer has connections, which cannot be pickled: save its state_dict()")
