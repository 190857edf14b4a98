"""What Horovod has and this package has not, with what to take instead."""

from __future__ import annotations

from typing import NoReturn

_INSTEAD = {
    "Adasum": "take hvd.Average",
    "BestModelCheckpoint": "take keras.callbacks.ModelCheckpoint(save_best_only=True) on rank 0",
    "PartialDistributedOptimizer": "give the local layers a plain optimiser of their own",
    "SyncBatchNorm": "a plain batch norm takes the statistics of each rank's own batch",
    "alltoall": "take torch.distributed.all_to_all_single",
    "broadcast_global_variables": "take hvd.broadcast_variables(model.weights, root_rank)",
    "elastic": "gossamer.torch.Group lets ranks fail and join (docs/fault_tolerance.md)",
    "reducescatter": "under Keras take hvd.allreduce, and slice the result",
    "start_timeline": "stats() has the bytes and the seconds of an optimiser's all-reduces",
    "stop_timeline": "stats() has the bytes and the seconds of an optimiser's all-reduces",
}


def lacks(module: str, name: str) -> NoReturn:
    instead = _INSTEAD.get(name.removeprefix("grouped_").removesuffix("_async"))
    raise AttributeError(f"{module} has no '{name}': {instead or 'docs/horovod.md lists what it offers of Horovod'}")
