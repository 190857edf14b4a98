"""Markdown that reads the same on a git host and on the site, for pages in docs/reference/."""

import re
import textwrap
from collections.abc import Container, Iterable, Sequence

WIDTH = 120


def escaped(text: str) -> str:
    """Text of the sources as Markdown. What stands in backticks stays, and the path of a page becomes a link."""

    def outside_backticks(part: str) -> str:
        part = re.sub(r"[*<\[]|(?<![^\W_])_|_(?![^\W_])", r"\\\g<0>", part)
        return re.sub(r"\bdocs/([\w/]+\.md(?:#[\w-]+)?)", r"[\g<0>](../\1)", part)

    parts = re.split(r"(`[^`]*`)", " ".join(text.split()))
    return "".join(part if part.startswith("`") else outside_backticks(part) for part in parts)


def sentence(text: str, names: Container[str] = ()) -> str:
    """A summary with a capital letter and a full stop. A first word that is code, or one of `names`, keeps its case."""
    first = re.match(r"[a-z-]+(?=[ ,:;])", text)
    if first and first[0] not in names:
        text = text[0].upper() + text[1:]
    return text if text.endswith(".") else text + "."


def paragraph(markdown: str, bullet: str = "") -> str:
    """Fills lines. No line begins with a word that Markdown would take for the start of a list or a heading."""
    glued = re.sub(r" (?=[-+#>=]|\d+[.)] )", "\0", " ".join(markdown.split()))
    lines = textwrap.wrap(
        glued,
        WIDTH,
        initial_indent=bullet,
        subsequent_indent=" " * len(bullet),
        break_long_words=False,
        break_on_hyphens=False,
    )
    return "\n".join(lines).replace("\0", " ")


def table(heading: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |"

    return "\n".join([line(heading), "|" + "---|" * len(heading), *map(line, rows)])


def code(text: str, language: str, what: str) -> str:
    """A block that the test of the manual's examples does not run, since it is only `what`."""
    return f"<!-- not run: {what} -->\n```{language}\n{text}\n```"


def anchor(heading: str) -> str:
    return "#" + re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
