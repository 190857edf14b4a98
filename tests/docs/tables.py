"""Tables whose cells are checked, too. As a program: the rows of SWITCHING that need GOSSAMER_PYTHON."""

import json
import pathlib
import re
import sys
import tempfile
import typing

from pages import SOURCES, Page, read_page
from shell import Failed, Shell

SWITCHING = "docs/switching.md"


def rows(text: str) -> list[list[str]]:
    """The cells of a table's rows, without the heading and what is no table."""
    table = [[cell.strip() for cell in line[1:-1].split("|")] for line in text.splitlines() if line.startswith("| ")]
    return table[1:]


def switching(page: Page, shell: Shell, folder: str = "rows") -> None:
    """Puts the code of each row into the program in the folder that is named after its first words, and runs that."""
    table = rows(page.text.partition("## You have, you write")[2])
    codes = {re.sub(r"\W", "_", re.split("[:,]", have)[0].lower()): (have, write) for have, write in table}
    programs = {program.stem: program for program in SOURCES.glob("tests/docs/*rows/*")}
    for name in sorted(codes.keys() | programs.keys()):
        if name not in programs or name not in codes:
            page.fail(1, f"{name} is " + ("a row without a program" if name in codes else "a program without a row"))
            continue
        if programs[name].parent.name != folder:
            continue
        text = programs[name].read_text()
        for place, cell in zip(("YOU_HAVE", "YOU_WRITE"), codes[name], strict=True):
            text = text.replace(place, "\n".join(re.findall("`(.*?)`", cell)))
        try:
            shell.run_program(text, programs[name].suffix)
        except Failed as failure:
            page.fail(1, f"in {name}: {failure}")


def codecs(page: Page, shell: Shell) -> None:
    """The table of all codecs has each of `gossamer info`, once."""
    table = page.text[page.text.index("| codec |") :].partition("\n\n")[0]
    written = [re.findall("`(.*?)`", cells[0])[0] for cells in rows(table)]
    known = [entry["name"] for entry in json.loads(shell.run("gossamer info --json"))["codecs"]]
    for name in sorted({*written, *known}):
        if written.count(name) != known.count(name):
            page.fail(1, f"the table has `{name}` {written.count(name)} times, gossamer info {known.count(name)}")


CHECKS: dict[str, typing.Callable[[Page, Shell], None]] = {
    "docs/reference/methods.md": codecs,
    SWITCHING: switching,
}

if __name__ == "__main__":
    table_page = read_page(SOURCES / SWITCHING)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as place:
        switching(table_page, Shell(pathlib.Path(place)), "framework_rows")
    sys.exit("\n\n".join(table_page.failures) or 0)
