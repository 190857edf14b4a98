"""The exchange of an optimiser's gradients: large ones leave when backward() has made them, the others with step()."""

from __future__ import annotations

import collections
import hashlib
import weakref
from collections.abc import Sequence
from typing import Any, NamedTuple

import torch

from .._checks.call_order import first_disagreement
from .._checks.replicas import EVERY_STEPS, checksum_of, difference, fingerprint, real, reals, torch_checksums
from .._core.arrays import View
from .._core.errors import refuse
from .._core.requests import Request
from .._torch.buckets import real_form
from .._torch.small import reduce_together
from .._torch.states import tensor_room
from .._training.tensors import SMALL, Tensors
from ._job import ProcessSet, Sum
from ._torch_sparse import reduce_sparse, without_entries

_instances: weakref.WeakSet[Gradients] = weakref.WeakSet()
_INTEGERS = {2: torch.int16, 4: torch.int32, 8: torch.int64}  # by their bytes


class Settings(NamedTuple):
    """The arguments of DistributedOptimizer."""

    config: str
    op: str
    passes: int
    makes_dense: bool  # sparse gradients


class _Sent(NamedTuple):
    """A copy of a gradient that is under way. The program's own gradient stays as backward() has left it."""

    request: Request
    copy: torch.Tensor  # gets the result
    gradient: torch.Tensor
    version: int  # which PyTorch raises for most writes, but not for those of GradScaler or through `.data`
    fingerprint: int | torch.Tensor

    def is_outdated_by(self, gradient: Any) -> bool:
        if gradient is not self.gradient or gradient._version != self.version:
            return True
        return bool(_fingerprint(_dense(gradient).to(self.copy.device)) != self.fingerprint)


