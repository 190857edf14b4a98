"""Python's rows in the table of the features that do not go together. lib/config/rules.cpp has the library's rows."""

from __future__ import annotations

import enum
import os
from typing import NoReturn

from .._core.config import given
from .._core.errors import refuse

_NO_PERIOD = "period= lets ranks leave out steps, but under {} all ranks make the same steps: leave period= out"

#: The keys of outer steps and gossip, each with the value that also describes averaged gradients.
_LIKE_GRADIENTS = {"every": "1", "period": "none", "outer": "none", "fragments": "1", "late": "0", "mixing": "mean"}


class Rule(enum.Enum):
    """A rule has the class that refuses, a feature, the feature that does not go with the first, and the message.
    Words in braces stand for the user's values. tools/reference/specs_page.py reads the first three texts."""

    GRADIENTS_WITH_LOCAL_STEPS = (
        "torch.State",
        "averaged gradients, also under ShardedState, Group and Keras",
        "every=, period=, outer=, fragments=, late=, mixing=",
        "{setting} is for outer steps or gossip, but here all ranks average their gradients in every step: leave the "
        "key out, or take Outer, Gossip, or a Group with every=",
    )
    GRADIENTS_WITH_FAILURES = (
        "torch.State",
        "averaged gradients, also under ShardedState and Keras",
        "on_failure=",
        "{setting} cannot keep this training going when a rank dies: leave the key out, or take gossamer.torch.Group",
    )
    HIDDEN_DDP = (
        "torch.Outer",
        "outer steps",
        "the module inside a DistributedDataParallel of all ranks",
        "the module is inside a DistributedDataParallel, which averages the gradients in every step: take outer steps "
        "without that wrapper, or register PyTorch's noop_hook on the wrapper",
    )
    ISLAND_WITH_PERIOD = "torch.Outer", "islands", "period=", _NO_PERIOD.format("DistributedDataParallel and FSDP2")
    ISLAND_WITH_KEEP = (
        "torch.Outer",
        "islands",
        "keep=",
        "keep= is not for islands: make the moving average a frozen layer of the module",
    )
    ISLAND_WITH_TWO_MESHES = (
        "torch.Outer",
        "islands",
        "tensor parallelism, or parameters that FSDP2 has not sharded",
        "'{name}' is not sharded among the same ranks as '{first}', as under tensor parallelism: call fully_shard on "
        "the whole module with one mesh, or name that parameter in local=",
    )
    UNLIKE_ISLANDS = (
        "torch.Outer",
        "islands",
        "unequal numbers of shards",
        "all islands need equally many shards, but {found}",
    )
    GOSSIP_ON_ISLANDS = (
        "torch.Gossip",
        "the mean model",
        "DistributedDataParallel, FSDP2",
        "Gossip takes the module without DistributedDataParallel and FSDP2. For gossip between islands give Outer a "
        "mixing=",
    )
    PAIRWISE_WITH_ROUNDS = (
        "torch.Gossip",
        "mixing=pairwise",
        "every=, period=, outer=",
        "mixing=pairwise has no rounds, and exchanges whenever two neighbours are free: leave {key}= out",
    )
    GROUP_IN_DDP = (
        "torch.Group",
        "members that die and join",
        "DistributedDataParallel",
        "DistributedDataParallel exchanges gradients in every step: give Group the module without it",
    )
    GROUP_IN_FSDP = (
        "torch.Group",
        "members that die and join",
        "FSDP2",
        "a Group cannot hand a model that FSDP2 has sharded to newcomers: take Outer, or do not shard it",
    )
    GROUP_WITH_GOSSIP = (
        "torch.Group",
        "every=",
        "mixing= other than mean",
        "a Group trains one model: take mixing=mean, not mixing={mixing}",
    )
    WEIGHTED_OUTER_STEPS = (
        "torch.Group",
        "every=",
        "weighted=True",
        "weighted=True is for gradients, and under every= the members take outer steps: leave one out",
    )
    TRAINER_WITH_PERIOD = "transformers.Outer", "outer steps", "period=", _NO_PERIOD.format("Trainer")
    SHARDING_TRAINER = (
        "transformers.Outer",
        "outer steps",
        "fsdp=, deepspeed=",
        "Trainer's fsdp= and deepspeed= exchange gradients among all ranks in every step: leave them out",
    )
    LIGHTNING_WITH_PERIOD = "lightning.Outer", "outer steps", "period=", _NO_PERIOD.format("Lightning")
    KERAS_WITH_PERIOD = "keras.Outer", "outer steps", "period=", _NO_PERIOD.format("fit")
    AVERAGING_KERAS = (
        "keras.Outer",
        "outer steps",
        "an optimiser that averages gradients",
        "the optimiser averages the gradients in every step: give a model with outer steps a plain one",
    )

    def message(self, **values: object) -> str:
        return self.value[-1].format(**values)

    def refuse(self, **values: object) -> NoReturn:
        refuse(self.message(**values))


def has_period(config: str) -> bool:
    return given(config, "period") not in (None, "none")


def expect_keys_of_gradients(config: str, *, survives: bool = False) -> None:
    """Refuses keys that ask for what averaged gradients cannot do. A variable may be meant for another communicator."""
    for key, harmless in {**_LIKE_GRADIENTS, **({} if survives else {"on_failure": "fail"})}.items():
        value = given(config, key)
        if value and value != harmless and f"GOSSAMER_{key.upper()}" not in os.environ:
            rule = Rule.GRADIENTS_WITH_LOCAL_STEPS if key in _LIKE_GRADIENTS else Rule.GRADIENTS_WITH_FAILURES
            rule.refuse(setting=f"{key}={value}")
