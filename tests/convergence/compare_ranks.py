"""Trains six models on 4, 16 and 64 ranks by the library, and writes the table and the picture of the manual.

scripts/figures/ranks_table.sh starts this script. Trainings in the record are not made again.
"""

from __future__ import annotations

import functools
import statistics
import subprocess
from typing import NamedTuple

from pages import DOCS, SEEDS, put_table
from ranks.image_tasks import Convolutional, FineTuning, LowRankTuning
from ranks.product import Gradients, Models
from ranks.small_tasks import LikeData, Subdomains
from ranks.text_task import Attention
from ranks.training import Exchange, Task, train
from record import Record

TUNING_SEED = 9
RANKS_OF_ALL_METHODS = 16


class Method(NamedTuple):
    title: str
    exchange: type[Gradients] | type[Models]
    config: str
    seeds: tuple[int, ...] = SEEDS[:1]


AS_ONE_VECTOR = "granularity=model min_compress=0"
OUTER_STEPS = Method("outer steps", Models, "mixing=mean outer=adaptive every=30 codec=int4", SEEDS)
OTHER_METHODS = (
    Method("`every=10`", Models, "mixing=mean outer=adaptive every=10 codec=int4"),
    Method("`int8` by layer", Gradients, "codec=int8"),
    Method("`int8` as one vector", Gradients, f"codec=int8 {AS_ONE_VECTOR}"),
    Method("`topk` by layer", Gradients, "codec=topk:ratio=0.01"),
    Method("`topk` as one vector", Gradients, f"codec=topk:ratio=0.01 {AS_ONE_VECTOR}"),
    Method("gossip", Models, "mixing=average topology=one-peer-exponential"),
)
MODELS: dict[str, tuple[type[Task], tuple[int, ...]]] = {
    "surrogate, subdomains": (Subdomains, (4, 16, 64)),
    "surrogate, IID data": (LikeData, (4, 16, 64)),
    "convolutional, skewed labels": (Convolutional, (4, 16)),
    "attention": (Attention, (4, 16)),
    "ResNet-18, LoRA": (LowRankTuning, (4,)),
    "ResNet-18, fully": (FineTuning, (4,)),
}


class Comparison:
    """Of one model on one number of ranks. Methods take the learning rate that is best for dense training."""

    def __init__(self, task: Task, record: Record) -> None:
        self.task = task
        self._result = lambda work, *names: record.result(work, type(task).__name__, task.ranks, *names)
        self.weights = sum(each.numel() for each in task.first_weights().values())
        self.rate = self._best_rate()
        self.dense_error = statistics.mean(self._dense(self.rate, seed) for seed in SEEDS)

    def ratio(self, method: Method, halvings: int = 0) -> float:
        errors = [self._outcome(method, seed, halvings)[0] for seed in method.seeds]
        return sum(errors) / sum(self._dense(self.rate, seed) for seed in method.seeds)

    def best_halvings(self, method: Method) -> int:
        """How often the learning rate is best halved for this method."""
        halvings = 0
        while self._outcome(method, TUNING_SEED, halvings + 1) < self._outcome(method, TUNING_SEED, halvings):
            halvings += 1
        return halvings

    def scatter(self, method: Method) -> float:
        return statistics.stdev(self._outcome(method, seed)[0] for seed in method.seeds) / self.dense_error

    def fewer_bytes(self, method: Method) -> float:
        """Than an uncompressed all-reduce of the gradients in every step sends."""
        dense = 8 * self.weights * self.task.steps * (1 - 1 / self.task.ranks)
        return dense / self._outcome(method, SEEDS[0])[1]

    def _dense(self, rate: float, seed: int) -> float:
        return self._result(functools.partial(train, self.task, Exchange(), rate, seed), "dense", rate, seed)

    def _best_rate(self) -> float:
        best = self.task.rate
        for factor in 2, 0.5:
            while self._dense(factor * best, TUNING_SEED) < self._dense(best, TUNING_SEED):
                best *= factor
        return best

    def _outcome(self, method: Method, seed: int, halvings: int = 0) -> list[float]:
        """The error, and the bytes that a rank has sent."""
        rate = self.rate / 2**halvings

        def work() -> list[float]:
            exchange = method.exchange(self.task.ranks, method.config)
            outcome = [train(self.task, exchange, rate, seed), exchange.bytes_sent()]
            exchange.close()
            return outcome

        return self._result(work, method.config, rate, seed)


