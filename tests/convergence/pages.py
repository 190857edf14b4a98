"""Writes the results of comparisons into the manual."""

from __future__ import annotations

import re
from pathlib import Path

DOCS = Path(__file__).resolve().parents[2] / "docs"
SEEDS = 1, 2, 3  # These played no part in choosing any setting.


def markdown(rows: list[list[str]]) -> str:
    lines = ["| " + " | ".join(row) + " |" for row in rows]
    lines.insert(1, "|---|" + "---:|" * (len(rows[0]) - 1))
    return "\n".join(lines)


def put_table(page: str, name: str, rows: list[list[str]]) -> None:
    between = rf"(?s)(?<=<!-- {name}: begin -->\n).*?(?=<!-- {name}: end -->)"
    text, places = re.subn(between, markdown(rows) + "\n", (DOCS / page).read_text())
    if places != 1:
        raise SystemExit(f"docs/{page} needs one place for the table '{name}', and has {places}")
    (DOCS / page).write_text(text)
