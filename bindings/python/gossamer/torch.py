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

from ._arrays import View
from ._buckets import BackwardErrors, gradients, real_form
from ._closing import Closing
from ._communicator import Comm, Stats
from ._errors import refuse
from ._finisher import Finisher
from ._members import Group as Group
from ._outer import Outer as Outer
from ._sharded import ShardedState as ShardedState
from ._tensors import SMALL, codecs_by_name, register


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
        codec_of = codecs_by_name(list(self._parameters), codecs or {})
        self.comm = Comm(config, dist.group.WORLD if group is None else group)
        large = [name for name, parameter in self._parameters.items() if parameter.numel() >= SMALL]
        forms = {name: (View(0, *real_form(self._parameters[name])), codec_of.get(name)) for name in large}
        made = register(self.comm, forms)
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


def hook(state: State, bucket: dist.GradBucket) -> torch.futures.Future[torch.Tensor]:
    """For DistributedDataParallel.register_comm_hook: the mean of the gradients over all ranks."""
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
