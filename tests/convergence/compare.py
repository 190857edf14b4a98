"""Compares outer steps, or codecs for gradients, on three models, and writes the tables and the picture of the manual.

Tuning has seeds of its own and one half of the held-out data. Each method is then trained with three other seeds, and
judged on the other half. Each comparison takes up to an hour on two cores. Trainings in the record are not made again.
"""

from __future__ import annotations

import argparse
import statistics
import subprocess
from pathlib import Path
from typing import NamedTuple

from pages import DOCS, SEEDS, markdown, put_table
from trainings import MODELS, TUNING_SEEDS, Outcome, Training, Trainings


class Method(NamedTuple):
    codec: str
    outer: str = ""  # These are the keys of outer steps.
    is_dense: bool = False
    is_tuned: bool = False  # Other methods take the settings of DENSE.
    title: str = ""

    @property
    def name(self) -> str:
        return self.title or f"`{self.outer} codec={self.codec}`".replace("` ", "`")


class Settings(NamedTuple):
    rate: float
    momentum: float = 0.9  # Adam's β₁


class Recipe(NamedTuple):
    """How the models are trained and tuned in a comparison."""

    steps: int
    first_rates: dict[str, float]
    momenta: tuple[float, ...]
    tuning_seeds: dict[str, int]


DENSE = Method("identity", is_tuned=True)
ALONE = Method("", is_tuned=True, title="no exchange")

# The potential's loss is the noisiest, and its trainings are the shortest.
OF_OUTER_STEPS = Recipe(1800, {"potential": 0.004, "LSTM": 0.03, "attention": 0.002}, (0.9,), {"potential": 3})
ADAPTIVE = Method("int4", "every=30 outer=adaptive")
ISO = [Method("int4", "every=30 outer=iso"), Method("efsign:block=1024", "every=30 outer=iso:rate=2.3,momentum=0.3")]
NESTEROV = Method("int4", "every=30 outer=nesterov:rate=1,momentum=0.75")
RIVAL = Method("identity", "every=30 outer=iso", is_dense=True, title="dense Adam with `every=30 outer=iso`")

OF_GRADIENTS = Recipe(600, {"potential": 0.004, "LSTM": 0.03, "attention": 0.004}, (0.9, 0), {})
GRADIENTS = [
    Method("int8"),
    Method("int4"),
    Method("powersgd:rank=4", is_tuned=True),
    Method("topk:ratio=0.01", is_tuned=True),
]


class Comparison:
    """Compares methods on one model."""

    def __init__(self, model: str, recipe: Recipe, trainings: Trainings) -> None:
        self.model = model
        self._recipe = recipe
        self._trainings = trainings

    def train(self, method: Method, settings: Settings, seed: int) -> Outcome:
        training = Training(self.model, method.codec, method.outer, *settings, seed, method.is_dense)
        return self._trainings.outcome(training._replace(steps=self._recipe.steps))

    def tuned(self, method: Method) -> Settings:
        """Chooses Adam's momentum, and then changes the rate by factors of 2 while that helps."""
        best = Settings(self._recipe.first_rates[self.model]) if method in (DENSE, ALONE) else self.tuned(DENSE)
        if not method.is_tuned:
            return best
        seeds = TUNING_SEEDS[: self._recipe.tuning_seeds.get(self.model, 1)]

        def better(*candidates: Settings) -> Settings:
            return min(candidates, key=lambda each: sum(self.train(method, each, seed).loss for seed in seeds))

        best = better(*(best._replace(momentum=each) for each in self._recipe.momenta))
        for factor in 0.5, 2:
            while (step := better(best, best._replace(rate=factor * best.rate))) != best:
                best = step
        return best

    def outcomes(self, method: Method) -> list[Outcome]:
        return [self.train(method, self.tuned(method), seed) for seed in SEEDS]

    def loss(self, method: Method) -> float:
        return statistics.mean(each.loss for each in self.outcomes(method))

    def fewer_bytes(self, method: Method) -> float:
        return self.outcomes(DENSE)[0].sent / self.outcomes(method)[0].sent

    def loses(self, method: Method) -> str:
        """The percent of the gain from exchange, as the mean and the standard deviation over the seeds."""
        gain = self.loss(ALONE) - self.loss(DENSE)
        pairs = zip(self.outcomes(method), self.outcomes(DENSE), strict=True)
        percents = [100 * (each.loss - dense.loss) / gain for each, dense in pairs]
        return f"{round(statistics.mean(percents))} ± {statistics.stdev(percents):.0f} %"


