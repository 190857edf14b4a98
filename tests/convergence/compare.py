"""Compares codecs and outer steps on three models, and writes the tables and the picture of the manual.

A method is tuned with one seed on one half of the held-out data, then trained with three other seeds and judged on the
other half. Half an hour on two cores; trainings that the record has are not made again.
"""

from __future__ import annotations

import argparse
import itertools
import re
import statistics
import subprocess
from pathlib import Path
from typing import NamedTuple

from trainings import HERE, MODELS, Outcome, Training, Trainings

DOCS = HERE.parents[1] / "docs"
SEEDS = 1, 2, 3
RATES = {"potential": 0.004, "LSTM": 0.03, "attention": 0.004}  # where tuning begins


class Method(NamedTuple):
    codec: str
    every: str = ""  # keys of outer steps, without their optimiser
    like: Method | None = None  # whose tuned settings are taken, or tried first
    tuned: bool = True

    @property
    def name(self) -> str:
        return f"`{self.every} codec={self.codec}`".replace("` ", "`") if self.codec else "no exchange"


class Settings(NamedTuple):
    rate: float
    optimiser: str = "adam"
    momentum: float = 0.5  # of outer steps


DENSE, ALONE = Method("identity"), Method("")
OUTER = Method("int4", "every=30")
GRADIENTS = [
    DENSE,
    Method("int8", like=DENSE, tuned=False),
    Method("int4", like=DENSE, tuned=False),
    Method("powersgd:rank=4", like=DENSE),
    Method("topk:ratio=0.01", like=DENSE),
]
CURVE = [Method("int4", "every=8", OUTER, tuned=False), OUTER, Method("int4", "every=150", OUTER, tuned=False)]
SIGNS = Method("efsign", "every=34", OUTER, tuned=False)
METHODS = [*GRADIENTS, *CURVE, SIGNS, ALONE]
VARIANTS = [  # of OUTER, with the tuning seed only
    Method("identity", "every=30"),
    Method("int4:block=64", "every=30"),
    Method("int4", "every=30 fragments=3 late=5"),
    Method("int4", "every=30 late=30"),
    Method("int4", "every=30 every_from=30"),
]


class Comparison:
    """Of all methods on one model."""

    def __init__(self, model: str, trainings: Trainings) -> None:
        self.model = model
        self._trainings = trainings

    def train(self, method: Method, settings: Settings, **seed: int) -> Outcome:
        every, _, more = method.every.partition(" ")
        outer = f"{every} outer=nesterov:rate=1,momentum={settings.momentum} {more}".strip() if every else ""
        return self._trainings.outcome(Training(self.model, method.codec, outer, *settings[:2], **seed))

    def tuned(self, method: Method) -> Settings:
        """The better outer momentum, then Adam with or without momentum, then rates by factors of 2 while it helps."""
        best = self.tuned(method.like) if method.like else Settings(RATES[self.model])
        if not method.tuned:
            return best

        def better(*candidates: Settings) -> Settings:
            return min(candidates, key=lambda each: self.train(method, each).loss)

        best = better(best, best._replace(momentum=0.75))
        best = better(best._replace(optimiser="adam"), best._replace(optimiser="adam0"))
        for factor in 0.5, 2:
            while (step := better(best, best._replace(rate=factor * best.rate))) != best:
                best = step
        return best

    def outcomes(self, method: Method) -> list[Outcome]:
        return [self.train(method, self.tuned(method), seed=seed) for seed in SEEDS]

    def loss(self, method: Method) -> float:
        return statistics.mean(each.loss for each in self.outcomes(method))

    def fewer_bytes(self, method: Method) -> float:
        return self.outcomes(DENSE)[0].sent / self.outcomes(method)[0].sent

    def loses(self, method: Method) -> list[float]:
        """Percent of the gain from exchange, for each seed."""
        gain = self.loss(ALONE) - self.loss(DENSE)
        pairs = zip(self.outcomes(method), self.outcomes(DENSE), strict=True)
        return [100 * (each.loss - dense.loss) / gain for each, dense in pairs]

    def loses_in_tuning(self, method: Method, settings: Settings) -> str:
        """The percentage points beyond those of OUTER."""
        dense, alone, outer = (self.train(each, self.tuned(each)).loss for each in (DENSE, ALONE, OUTER))
        losses = self.train(method, settings).loss, outer
        own, usual = (round(100 * (loss - dense) / (alone - dense)) for loss in losses)
        return f"{own - usual:+d}"