def rounded(ratio: float) -> str:
    return f"{ratio:.{2 if ratio < 10 else 0}f}" if ratio < 1000 else "diverges"


def table(models: dict[str, list[Comparison]]) -> list[list[str]]:
    methods = [OUTER_STEPS, *OTHER_METHODS]
    titles = [OUTER_STEPS.title, "at their best rate", *(each.title for each in OTHER_METHODS)]
    rows = [["model, weights", "ranks", "learning rate", "dense error", *titles]]
    for name, comparisons in models.items():
        for each in comparisons:
            title = f"{name}, {each.weights:,}" if each is comparisons[0] else ""
            outer = [f"{rounded(each.ratio(OUTER_STEPS))} ± {rounded(each.scatter(OUTER_STEPS))}", ""]
            if each.task.ranks >= RANKS_OF_ALL_METHODS:
                halvings = each.best_halvings(OUTER_STEPS)
                outer[1] = f"{rounded(each.ratio(OUTER_STEPS, halvings))} at {each.rate / 2**halvings:g}"
            has_all = each.task.ranks == RANKS_OF_ALL_METHODS
            others = [rounded(each.ratio(method)) if has_all else "" for method in OTHER_METHODS]
            rows.append([title, str(each.task.ranks), f"{each.rate:g}", f"{each.dense_error:#.3g}", *outer, *others])
    (attention,) = (each for each in models["attention"] if each.task.ranks == RANKS_OF_ALL_METHODS)
    savings = [f"{attention.fewer_bytes(each):.1f}" for each in methods]
    return [*rows, ["times fewer bytes, for attention", str(RANKS_OF_ALL_METHODS), "", "", savings[0], *savings]]


def draw(models: dict[str, list[Comparison]]) -> None:
    plots, points = [], ""
    for number, (name, comparisons) in enumerate(models.items(), 1):
        style = f'"-" with linespoints linewidth 2 linecolor {number} pointtype {2 * number + 3}'
        plots += [f'{style} title "{name}"', f"{style} dashtype 3 notitle"]
        for is_tuned in False, True:
            for each in comparisons:
                tunes = is_tuned and each.task.ranks >= RANKS_OF_ALL_METHODS
                halvings = each.best_halvings(OUTER_STEPS) if tunes else 0
                points += f"{each.task.ranks} {each.ratio(OUTER_STEPS, halvings)}\n"
            points += "e\n"
    plots.append('NaN dashtype 3 linewidth 2 linecolor "#666666" title "at their best learning rate"')
    script = f"""
        set terminal svg size 860,420 font "sans-serif,15" background "white"
        set border 3 linecolor "#666666"; set tics nomirror; set logscale xy; set key outside right center Left reverse
        set xrange [3.4:76]; set xtics (4, 16, 64); set xlabel "ranks"
        set yrange [0.7:80]; set ytics (1, 2, 4, 8, 16, 32, 64); set ylabel "error of outer steps over dense training's"
        plot 1 linecolor "#666666" linewidth 1 title "dense training", {", ".join(plots)}
    """
    with (DOCS / "img/error_over_ranks.svg").open("w") as picture:
        subprocess.run(["gnuplot"], input=script + points, text=True, stdout=picture, check=True)


def main() -> None:
    record = Record.from_command_line(__doc__)
    models = {name: [Comparison(task(n), record) for n in ranks] for name, (task, ranks) in MODELS.items()}
    put_table("measurements.md", "ranks", table(models))
    draw(models)


if __name__ == "__main__":
    main()
