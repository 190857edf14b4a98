"""A rank of gossamer.torch.Group. Arguments: config, optimiser, steps, and perhaps "flush" or "load".
After every step it prints the number, the batch, the rank, the size, a hash, and the loss. The hash is of the
parameters and the learning rate as the step began."""

import hashlib
import os
import sys
import time

import torch

import gossamer.torch

torch.set_num_threads(1)
torch.manual_seed(os.getpid())
model = torch.nn.Sequential(
    torch.nn.Unflatten(1, (16, 2, 2)),
    torch.nn.Conv2d(16, 300, 2),
    torch.nn.BatchNorm2d(300),
    torch.nn.Flatten(),
    torch.nn.Linear(300, 300),
    torch.nn.Tanh(),
    torch.nn.Linear(300, 1),
).to(memory_format=torch.channels_last)
model.unused = torch.nn.Parameter(torch.randn(3, dtype=torch.float64))
optimizer = {"adam": torch.optim.AdamW, "sgd": lambda *a, **k: torch.optim.SGD(*a, **k, momentum=0.9)}[sys.argv[2]](
    model.parameters(), lr=0.002
)
scheduler = torch.optim.lr_scheduler.LambdaLR(optimizer, lambda step: 1 / (1 + step / 50))


def bits() -> str:
    values = b"".join(each.detach().numpy().tobytes() for each in model.parameters())
    return hashlib.sha1(values + repr(optimizer.param_groups[0]["lr"]).encode()).hexdigest()


def train(steps) -> None:
    for step in steps:
        before = bits()
        x = torch.randn(16, 64, generator=torch.Generator().manual_seed(step.batch))
        loss = (model(x) - x[:, :1]).square().mean()
        loss.backward()
        group.average()
        optimizer.step()
        scheduler.step()
        optimizer.zero_grad()
        print(step.number, step.batch, step.rank, step.size, before, float(loss.detach()), flush=True)
        time.sleep(0.01)
        if step.number % 13 == 12 and "flush" in sys.argv:
            group.flush()
        if step.number in (6, 11, 16, 21) and "load" in sys.argv:
            model.load_state_dict(model.state_dict())


print("ready", flush=True)
with gossamer.torch.Group(model, optimizer, sys.argv[1], keep=[scheduler]) as group:
    train(group.steps(int(sys.argv[3])))
    print("end", bits(), flush=True)