def verdict(models: list[Comparison], methods: list[Method]) -> list[list[str]]:
    rows = [["", "fewer bytes", *MODELS]]
    for method in methods:
        fewer = min(each.fewer_bytes(method) for each in models)
        rows.append([method.name, f"{fewer:.{int(fewer < 10)}f}", *(each.loses(method) for each in models)])
    return rows


def compare_gradients(trainings: Trainings) -> None:
    def cell(model: Comparison, method: Method) -> str:
        rate, momentum = model.tuned(method)
        return f"{model.loss(method):#.4g} ({rate:g}, {momentum})"

    models = [Comparison(model, OF_GRADIENTS, trainings) for model in MODELS]
    put_table("measurements.md", "gradients", verdict(models, GRADIENTS))
    rows = [[method.name, *(cell(each, method) for each in models)] for method in (DENSE, *GRADIENTS, ALONE)]
    print(markdown([["", *MODELS], *rows]))


def compare_outer_steps(trainings: Trainings) -> None:
    models = [Comparison(model, OF_OUTER_STEPS, trainings) for model in MODELS]
    rows = verdict(models, [ADAPTIVE, ISO[0], NESTEROV, ISO[1], RIVAL])
    rows.append(["loss of dense Adam, which is 0 %", "1", *(f"{each.loss(DENSE):#.4g}" for each in models)])
    rows.append(["loss without exchange, which is 100 %", "", *(f"{each.loss(ALONE):#.4g}" for each in models)])
    rows.append(["learning rate", "", *(f"{each.tuned(DENSE).rate:g}" for each in models)])
    put_table("measurements.md", "outer", rows)
    draw(models)


def draw(models: list[Comparison]) -> None:
    curves = {
        'points pointtype 9 linecolor "#d62728" title "outer=adaptive"': [ADAPTIVE],
        'linespoints pointtype 7 pointsize 0.7 linewidth 2.5 linecolor "#1f77b4" title "outer=iso"': ISO,
        'points pointtype 5 pointsize 0.7 linecolor "#e07a1f" title "outer=nesterov"': [NESTEROV],
        'points pointtype 13 linecolor "#2ca02c" title "dense Adam with outer=iso"': [RIVAL],
    }
    script = f"""
        set terminal svg size 960,420 font "sans-serif,15" background "white"
        set multiplot layout 1,3 margins 0.075,0.975,0.3,0.88 spacing 0.065
        set border 3 linecolor "#666666"; set tics nomirror; set logscale x; set xrange [0.6:2000]
        set xtics (1, "1/10" 10, "1/100" 100, "1/1000" 1000); set xlabel "share of the bytes"
        set offsets 0, 0, graph 0.06, graph 0.06
        set key at screen 0.5, 0.01 center bottom Left reverse samplen 2 maxrows 2
        set ylabel "held-out loss, mean of {len(SEEDS)} seeds"
    """
    for model in models:
        plots = [
            f'{model.loss(ALONE)} dashtype 2 linecolor "#666666" title "no exchange"',
            f'{model.loss(DENSE)} linecolor "#666666" title "dense Adam"',
            *(f'"-" with {style}' for style in curves),
        ]
        script += f'set title "{model.model}" font ",17"\nplot {", ".join(plots)}\n'
        for methods in curves.values():
            script += "".join(f"{model.fewer_bytes(each)} {model.loss(each)}\n" for each in methods) + "e\n"
        script += "set key off; unset ylabel\n"
    with (DOCS / "img/loss_over_bytes.svg").open("w") as picture:
        subprocess.run(["gnuplot"], input=script + "unset multiplot\n", text=True, stdout=picture, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--gradients", action="store_true", help="compare codecs for gradients, not outer steps")
    parser.add_argument("--build", type=Path, default=DOCS.parent / "build/release", help="with all programs")
    parser.add_argument("--record", type=Path, default=DOCS.parent / "build/trainings.jsonl", help="of outcomes")
    options = parser.parse_args()
    compare = compare_gradients if options.gradients else compare_outer_steps
    compare(Trainings(options.build.resolve(), options.record))


if __name__ == "__main__":
    main()
