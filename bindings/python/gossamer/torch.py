"""PyTorch's DistributedDataParallel with compressed gradients:

    state = gossamer.torch.State(ddp.module, "codec=int8")
    ddp.register_comm_hook(state, gossamer.torch.hook)

Or, without DistributedDataParallel, local steps with an exchange now and then: see `Outer`. With ranks that die and
join: see `Group`. For models that `fully_shard` has sharded: see `ShardedState`.

Importing this module also makes torch.distributed.init_process_group("gossamer") work, as PyTorch 2 does by itself.
"""

# No annotations from __future__: DistributedDataParallel reads those of `hook`.
from collections.abc import Mapping
from typing import Any, NoReturn, Optional

import torch
import torch.distributed as dist

import gossamer_torch

from ._alike import find_drift, is_check_due
from ._arrays import View
from ._buckets import BackwardErrors, gradients, is_in_backward, real_form
from ._closing import Closing
from ._communicator import Comm, Stats
from ._errors import ArgumentError, Error, Status, refuse
from ._finisher import Finisher
from ._members import Group as Group
from ._outer import Outer as Outer
from ._sharded import ShardedState as ShardedState
from ._tensors import SMALL, codecs_by_name, register


def _stale(change: str) -> Error:
    cure = "wrap the module in a new DistributedDataParallel, and make a new State from the module inside it"
    return ArgumentError(Status.ARGUMENT, f"{change}: {cure}")


class State(Closing):
    """What `hook` needs to average a module's gradients: a communicator, and a tensor for each large parameter.

    All ranks make the state together, and register it on their DistributedDataParallel (docs/python.md)::

        state = gossamer.torch.State(ddp.module, "codec=int8")
        ddp.register_comm_hook(state, gossamer.torch.hook)

    If the gradients of one rank are not finite, the gradients of all ranks become NaN (`nonfinite=spread`), and a
    GradScaler skips the step. The ranks compare their parameters every 100 steps; `backward()` raises an `Error` that
    names a parameter and a rank if they have drifted apart.

    Args:
        module: The model inside DistributedDataParallel.
        config: Settings as text (docs/configuration.md).
        group: The process group of the DistributedDataParallel. The default is all ranks.
        codecs: Codecs by the names of parameters, as `{"*.embedding.weight": "topk:ratio=0.01", "*": "int8"}`. The
            first pattern that fits counts. Other parameters get the codec in `config`. A parameter whose shape the
            codec does not take goes uncompressed.

    Attributes:
        comm: The `gossamer.Comm` that carries the gradients.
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
        codec_of = codecs_by_name(list(self._parameters), codecs or {})
        self.comm = Comm(config, dist.group.WORLD if group is None else group)
        large = [name for name, parameter in self._parameters.items() if parameter.numel() >= SMALL]
        forms = {name: (View(0, *real_form(self._parameters[name])), codec_of.get(name)) for name in large}
        made = register(self.comm, forms)
        self._tensors = {id(self._parameters[name]): tensor for name, tensor in made.items()}
        self._finisher = Finisher()
        self._errors = BackwardErrors()
        self._module = module
        self._averaged: set[int] = set()  # the ids of the parameters in this backward pass's buckets so far
        self._passes = 0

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

    def _find_mistake(self) -> Optional[Error]:
        """DistributedDataParallel relies on what nothing else checks: that it knows all parameters, and that all ranks
        change them alike."""
        averaged, self._averaged = self._averaged, set()
        parameters = {name: each for name, each in self._module.named_parameters() if each.requires_grad}
        own = getattr(self._module, "_ddp_params_and_buffers_to_ignore", ())
        for name, parameter in parameters.items():
            if id(parameter) not in averaged and parameter is not self._parameters.get(name) and name not in own:
                return _stale(f"'{name}' was unfrozen, added or replaced, and its gradient is not averaged")
        self._passes += 1
        if is_check_due(self._passes - 1):
            alike = {name: each for name, each in parameters.items() if id(each) in averaged}
            for sentence in find_drift(self.comm, alike if is_in_backward() else None).values():
                return Error(
                    Status.MISMATCH,
                    f"{sentence}, and averaged gradients never bring them together. Load checkpoints on all ranks, and "
                    "give all ranks the same optimiser and learning rate",
                )
        return None

    def _start(self, bucket: dist.GradBucket) -> torch.futures.Future:
        buffer = bucket.buffer()
        if buffer.is_sparse:
            refuse("sparse gradients cannot be averaged by the hook: use Embedding(sparse=False)")
        parts = gradients(bucket)
        self._averaged.update(id(parameter) for parameter, _ in parts)
        mistake = self._find_mistake() if bucket.is_last() else None
        large = []
        small = []
        for parameter, gradient in parts:
            tensor = self._tensors.get(id(parameter))
            if tensor is not None and (tensor.dtype, tensor.shape) != real_form(parameter):
                mistake = _stale(f"'{tensor.name}' was cast or resized since the State was made")
            elif tensor is not None:
                large.append((tensor, gradient))
            elif parameter.numel() < SMALL:
                small.append(gradient)
            else:
                names = [f"'{name}'" for name, each in self._module.named_parameters() if each is parameter]
                mistake = _stale(f"the model has {[*names, 'parameters'][0]}, which the State has not")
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
            if mistake is not None:
                raise mistake  # only from here an error reaches backward() with its type
            if together is not None:
                for gradient, value in zip(small, together.split([gradient.numel() for gradient in small])):
                    gradient.copy_(value.view_as(gradient))
            return buffer

        return self._errors.watch(self._finisher.future(end, stream), bucket)


def hook(state: State, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
    """The communication hook: pass it to `DistributedDataParallel.register_comm_hook`, with a `State`. It replaces the
    gradients by their mean over all ranks."""
    return state._start(bucket)


def ddp_class(config: str = "", *, codecs: Optional[Mapping[str, str]] = None) -> type:
    """A DistributedDataParallel that has the hook, and its State as `gossamer`: for programs that wrap their model
    themselves (docs/recipes.md). For a model in host memory it ignores device_ids and output_device."""

    class DistributedDataParallel(torch.nn.parallel.DistributedDataParallel):
        def __init__(
            self, module: torch.nn.Module, device_ids: Any = None, output_device: Any = None, *rest: Any, **named: Any
        ) -> None:
            if all(parameter.device.type == "cpu" for parameter in module.parameters()):
                device_ids = output_device = None
            super().__init__(module, device_ids, output_device, *rest, **named)
            self.gossamer = State(module, config, self.process_group, codecs=codecs)
            self.register_comm_hook(self.gossamer, hook)

    return DistributedDataParallel


gossamer_torch.register()
