"""Trains the small tasks by the library at periods from 1 to 100, and writes their table into the manual.

Trainings in the record are not made again.
"""

from __future__ import annotations

from compare_ranks import rounded
from pages import SEEDS, put_table
from ranks.product import Models
from ranks.small_tasks import FewRows, Labels, LikeData, Squares, Subdomains
from ranks.text_task import Attention
from ranks.training import Exchange, Task, train
from record import Record

PERIODS = 1, 2, 3, 5, 10, 20, 50, 100


def error(task: Task, every: int) -> float:
    exchange = Models(task.ranks, f"mixing=mean outer=adaptive codec=int4 every={every}")
    result = train(task, exchange, task.rate, SEEDS[0])
    exchange.close()
    return result


def main() -> None:
    record = Record.from_command_line(__doc__)
    tasks = {
        "subdomains, 64": Subdomains(64),
        "IID data, 64": LikeData(64),
        "subdomains, 16": Subdomains(16),
        "IID data, 16": LikeData(16),
        "skewed labels, 16": Labels(16),
        "least squares, 4": Squares(4),
        "few rows, 4": FewRows(4),
        "attention, 4": Attention(4),
    }

    def cell(task: Task, every: int) -> str:
        names = "periods", type(task).__name__, task.ranks
        dense = record.result(lambda: train(task, Exchange(), task.rate, SEEDS[0]), *names, "dense")
        return rounded(record.result(lambda: error(task, every), *names, every) / dense)

    rows = [[name, *(cell(task, every) for every in PERIODS)] for name, task in tasks.items()]
    put_table("measurements.md", "periods", [["task, ranks; `every`", *map(str, PERIODS)], *rows])


if __name__ == "__main__":
    main()
