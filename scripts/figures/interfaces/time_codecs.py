"""All-reduces of 8.4 million values over TCP, under several codecs and with several types."""

from __future__ import annotations

import torch
from models import expect_close
from timing import TCP, Rank, Work, on_one_core

import gossamer

#: The relative error that the mean of normal values may have.
TOLERANCES = {"identity": 1e-6, "int8": 0.05, "int4": 0.4, "fp8": 0.1}
#: The codec and the type of each row, and those of its floor.
ROWS = {
    ("`int8`, 8.4 M floats", "`identity`"): (("int8", torch.float32), ("identity", torch.float32)),
    ("`int4`", "`int8`"): (("int4", torch.float32), ("int8", torch.float32)),
    ("`fp8`", "`int8`"): (("fp8", torch.float32), ("int8", torch.float32)),
    ("`int8`, doubles", "floats"): (("int8", torch.float64), ("int8", torch.float32)),
    ("`int8`, bfloat16", "floats"): (("int8", torch.bfloat16), ("int8", torch.float32)),
}


def time_codecs(rank: Rank) -> None:
    values = [torch.randn(2048, 4096, generator=torch.Generator().manual_seed(seed)) for seed in (0, 1)]
    mean = (values[0] + values[1]) / 2

    def mean_under(comm: gossamer.Comm, codec: str, dtype: torch.dtype) -> Work:
        given = values[rank.number].to(dtype)
        data, tensor = given.clone(), comm.tensor(f"{codec} {dtype}", like=given, codec=codec)
        expect_close(tensor.allreduce(data, "mean"), mean, TOLERANCES[codec])
        return Work(lambda: tensor.allreduce(data, "mean"), prepare=lambda: data.copy_(given))

    with gossamer.Comm(TCP) as comm:
        ways = list(dict.fromkeys(way for pair in ROWS.values() for way in pair))
        seconds = dict(zip(ways, rank.processor_seconds(*(mean_under(comm, *way) for way in ways)), strict=True))
    for names, (ours, floor) in ROWS.items():
        rank.print_row(*names, seconds[ours], seconds[floor])


if __name__ == "__main__":
    on_one_core(time_codecs)
