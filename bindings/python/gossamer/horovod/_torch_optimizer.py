"""Horovod's DistributedOptimizer, as hooks on the program's own optimiser."""

from __future__ import annotations

import collections
import contextlib
import sys
import traceback
from collections.abc import Iterable, Iterator
from typing import Any, Optional

import torch

from .._core.errors import refuse
from ._compression import codec_of
from ._job import Average, ProcessSet, Sum, global_process_set
from ._torch_gradients import Gradients, Settings


class _Steps(Gradients):
    """Decides when an optimiser's gradients are exchanged: before step(), unless the script has done so itself."""

    _skips = False

    def synchronize(self) -> None:
        """Waits until the gradients are averaged. Call it after backward(), before you clip or unscale gradients."""
        self._exchange()

    @contextlib.contextmanager
    def skip_synchronize(self) -> Iterator[None]:
        """Within this context step() does not average the gradients again after `synchronize`."""
        self._skips = True
        try:
            yield
        finally:
            self._skips = False

    def set_backward_passes_per_step(self, passes: int) -> None:
        """Changes the number of backward passes that are accumulated before a step."""
        self._settings = self._settings._replace(passes=passes)

    def _before_step(self, optimizer: Any, arguments: tuple[Any, ...], named: dict[str, Any]) -> Any:
        if _is_in_own_step(optimizer):
            return None
        closure = arguments[1] if len(arguments) > 1 else named.get("closure")
        if closure is None:
            return self._prepare_step()

        def averaged() -> Any:
            loss = closure()
            self._prepare_step()
            return loss

        return arguments[:1], {**named, "closure": torch.compiler.disable(averaged)}

    def _prepare_step(self) -> None:
        if self._skips and not self._are_averaged:
            refuse("skip_synchronize() is for a step after optimizer.synchronize(), which has not been called")
        if not self._skips:
            self._exchange(is_repeated=self._are_averaged)
        self._are_averaged = False


def _is_in_own_step(optimizer: Any) -> bool:
    """For a hook: whether a subclass's step() has called that of its base, for which PyTorch calls hooks again."""
    methods = (frame for frame, _ in traceback.walk_stack(sys._getframe()) if "self" in frame.f_code.co_varnames)
    own = [frame.f_code for frame in methods if frame.f_locals.get("self") is optimizer]
    return bool(own) and own[0] in own[1:]


def _names_of(optimizer: Any, named_parameters: Optional[Iterable[tuple[str, Any]]]) -> dict[Any, str]:
    if named_parameters is None:
        return {}
    named = list(named_parameters)
    if not all(isinstance(each, tuple) for each in named):
        refuse("named_parameters must be pairs of a name and a parameter, as model.named_parameters() gives them")
    twice = [name for name, count in collections.Counter(name for name, _ in named).items() if count > 1]
    if twice:
        refuse(f"named_parameters has these names more than once: {', '.join(twice)}")
    names = {parameter: name for name, parameter in named}
    nameless = sum(parameter not in names for group in optimizer.param_groups for parameter in group["params"])
    if nameless:
        refuse(f"named_parameters lacks {nameless} of the optimiser's parameters")
    return names


def DistributedOptimizer(
    optimizer: Any,
    named_parameters: Optional[Iterable[tuple[str, Any]]] = None,
    compression: Optional[str] = None,
    backward_passes_per_step: int = 1,
    op: str = Average,
    gradient_predivide_factor: float = 1.0,
    num_groups: int = 0,
    groups: Any = None,
    sparse_as_dense: bool = False,
    process_set: ProcessSet = global_process_set,
) -> Any:
    """Returns the same optimiser, whose step() now averages the gradients first. All ranks call this together.

    The optimiser gains Horovod's synchronize(), skip_synchronize() and set_backward_passes_per_step(). Its attribute
    `gossamer` has the codecs' state_dict() and load_state_dict(), stats() and close().

    named_parameters: model.named_parameters(), for the names in errors and in saved states.
    compression: hvd.Compression.none, hvd.Compression.fp16, or any codec, such as "int8".
    backward_passes_per_step: how many backward passes are accumulated before the gradients leave.
    op: hvd.Average or hvd.Sum.
    sparse_as_dense: True makes sparse gradients dense, so that the codec compresses them. Otherwise the ranks gather
    each other's rows, uncompressed.
    process_set: the ranks that average with each other.
    gradient_predivide_factor, num_groups, groups: tune how Horovod sends gradients, and have no effect here.
    """
    if not hasattr(torch.Tensor, "register_post_accumulate_grad_hook"):
        refuse(f"DistributedOptimizer needs PyTorch 2.1 or later, and this is {torch.__version__}")
    if hasattr(optimizer, "gossamer"):
        refuse("the optimiser is distributed already, and would average twice")
    if isinstance(optimizer, torch.optim.LBFGS):
        refuse("LBFGS decides by each rank's own loss how often it needs gradients, so ranks would wait for each other")
    if op not in (Average, Sum) or backward_passes_per_step < 1:
        refuse(f"op is {op!r}, backward_passes_per_step {backward_passes_per_step}: Average or Sum, and 1 or more")
    names, codec = _names_of(optimizer, named_parameters), codec_of(compression)
    if process_set.included() is False:
        optimizer.synchronize, optimizer.skip_synchronize = lambda: None, contextlib.nullcontext
        return optimizer
    makes_dense = sparse_as_dense and not isinstance(optimizer, torch.optim.SparseAdam)
    settings = Settings(f"codec={codec}" if codec else "", op, backward_passes_per_step, makes_dense)
    steps = optimizer.gossamer = _Steps(optimizer, names, settings, process_set)
    if steps.comm.size > 1:  # as in Horovod, a single rank trains as with the plain optimiser
        optimizer.register_step_pre_hook(torch.compiler.disable(steps._before_step))
    optimizer.synchronize = torch.compiler.disable(steps.synchronize)
    optimizer.skip_synchronize = steps.skip_synchronize
    optimizer.set_backward_passes_per_step = steps.set_backward_passes_per_step
    return optimizer
