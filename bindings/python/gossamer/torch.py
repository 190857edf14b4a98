"""PyTorch's DistributedDataParallel with compressed gradients:

    state = gossamer.torch.State(ddp.module, "codec=int8")
    ddp.register_comm_hook(state, gossamer.torch.hook)

Or, without DistributedDataParallel, local steps with an exchange now and then: see `Outer`. With ranks that die and
join: see `Group`.

Importing this module also makes torch.distributed.init_process_group("gossamer") work, as PyTorch 2 does by itself.
"""

# No annotations from __future__: DistributedDataParallel reads those of `hook`.
import ctypes
import fnmatch
from collections.abc import Mapping, Sequence
from typing import Any, NoReturn, Optional

import torch
import torch.distributed as dist

import gossamer_torch

from ._arrays import View
from ._buckets import SMALL, BackwardErrors, gradients, real_form
from ._closing import Closing
from ._communicator import Comm, Stats, Tensor
from ._errors import ArgumentError, check, refuse
from ._finisher import Finisher
from ._library import library
from ._members import Group as Group
from ._outer import Outer as Outer


class State(Closing):
    """What `hook` needs: a communicator, and a tensor for each parameter, named as in the module.

    module: the one inside DistributedDataParallel. config: see docs/configuration.md. group: a process group; None: all
    ranks. codecs: for parameters by name, {"*.embedding.weight": "topk:ratio=0.01", "*": "int8"}; the first pattern
    that fits counts, and the codec in `config` for parameters that none fits. What a codec does not take goes
    uncompressed. All ranks make the state together. Steps whose gradients are not finite become NaN on all ranks
    (nonfinite=spread), which GradScaler skips.
    """

    def __init__(
        self,
        module: torch.nn.Module,
        config: str = "",
        group: Any = None,
        *,
        codecs: Optional[Mapping[str, str]] = None,
    ) -> None:
        if "nonfinite=" not in config:
            config += " nonfinite=spread"
        # Kept, since buckets say by the parameters' ids which gradients they hold.
        self._parameters = {name: each for name, each in module.named_parameters() if each.requires_grad}
        codec_of = _codecs_by_name(list(self._parameters), codecs or {})
        self.comm = Comm(config, dist.group.WORLD if group is None else group)
        large = [name for name, parameter in self._parameters.items() if parameter.numel() >= SMALL]
        forms = {name: (View(0, *real_form(self._parameters[name])), codec_of.get(name)) for name in large}
        made = _register(self.comm, forms)
        self._tensors = {id(self._parameters[name]): tensor for name, tensor in made.items()}
        self._finisher = Finisher()
        self._errors = BackwardErrors()

    def state_dict(self) -> dict[str, bytes]:
        """What the codecs remember on this rank, for a checkpoint: each rank saves its own."""
        return {tensor.name: tensor.save() for tensor in self._tensors.values()}

    def load_state_dict(self, state: dict[str, bytes]) -> None:
        """Restores what `state_dict` has returned, for the same module and config. On another number of ranks see
        docs/python.md."""
        for tensor in self._tensors.values():
            if tensor.name not in state:
                refuse(f"the checkpoint has nothing for '{tensor.name}', but for {', '.join(state) or 'no tensor'}")
            tensor.load(state[tensor.name])

    def stats(self) -> Stats:
        """Bytes and times so far, on this rank."""
        return self.comm.stats()

    def close(self) -> None:
        """After the last step."""
        self._finisher.close()
        self.comm.close()

    def __getstate__(self) -> NoReturn:
        refuse("a State has connections, which cannot be pickled: save its state_dict()")

    def _start(self, bucket: dist.GradBucket) -> torch.futures.Future:
        buffer = bucket.buffer()
        if buffer.is_sparse:
            refuse("sparse gradients cannot be averaged by the hook: use Embedding(sparse=False)")
        large = []
        small = []
        for parameter, gradient in gradients(bucket):
            tensor = self._tensors.get(id(parameter))
            if tensor is not None:
                large.append((tensor, gradient))
            elif parameter.numel() < SMALL:
                small.append(gradient)
            else:
                refuse("the model has parameters that the State has not: make it from the module inside the model")
        together = torch.cat([gradient.reshape(-1) for gradient in small]) if small else None
        stream = None
        if buffer.is_cuda:
            stream = torch.cuda.current_stream(buffer.device)
            stream.synchronize()  # the library reads what the stream has written: the gradients, and `together`
        requests = [tensor.iallreduce(gradient, "mean") for tensor, gradient in large]
        if together is not None:
            requests.append(self.comm.iallreduce(together, "mean", codec="identity"))

        def end() -> torch.Tensor:
            for request in requests:
                request.wait()
            if together is not None:
                for gradient, value in zip(small, together.split([gradient.numel() for gradient in small])):
                    gradient.copy_(value.view_as(gradient))
            return buffer

        return self._errors.watch(self._finisher.future(end, stream), bucket)


def _register(comm: Comm, forms: Mapping[str, tuple[View, Optional[str]]]) -> dict[str, Tensor]:
    """Uncompressed if the codec does not take the parameter. Halves find out which ones, and all ranks the same."""
    try:
        return comm._register(forms)
    except ArgumentError:
        if all(codec is None for _, codec in forms.values()):
            raise
    if len(forms) == 1:
        return comm._register({name: (form, "identity") for name, (form, _) in forms.items()})
    items = list(forms.items())
    middle = len(items) // 2
    return {**_register(comm, dict(items[:middle])), **_register(comm, dict(items[middle:]))}


def _check_codec(spec: str) -> None:
    """Raises what is wrong with a codec whatever the parameter."""
    one = ctypes.c_float()
    dims = (ctypes.c_size_t * 1)(1)
    size = ctypes.c_size_t()
    place = ctypes.byref(one)
    check(library.goss_codec_apply(spec.encode(), place, place, 1, dims, 0, ctypes.byref(size)))


def _codecs_by_name(names: Sequence[str], codecs: Mapping[str, str]) -> dict[str, str]:
    """For each name the codec of the first pattern that fits it."""
    found: dict[str, str] = {}
    for pattern, codec in codecs.items():
        _check_codec(codec)
        fitting = fnmatch.filter(names, pattern)
        if not fitting:
            some = ", ".join(names[:20]) + (", …" if len(names) > 20 else "")
            refuse(f"codecs has '{pattern}', which fits no parameter of the module: it has {some or 'none'}")
        for name in fitting:
            found.setdefault(name, codec)
    return found


def hook(state: State, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
    """For DistributedDataParallel.register_comm_hook: the mean of the gradients over all ranks."""
    return state._start(bucket)


gossamer_torch.register()
