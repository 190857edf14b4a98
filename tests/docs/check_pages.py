"""Does what the pages tell their readers to do: python3 tests/docs/check_pages.py docs/getting_started.md …

Runs every fenced block of the given pages with the library in build/release, or in the build that GOSSAMER_BUILD names.
Without a page: checks the manual as a whole. Prints nothing unless something is wrong. docs/contributing.md has the
rules for blocks.
"""

import pathlib
import re
import sys
import tempfile
import textwrap
import typing

import tables
from pages import FRAGMENTS, NUMBER, SOURCES, SUFFIXES, Block, Page, all_pages, read_page
from shell import Failed, Shell

NOT_LINKED = {"README.md", "bindings/python/README.md"}  # the front pages of the repository and of the wheel


def same(expected: str, printed: str, varying: typing.Container[str]) -> bool:
    """Whether the texts are equal but for blanks. In `expected` a … stands for anything, and each number that is in
    `varying` for any number."""

    def pattern(part: str) -> str:
        pieces = NUMBER.split(" ".join(part.split()))
        return "".join(NUMBER.pattern if piece in varying else re.escape(piece) for piece in pieces)

    return re.fullmatch(".*".join(map(pattern, expected.split("…"))), " ".join(printed.split())) is not None


class Run:
    """Runs the blocks of a page in a folder of its own."""

    def __init__(self, page: Page, shell: Shell) -> None:
        self.page = page
        self.shell = shell
        self.commands = ""
        self.files: dict[str, Block] = {}

    def blocks(self) -> None:
        before, printed = None, None
        for block in self.page.blocks:
            if block.language == "text":
                self._compare(block, before, printed)
            elif block.not_run is None:
                printed = self._take(block)
            before = block
        for program, fragments in self.page.fragments().items():
            self._run_fragments(program, fragments)
        for name, block in self.files.items():
            word = "cmake" if name == "CMakeLists.txt" else pathlib.Path(name).stem
            others = [other.text for other in self.files.values() if other is not block]
            if not re.search(rf"\b{re.escape(word)}\b", "\n".join([self.commands, *others])):
                self.page.fail(block.line, f"no command that is run uses {name}: is this not run, either?")

    def _take(self, block: Block) -> str | None:
        """Runs or writes a block, unless it is a fragment. Returns what a command has printed."""
        if block.language == "sh":
            self.commands += block.text
            return self._run(block.line, block.text)
        if block.language == "config":
            self._run(block.line, f"python3 tests/docs/configurations.py <<'END'\n{block.text}END")
        elif block.file:
            self.files[block.file] = block
            (self.shell.folder / block.file).write_text(block.text)
        elif block.language not in SUFFIXES:
            known = ", ".join(["sh", "text", "config", *SUFFIXES])
            self.page.fail(
                block.line,
                f"“{block.language}” is none of the languages that are run: {known}. Name a file in a comment in the "
                "first line, for the commands that follow, or say above the block: <!-- not run: the reason -->",
            )
        return None

    def _compare(self, block: Block, before: Block | None, printed: str | None) -> None:
        if block.not_run is not None:
            return
        if before is None or before.language != "sh":
            self.page.fail(block.line, "`text` is what the `sh` block just above prints, and there is none")
        elif printed is None or before.not_run is not None or same(block.text, printed, block.varying):
            return
        elif same(block.text, printed, NUMBER.findall(block.text)):
            self.page.fail(
                block.line,
                "the commands above print other numbers. Correct the page, or name the numbers that differ from run "
                f"to run in the line above the block: <!-- varies: 21.8 0.35 -->\n{printed}",
            )
        else:
            self.page.fail(block.line, f"the commands above print something else:\n{printed}")

    def _run_fragments(self, path: pathlib.Path, blocks: list[Block]) -> None:
        """Puts the blocks into their program, where it has the word EXAMPLE, and runs it."""
        line = blocks[0].line
        parts = [block.text for block in blocks]
        if path.exists():
            text = path.read_text()
        elif path.suffix == ".cpp" and re.search(r"_(entry|method)\(\) noexcept", "".join(parts)):
            text = "EXAMPLE\n"  # a part of the library needs no program
        else:
            self.page.fail(
                line,
                "name the file in a comment in the first line, for the commands that follow; or, for a part of a "
                f"program, write {path.relative_to(SOURCES)} with the line EXAMPLE in its place",
            )
            return
        places = re.findall(r"^.*\bEXAMPLE\b.*\n", text, re.M)
        if len(places) == 1:
            parts = ["\n".join(parts)]
        if len(places) != len(parts):
            self.page.fail(line, f"{path.name} has {len(places)} lines EXAMPLE for {len(parts)} blocks")
            return
        for place, part in zip(places, parts, strict=True):
            indent = place[: len(place) - len(place.lstrip())]
            text = text.replace(place, textwrap.indent(part, indent), 1)
        try:
            self.shell.run_program(text, path.suffix)
        except Failed as failure:
            self.page.fail(line, f"in {path.name}: {failure}")

    def _run(self, line: int, command: str) -> str | None:
        try:
            return self.shell.run(command)
        except Failed as failure:
            self.page.fail(line, str(failure))
            return None


def check_page(path: str) -> list[str]:
    page = read_page(pathlib.Path(path))
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        shell = Shell(pathlib.Path(folder))
        if "./simulation" in page.text:
            shell.run("mpicc -O1 -o simulation tests/docs/simulation.c")
        Run(page, shell).blocks()
        if page.name in tables.CHECKS:
            tables.CHECKS[page.name](page, shell)
    return page.failures


def check_manual() -> list[str]:
    """What concerns all pages together."""
    pages = all_pages()
    linked = {link for page in pages for link in page.links()}
    programs = {program for page in pages for program in page.fragments()}
    failures = [f"{page.name}: no other page links to it" for page in pages if page.name not in linked | NOT_LINKED]
    failures += [failure for page in pages for failure in page.failures]  # of form: the pages' own tests are slow
    failures += [f"{path}: no page has a block for it" for path in FRAGMENTS.glob("*") if path not in programs]
    return failures


if __name__ == "__main__":
    failed = [failure for path in sys.argv[1:] for failure in check_page(path)] if sys.argv[1:] else check_manual()
    print("\n\n".join(failed), end="\n" if failed else "")
    sys.exit(bool(failed))
