"""Reads the pages of the manual: their blocks, and what is wrong with them before anything runs."""

import collections
import os
import pathlib
import re
import textwrap
import typing

SOURCES = pathlib.Path(__file__).resolve().parent.parent.parent
FRAGMENTS = SOURCES / "tests/docs/fragments"
SUFFIXES = {"c": ".c", "cpp": ".cpp", "fortran": ".f90", "python": ".py"}
FILE_NAME = re.compile(r"(?:/\*|//|#|!|<!--)\s*([\w-]+(?:\.\w+)*\.[a-zA-Z]\w*)\s*(?:\*/|-->)?\s*")
NOT_RUN = re.compile(r"\s*<!--\s*not run\b:?(.*?)-->\s*")
VARIES = re.compile(r"\s*<!--\s*varies\b:?(.*?)-->\s*")
NUMBER = re.compile(r"((?<![\w.])[-+]?\d+(?:\.\d+)*(?:e[-+]?\d+)?)")  # not the 8 of int8; a version is one number
LONGEST_LINE = 120


class Block(typing.NamedTuple):
    """A fenced block of a page."""

    line: int
    heading: str  # the nearest above it
    language: str
    text: str
    not_run: str | None  # the reason, if the page gives one
    varying: frozenset[str]  # the numbers of an output that differ from run to run, as the block has them

    @property
    def file(self) -> str | None:
        """The file that a comment in the first line names."""
        name = FILE_NAME.fullmatch(self.text.partition("\n")[0])
        return name and name[1]


class Page:
    def __init__(self, name: str, text: str) -> None:
        self.name = name  # the path from the top of the repository
        self.text = text
        self.failures: list[str] = []
        self.blocks = list(self._read())

    def fail(self, line: int, what: str) -> None:
        self.failures.append(f"{self.name}:{line}: {what}")

    def fragments(self) -> dict[pathlib.Path, list[Block]]:
        """The blocks that are parts of programs, by program: tests/docs/fragments/<page>.<heading>.<suffix>."""
        parts = collections.defaultdict(list)
        page = self.name.removeprefix("docs/").removesuffix(".md").replace("/", "-")
        for block in self.blocks:
            if block.language in SUFFIXES and block.not_run is None and not block.file:
                heading = re.sub(r"[^a-z0-9]+", "_", block.heading.lower()).strip("_")
                parts[FRAGMENTS / f"{page}.{heading}{SUFFIXES[block.language]}"].append(block)
        return parts

    def links(self) -> set[str]:
        """The other files that the page links to."""
        links = re.findall(r"\]\(([^)#:]+)(?:#[^)]*)?\)", self.text)
        folder = os.path.dirname(self.name)
        return {os.path.normpath(os.path.join(folder, link)) for link in links} - {self.name}

    def _read(self) -> typing.Iterator[Block]:
        heading, reason, varying = "", None, None
        lines = enumerate(self.text.splitlines(), 1)
        for number, line in lines:
            fence = re.fullmatch(r"\s*(```+)\s*(\S*).*", line)
            if fence:
                text = []
                for _, inside in lines:
                    if inside.strip() == fence[1]:
                        break
                    text.append(inside + "\n")
                block = Block(
                    number, heading, fence[2], textwrap.dedent("".join(text)), reason, frozenset(varying or ())
                )
                for word in sorted(block.varying - set(NUMBER.findall(block.text))):
                    self.fail(number - 1, f"“varies” names {word}, which is no number of the block below")
                yield block
                reason = varying = None
                continue
            if reason is not None:
                self.fail(number - 1, "“not run” is for a block that begins in the next line")
            if varying is not None:
                self.fail(number - 1, "“varies” is for a block that begins in the next line")
            mark = VARIES.fullmatch(line)
            varying = mark and mark[1].split()
            mark = NOT_RUN.fullmatch(line)
            reason = mark and mark[1].strip()
            if reason == "":
                self.fail(number, "say why this is not run: <!-- not run: needs root -->")
            if line.startswith("#"):
                heading = line.strip("# ")
            if len(line) > LONGEST_LINE and not line.startswith("|"):
                self.fail(number, f"fill lines to {LONGEST_LINE} characters")


def read_page(path: pathlib.Path) -> Page:
    return Page(str(path.resolve().relative_to(SOURCES)), path.read_text())


def all_pages() -> list[Page]:
    """Every page that a reader of the repository finds."""
    folders = [path for path in SOURCES.iterdir() if path.is_dir() and path.name not in ("build", "out")]
    nested = [path for folder in folders if folder.name[0] != "." for path in folder.rglob("*.md")]
    return [read_page(path) for path in sorted([*SOURCES.glob("*.md"), *nested])]
