"""Trains with and without the library's pool, and writes the table and the picture of the manual.

scripts/figures/ranks_table.sh starts this script. Trainings in the record are not made again.
"""

from __future__ import annotations

import statistics
import subprocess
from typing import NamedTuple

from pages import DOCS, SEEDS, put_table
from ranks.pooled import DEAL_EVERY, Pooled, Pools
from ranks.product import Models
from ranks.small_tasks import SAMPLES, Labels, Spreading, Subdomains
from ranks.training import Exchange, Task, train
from record import Record

CONFIGS = {
    "outer steps": "mixing=mean outer=adaptive every=30 codec=int4",
    "gossip": "mixing=average topology=one-peer-exponential",
}


class Sampling(NamedTuple):
    given: int  # rows of a rank in a deal
    drawn: int  # rows of a batch
    shares: bool


POOL = Sampling(DEAL_EVERY * SAMPLES // 10, SAMPLES // 2, shares=True)
RESERVOIR = Sampling(DEAL_EVERY * SAMPLES, SAMPLES, shares=False)


class Outcome(NamedTuple):
    error: float
    model_bytes: float  # that a rank sends
    pool_bytes: float


class Case(NamedTuple):
    title: str
    task: type[Task]
    ranks: int
    method: str
    rate: float
    dense_rate: float

    def outcome(self, record: Record, sampling: Sampling | None, seed: int) -> Outcome:
        def work() -> Outcome:
            task = self.task(self.ranks)
            models = Models(self.ranks, CONFIGS[self.method]) if self.method in CONFIGS else None
            pools = Pools(self.ranks, seed, sampling.shares) if sampling else None
            if pools and sampling:
                task = Pooled(task, pools, sampling.given, sampling.drawn)
            error = train(task, models or Exchange(), self.rate, seed)
            outcome = Outcome(error, models.bytes_sent() if models else 0, pools.bytes_sent() if pools else 0)
            for each in filter(None, (models, pools)):
                each.close()
            return outcome

        return Outcome(*record.result(work, self.task.__name__, self.ranks, self.method, self.rate, sampling, seed))

    def ratio(self, record: Record, sampling: Sampling | None) -> float:
        """The mean error over the seeds, divided by that of dense training."""
        dense, of_dense = self._replace(method="dense", rate=self.dense_rate), self.dense_sampling()
        own = statistics.mean(self.outcome(record, sampling, seed).error for seed in SEEDS)
        return own / statistics.mean(dense.outcome(record, of_dense, seed).error for seed in SEEDS)

    def dense_sampling(self) -> Sampling | None:
        return RESERVOIR if self.task is Spreading else None


CASES = (
    Case("subdomains", Subdomains, 16, "outer steps", 0.03, 0.06),
    Case("subdomains", Subdomains, 64, "outer steps", 0.03, 0.06),
    Case("subdomains", Subdomains, 16, "gossip", 0.12, 0.06),
    Case("subdomains", Subdomains, 64, "gossip", 0.12, 0.06),
    Case("skewed labels", Labels, 16, "outer steps", 0.01, 0.01),
    Case("a pattern that spreads", Spreading, 16, "dense", 0.02, 0.02),
    Case("a pattern that spreads", Spreading, 16, "outer steps", 0.01, 0.02),
    Case("a pattern that spreads", Spreading, 16, "gossip", 0.02, 0.02),
)


def row_of(case: Case, record: Record) -> list[str]:
    ratios = [f"{case.ratio(record, each):.2f}" for each in (None, POOL)]
    alone = f"{case.ratio(record, RESERVOIR):.2f}" if case.dense_sampling() else ""
    _, of_models, of_pool = case.outcome(record, POOL, SEEDS[0])
    sent = [f"{of_models / 1e3:,.0f}" if of_models else "", f"{of_pool / 1e3:,.0f}"]
    return [f"{case.title}, {case.method}", str(case.ranks), f"{case.rate:g}", *ratios, alone, *sent]


def draw(rows: list[list[str]]) -> None:
    lines = "".join(f'"{name}, {ranks} ranks" {without} {pooled}\n' for name, ranks, _, without, pooled, *_ in rows)
    script = f"""
$rows << END
{lines}END
        set terminal svg size 860,420 font "sans-serif,15" background "white"
        set border 3 linecolor "#666666"; set tics nomirror; set key bottom right; set style fill solid noborder
        set xrange [0:*]; set xlabel "error over dense training's"
        set yrange [{len(rows)} - 0.4:-0.6]; set ytics scale 0
        set arrow from 1, graph 0 to 1, graph 1 nohead front dashtype 2 linecolor "#333333"
        plot $rows using 2:0:(0):2:($0 - 0.36):($0):ytic(1) with boxxyerror linecolor "#bbbbbb" title "without", \\
            $rows using 3:0:(0):3:($0):($0 + 0.36) with boxxyerror linecolor "#0072b2" title "with a pool"
    """
    with (DOCS / "img/pool.svg").open("w") as picture:
        subprocess.run(["gnuplot"], input=script, text=True, stdout=picture, check=True)


def main() -> None:
    record = Record.from_command_line(__doc__)
    rows = [row_of(case, record) for case in CASES]
    head = ["data, method", "ranks", "learning rate", "without", "with a pool", "own rows only"]
    put_table("measurements.md", "pool", [[*head, "kB for the model", "kB for the pool"], *rows])
    draw(rows)


if __name__ == "__main__":
    main()