class Gradients(Tensors):
    """The communicator of a DistributedOptimizer, `comm`, and what its codecs remember."""

    def __init__(self, optimizer: Any, names: dict[Any, str], settings: Settings, process_set: ProcessSet) -> None:
        super().__init__(process_set._connect(f"nonfinite=spread {settings.config}", self))
        self._optimizer = weakref.proxy(optimizer)  # so that the hooks end with the optimiser
        self._names = names
        self._settings = settings
        self._process_set = process_set
        number = process_set._connections_made
        self._call = "optimizer.step()" if number == 1 else f"step() of DistributedOptimizer number {number}"
        self._hooked: set[Any] = set()
        self._passes_made: collections.Counter[Any] = collections.Counter()  # by parameter
        self._sent: dict[Any, _Sent] = {}
        self._sparse_dims: dict[Any, int] = {}  # of the parameters that have had sparse gradients
        self._layout: list[Any] = []  # the trained parameters, as `_digest` describes them
        self._digest = _digest_of([])
        self._registered = ""  # the digest at the last registration in a step
        self._exchanges = 0
        self._are_averaged = False  # no gradient has come since the last exchange
        if self.comm.size > 1:
            self._register(self._trained())
            _instances.add(self)

    def _room(self, size: int) -> torch.Tensor:
        return tensor_room(size)

    def _exchange(self, is_repeated: bool = False) -> None:
        """Replaces the gradients by their means. A missing gradient counts as zeros, since other ranks may have one.
        is_repeated: whether this rank has made no backward pass since it has exchanged the gradients of this step."""
        if self.comm.size == 1:
            return
        trained = self._trained()
        notes = self._meet(trained, is_repeated)
        repeated = {note["repeated"] for note in notes}
        if None not in repeated and len(repeated) == 1:  # All ranks still have the result.
            return
        if None not in repeated and self._settings.op == Sum:
            refuse(
                "step() would sum the gradients a second time under op=hvd.Sum: after optimizer.synchronize() call it "
                "within optimizer.skip_synchronize()"
            )
        if self._registered != self._digest:
            self._registered = ""  # A registration that fails may have closed tensors.
            self._register(trained)
            self._registered = self._digest
        sparse = self._sparse_among(trained, notes)
        dense = [parameter for parameter in trained if parameter not in sparse]
        for parameter in dense:
            if parameter.grad is None and parameter not in self._sent:
                parameter.grad = torch.zeros_like(parameter)
            if parameter.numel() >= SMALL and parameter not in self._sent:
                self._send(parameter)
        sent, self._sent = self._sent, {}
        self._passes_made.clear()
        self._exchanges += 1
        results = {parameter: _dense(parameter.grad) for parameter in dense if parameter not in sent}
        reduce_together(self.comm, reals(results.values()), self._settings.op)
        for parameter, dims in sparse.items():
            mine = without_entries(parameter, dims) if parameter.grad is None else parameter.grad
            parameter.grad = reduce_sparse(self.comm, mine, self._settings.op)
        for parameter, each in sent.items():
            each.request.wait()
            results[parameter] = each.copy
        _expect_unchanged(notes)
        for parameter, result in results.items():
            _store(parameter, result)
        self._are_averaged = True
        _expect_same_weights(notes)

    def _trained(self) -> list[Any]:
        """A script may add, freeze or unfreeze parameters at any time. The order is that of the names, since the order
        within an optimiser that was made from a set differs between ranks."""
        held = [parameter for group in self._optimizer.param_groups for parameter in group["params"]]
        for parameter in held:
            if parameter not in self._names:
                self._names[parameter] = f"parameter {len(self._names)}"
        trained = {id(parameter) for parameter in held if parameter.requires_grad}
        return [parameter for parameter in self._names if id(parameter) in trained]

    def _compared(self) -> list[Any]:
        """The parameters whose checksums travel in this step. Trained ones of other optimisers may be a rank's own."""
        if self._exchanges % EVERY_STEPS != 0:
            return []
        held = {parameter for group in self._optimizer.param_groups for parameter in group["params"]}
        return [parameter for parameter in self._names if parameter in held or not parameter.requires_grad]

    def _meet(self, trained: Sequence[Any], is_repeated: bool) -> list[Any]:
        """The step is matched like the script's other calls, so that a rank in another call is an error at once.
        Returns what the ranks say of their gradients. If this fails, the step has not begun."""
        layout = [(id(each), each.shape, each.dtype) for each in trained]
        if layout != self._layout:
            self._layout, self._digest = layout, _digest_of(self._forms_of(trained))
        local = [(self._names[each], each.grad) for each in trained if each not in self._sent]
        note = {
            "forms": self._digest,
            "changed": [self._names[each] for each, sent in self._sent.items() if sent.is_outdated_by(each.grad)],
            "missing": [name for name, gradient in local if gradient is None],
            "sparse": {name: each.sparse_dim() for name, each in local if each is not None and each.is_sparse},
            "repeated": checksum_of(_dense(each) for _, each in local if each is not None) if is_repeated else None,
            "checksums": {self._names[each]: torch_checksums([each]) for each in self._compared()},
        }
        notes = self._process_set._meet(self._call, note)
        if any(each["forms"] != note["forms"] for each in notes):
            found = first_disagreement(self._process_set._meet(self._call, self._forms_of(trained)))
            refuse(f"among the trained parameters {found}: add, freeze and cast parameters on all ranks alike")
        return notes

    def _forms_of(self, trained: Sequence[Any]) -> list[str]:
        return [f"'{self._names[each]}' of {list(each.shape)} {each.dtype}" for each in trained]

    def _sparse_among(self, trained: Sequence[Any], notes: Sequence[Any]) -> dict[Any, int]:
        """The parameters whose gradients stay sparse, with their sparse dimensions: no rank has a dense one."""
        if self._settings.makes_dense:
            return {}
        dims = {name: count for note in notes for name, count in note["sparse"].items()}
        if not (dims or self._sparse_dims or isinstance(self._optimizer, torch.optim.SparseAdam)):
            return {}
        not_dense = set.intersection(*({*note["missing"], *note["sparse"]} for note in notes))
        for parameter in trained:
            if self._names[parameter] in dims:
                self._sparse_dims[parameter] = dims[self._names[parameter]]
            elif isinstance(self._optimizer, torch.optim.SparseAdam):  # which takes no dense zeros
                self._sparse_dims.setdefault(parameter, 1)
        sparse = [each for each in trained if each in self._sparse_dims and self._names[each] in not_dense]
        return {parameter: self._sparse_dims[parameter] for parameter in sparse}

    def _register(self, trained: Sequence[Any]) -> None:
        """Collective if a parameter is new or has been cast."""
        self._tensors_for({self._names[each]: (_form_of(each), None) for each in trained if each.numel() >= SMALL})
        for parameter in trained:
            if parameter not in self._hooked:
                self._hooked.add(parameter)
                hook = parameter.register_post_accumulate_grad_hook(_weakly(self._on_gradient))
                weakref.finalize(self, hook.remove)

    def _on_gradient(self, parameter: Any) -> None:
        self._are_averaged = False
        if len(_instances) > 1 and any(parameter in other._hooked for other in _instances if other is not self):
            return  # the gradient may be meant for the other optimiser: each sends it in its own step
        if parameter in self._sent:
            raise AssertionError(
                f"'{self._names[parameter]}' has got more than backward_passes_per_step={self._settings.passes} "
                "gradients before step(): raise that number, or call optimizer.synchronize() after a backward pass "
                "whose step may be skipped, as by GradScaler"
            )
        self._passes_made[parameter] += 1
        if parameter.numel() < SMALL:
            return
        can_leave = self._fits(self._names[parameter], _form_of(parameter))
        stays_sparse = parameter.grad.is_sparse and not self._settings.makes_dense
        if can_leave and not stays_sparse and self._passes_made[parameter] == self._settings.passes:
            self._send(parameter)

    def _send(self, parameter: Any) -> None:
        gradient = parameter.grad
        copy = gradient.detach().to_dense().clone(memory_format=torch.contiguous_format)
        before = _fingerprint(copy)
        request = self._tensors[self._names[parameter]].iallreduce(real(copy), self._settings.op)
        self._sent[parameter] = _Sent(request, copy, gradient, gradient._version, before)