def put_table(page: str, name: str, rows: list[list[str]]) -> None:
    lines = ["| " + " | ".join(row) + " |" for row in rows]
    lines.insert(1, "|---|" + "---:|" * (len(rows[0]) - 1))
    between = rf"(?s)(?<=<!-- {name}: begin -->\n).*?(?=<!-- {name}: end -->)"
    (DOCS / page).write_text(re.sub(between, "\n".join(lines) + "\n", (DOCS / page).read_text()))


def verdict(models: list[Comparison]) -> list[list[str]]:
    rows = [["", "fewer bytes", *MODELS]]
    for method in METHODS[1:-1]:
        fewer = min(each.fewer_bytes(method) for each in models)
        losses = [each.loses(method) for each in models]
        cells = [f"{round(statistics.mean(each))} ± {statistics.stdev(each):.0f} %" for each in losses]
        rows.append([method.name, f"{fewer:.1f}" if fewer < 10 else f"{fewer:.0f}", *cells])
    return rows


def details(models: list[Comparison]) -> list[list[str]]:
    def cell(model: Comparison, method: Method) -> str:
        rate, optimiser, momentum = model.tuned(method)
        outer = f", {momentum}" if method.every else ""
        return f"{model.loss(method):#.4g} ({rate:g}, {0 if optimiser == 'adam0' else 0.9}{outer})"

    return [["", *MODELS], *([method.name, *(cell(each, method) for each in models)] for method in METHODS)]


def variants(models: list[Comparison]) -> list[list[str]]:
    rows = [["", *MODELS]]
    for method in VARIANTS:
        rows.append([method.name, *(each.loses_in_tuning(method, each.tuned(OUTER)) for each in models)])
    untuned = [each.loses_in_tuning(OUTER, Settings(RATES[each.model], momentum=0.75)) for each in models]
    rows.append([f"{OUTER.name} with `momentum=0.75`, and Adam's β₁ = 0.9", *untuned])
    for name, method in (f"{OUTER.name} with Muon", OUTER), ("dense training with Muon", DENSE):
        rows.append([name, "", "", models[-1].loses_in_tuning(method, Settings(RATES["attention"], "muon"))])
    return rows


def draw(models: list[Comparison]) -> None:
    script = f"""
        set terminal svg size 960,360 font "sans-serif,15" background "white"
        set multiplot layout 1,3 margins 0.075,0.975,0.19,0.86 spacing 0.065
        set border 3 linecolor "#666666"; set tics nomirror; set logscale x; set xrange [0.7:2000]
        set xtics (1, "1/10" 10, "1/100" 100, "1/1000" 1000); set xlabel "share of the bytes"
        set offsets 0, 0, graph 0.06, graph 0.06; set key left top Left reverse samplen 1.5
        set ylabel "held-out loss, mean of {len(SEEDS)} seeds"
    """
    for model in models:
        script += f"""
            set title "{model.model}" font ",17"
            plot {model.loss(ALONE)} dashtype 2 linecolor "#666666" title "no exchange", \\
              "-" with points pointtype 7 pointsize 0.7 linecolor "#e07a1f" title "gradients", \\
              "-" with linespoints pointtype 7 pointsize 0.7 linewidth 2.5 linecolor "#1f77b4" title "outer, int4", \\
              "-" with points pointtype 9 linecolor "#1f77b4" title "outer, efsign"
        """.rstrip(" ")
        for method in itertools.chain(GRADIENTS, [None], CURVE, [None], [SIGNS, None]):
            script += f"{model.fewer_bytes(method)} {model.loss(method)}\n" if method else "e\n"
        script += "set key off; unset ylabel\n"
    with (DOCS / "img/loss_over_bytes.svg").open("w") as picture:
        subprocess.run(["gnuplot"], input=script + "unset multiplot\n", text=True, stdout=picture, check=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=DOCS.parent / "build/release", help="with all programs")
    parser.add_argument("--record", type=Path, default=DOCS.parent / "build/trainings.jsonl", help="of outcomes")
    options = parser.parse_args()
    trainings = Trainings(options.build.resolve(), options.record)
    models = [Comparison(model, trainings) for model in MODELS]
    put_table("codecs.md", "verdict", verdict(models))
    put_table("convergence/tables.md", "three", details(models))
    draw(models)
    put_table("outer.md", "variants", variants(models))


if __name__ == "__main__":
    main()
