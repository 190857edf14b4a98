"""A training loop for each class of gossamer.torch."""

import inspect
import os
import pickle

import calls
import gossamer.torch
import torch
from gossamer._core.closing import Closing, Stateful


def _start_torch():
    """After a fork PyTorch rebuilds its pool of threads and autograd's engine at their first use, without a lock. The
    ranks are threads, so that use must come before they start."""
    torch.set_num_threads(1)
    torch.zeros((), requires_grad=True).backward()


torch.set_num_threads(1)
os.register_at_fork(after_in_child=_start_torch)


class Module(torch.nn.Module):
    """Its parameters are the learner's arrays, and its gradients those that the learner has found."""

    def __init__(self, learner):
        super().__init__()
        self._gradients = [torch.from_numpy(each) for each in learner.gradients.values()]
        for name, array in learner.models.items():
            self.register_parameter(name, torch.nn.Parameter(torch.from_numpy(array)))

    def pairs(self):
        return zip(self.parameters(), self._gradients, strict=True)

    def forward(self, _batch):
        return sum((parameter * gradient).sum() for parameter, gradient in self.pairs())


class Optimizer(torch.optim.Optimizer):
    """Applies the learner's update. That update has a momentum, so the optimiser must not pass for plain SGD."""

    def __init__(self, parameters):
        super().__init__(parameters, {"lr": 1})

    @torch.no_grad()
    def step(self):
        for parameter in self.param_groups[0]["params"]:
            parameter -= parameter.grad


class TorchCall(calls.Call):
    """A subclass makes `self.wrapper`, the object of the class under test."""

    is_python = True

    def __init__(self, learner, config, group):
        self.learner, self.steps = learner, 0
        self.module = Module(learner)
        self.optimizer = Optimizer(self.module.parameters())
        self.wrapper = self.wrap(config, group)
        self.comm = self.wrapper.comm

    def begin(self):
        pass

    def start(self):
        pass

    def flush(self):
        self.wrapper.flush()
        return True

    def save(self):
        return pickle.dumps(self.wrapper.state_dict())  # Tensors would travel as files of a process that has ended.

    def load(self, state):
        self.wrapper.load_state_dict(pickle.loads(state))

    def close(self):
        self.wrapper.close()

    def _find_gradient(self):
        self.learner.find_gradient()
        for parameter, gradient in self.module.pairs():
            parameter.grad = gradient

    def _update(self):
        self.learner.find_update(self.steps)
        self.optimizer.step()


class State(TorchCall):
    def wrap(self, config, group):
        state = gossamer.torch.State(self.module, config, group)
        alone = torch.distributed.ProcessGroupGloo(torch.distributed.HashStore(), 0, 1)  # Only the hook communicates.
        self._parallel = torch.nn.parallel.DistributedDataParallel(
            self.module,
            process_group=alone,
            find_unused_parameters=True,  # keeps the buckets, so that a resumed job has the same bits
        )
        self._parallel.register_comm_hook(state, gossamer.torch.hook)
        return state

    def step(self):
        self.learner.find_gradient()
        self.optimizer.zero_grad(set_to_none=True)
        try:
            self._parallel(None).backward()
            for parameter, gradient in self.module.pairs():
                parameter.grad = gradient.copy_(parameter.grad)
            self._update()
        finally:
            self.steps += 1

    def flush(self):
        return True


class Outer(TorchCall):
    has_own_model = True

    def wrap(self, config, group):
        return gossamer.torch.Outer(self.module, config, group, optimizer=self.optimizer)

    def step(self):
        self._find_gradient()
        self._update()
        try:
            self.wrapper.step()
        finally:
            self.steps = max(self.steps + 1, self.wrapper.steps)


class Gossip(Outer):
    def wrap(self, config, group):
        return gossamer.torch.Gossip(self.module, self.optimizer, config, group)


class Group(TorchCall):
    def wrap(self, config, group):
        self._loop = None
        return gossamer.torch.Group(self.module, self.optimizer, config, group)

    def step(self):
        self._loop = self._loop or self.wrapper.steps(10**6)
        try:
            self.steps = next(self._loop).number
            self._find_gradient()
            self.wrapper.average()
            self._update()
        finally:
            self.steps += 1


class OuterGroup(Group):
    """Under every= a Group is another protocol."""

    has_own_model = True


CALLS = {"State": State, "Outer": Outer, "Gossip": Gossip, "Group": Group, "OuterGroup": OuterGroup}

ABSENT = {"ShardedState": "needs FSDP2, which Debian's PyTorch lacks. call=sharded has its calls"}


def omissions():
    for name, each in inspect.getmembers(gossamer.torch, inspect.isclass):
        is_wrapper = issubclass(each, Closing) and each not in (Closing, Stateful) and not hasattr(gossamer, name)
        if is_wrapper and name not in CALLS and name not in ABSENT:
            yield f"the class gossamer.torch.{name} needs a training loop in tests/pairs/torch_calls.py"