def _expect_unchanged(notes: Sequence[Any]) -> None:
    for rank, note in enumerate(notes):
        if note["changed"]:
            refuse(
                f"the gradient of '{note['changed'][0]}' was changed while it was averaged, on rank {rank}: after "
                "backward() call optimizer.synchronize(), before you clip, unscale or zero gradients"
            )


def _expect_same_weights(notes: Sequence[Any]) -> None:
    names = [name for name in notes[0]["checksums"] if all(name in note["checksums"] for note in notes)]
    found = difference(names, [[each for name in names for each in note["checksums"][name]] for note in notes])
    if found:
        refuse(
            f"{found}, and averaged gradients never bring them together: call "
            "hvd.broadcast_parameters(model.state_dict(), root_rank=0), and give all ranks the same learning rate"
        )


def _digest_of(forms: Sequence[str]) -> str:
    return hashlib.sha256("\n".join(forms).encode()).hexdigest()


def _form_of(parameter: Any) -> View:
    return View(0, *real_form(parameter))


def _dense(gradient: torch.Tensor) -> torch.Tensor:
    return gradient.detach().to_dense() if gradient.is_sparse else gradient.detach().contiguous()


def _fingerprint(dense: torch.Tensor) -> int | torch.Tensor:
    """Exact, also for NaN, and changed by scaling or clipping any element. A device adds up the bits as integers, and
    keeps the sum, so that the backward pass need not wait for it."""
    if dense.is_cpu:
        return fingerprint(dense)
    numbers = real(dense)
    return numbers.view(_INTEGERS[numbers.element_size()]).sum(dtype=torch.int64)


def _store(parameter: Any, result: torch.Tensor) -> None:
    if parameter.grad.is_sparse:
        parameter.grad = result
    elif parameter.grad.data_ptr() != result.data_ptr():
        parameter.grad.detach().copy_(result)


def _weakly(method: Any) -> Any:
    """A hook that does not keep the method's object alive."""
    weak = weakref.WeakMethod(method)

    def hook(parameter: Any) -> None:
        if (alive := weak()) is not None:
            alive(parameter)

    return hook
