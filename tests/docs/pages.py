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
MARK = re.compile(r"\s*<!--\s*(not run|varies|from)\b:?(.*?)-->\s*")  # about the block in the next line
NUMBER = re.compile(r"((?<![\w.])[-+]?\d+(?:\.\d+)*(?:e[-+]?\d+)?)")  # not the 8 of int8; a version is one number
LONGEST_LINE = 120


class Block(typing.NamedTuple):
    """A fenced block of a page."""

    line: int
    heading: str  # the nearest above it
    language: str
    text: str
    not_run: str | None = None  # the reason, if the page gives one
    varying: frozenset[str] = frozenset()  # the numbers of an output that differ from run to run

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
        heading, mark = "", None
        lines = enumerate(self.text.splitlines(), 1)
        for number, line in lines:
            fence = re.fullmatch(r"\s*(```+)\s*(\S*).*", line)
            if fence:
                text = []
                for _, inside in lines:
                    if inside.strip() == fence[1]:
                        break
                    text.append(inside + "\n")
                block = Block(number, heading, fence[2], textwrap.dedent("".join(text)))
                yield self._marked(block, mark[1], mark[2].strip()) if mark else block
                mark = None
                continue
            if mark:
                self.fail(number - 1, f"“{mark[1]}” is for a block that begins in the next line")
            mark = MARK.fullmatch(line)
            if line.startswith("#"):
                heading = line.strip("# ")
            if len(line) > LONGEST_LINE and not line.startswith("|"):
                self.fail(number, f"fill lines to {LONGEST_LINE} characters")

    def _marked(self, block: Block, kind: str, words: str) -> Block:
        """The block with what the comment in the line above says about it."""
        line = block.line - 1
        if kind == "varies":
            for word in sorted(set(words.split()) - set(NUMBER.findall(block.text))):
                self.fail(line, f"“varies” names {word}, which is no number of the block below")
            return block._replace(varying=frozenset(words.split()))
        if kind == "from":
            if not (SOURCES / words).is_file():
                self.fail(line, f"there is no file “{words}”: give its path from the top of the repository")
            elif not is_excerpt(block.text, (SOURCES / words).read_text()):
                self.fail(line, f"{words} does not have the lines of the block below: copy them again")
            return block._replace(not_run=f"is a part of {words}")
        if not words:
            self.fail(line, "say why this is not run: <!-- not run: needs root -->")
        return block._replace(not_run=words)


def is_excerpt(excerpt: str, whole: str) -> bool:
    """Whether `whole` has these lines in this order, but for their indentation. A line … stands for any lines."""
    lines = (line.strip() for line in excerpt.splitlines())
    pattern = "".join(r"(?:.*\n)*?" if line == "…" else rf" *{re.escape(line)}\n" for line in lines)
    return re.search("^" + pattern, whole, re.M) is not None


def read_page(path: pathlib.Path) -> Page:
    return Page(str(path.resolve().relative_to(SOURCES)), path.read_text())


def all_pages() -> list[Page]:
    """Every page that a reader of the repository finds."""
    folders = [path for path in SOURCES.iterdir() if path.is_dir() and path.name not in ("build", "out")]
    nested = [path for folder in folders if folder.name[0] != "." for path in folder.rglob("*.md")]
    return [read_page(path) for path in sorted([*SOURCES.glob("*.md"), *nested])]
