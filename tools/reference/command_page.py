"""The page of the `gossamer` command, from what its subcommands print with --help."""

import pathlib
import re
import subprocess
from collections.abc import Iterator

import markup

COLUMN = 30  # in which CLI11 begins a description, on a line of its own if the option reaches that far

INTRODUCTION = """The `gossamer` command measures the library on your machines, and advises on a configuration. It is
installed with the library. `gossamer SUBCOMMAND --help` prints the options of the version that you have installed."""

OPTION = re.compile(
    r"(?P<names>\S+)(?: (?!REQUIRED|Needs:|Excludes:)(?P<type>(?:.*?\(=.*?\))?[^=]*?)(?:=(?P<default>\S+))?)?"
    r"(?P<repeats> \.\.\.)?(?P<required> REQUIRED)?(?: Needs: (?P<needs>.*?))?(?: Excludes: (?P<excludes>.*))?"
)
TYPES = {"INT": "integer", "UINT": "integer", "FLOAT": "number", "TEXT": "text"}

Section = list[tuple[str, str]]  # each option or subcommand, with its description


def read_help(*command: str | pathlib.Path) -> tuple[str, str, dict[str, Section]]:
    """The summary, the line of usage, and the sections by their titles."""
    printed = subprocess.run([*command, "--help"], check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout
    summary, usage, rest = printed.split("\n", 2)
    sections = {}
    for title, body in re.findall(r"^(\S.*):\n((?:  .*\n)+)", rest, re.M):
        entries = re.findall(rf"^  (\S.*)(?:\n {{{COLUMN}}}(.*))?", body, re.M)
        cut = [(left, text) if text else (left[: COLUMN - 2].strip(), left[COLUMN - 2 :]) for left, text in entries]
        if listed := [entry for entry in cut if entry[0] != "-h,--help"]:
            sections[title] = listed
    return summary, re.sub(r"^Usage: \S+", "gossamer", usage), sections


def quoted(words: list[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def prose(text: str) -> str:
    return markup.escaped(re.sub(r"--[\w-]+", r"`\g<0>`", text))


def values(kind: str) -> str:
    """CLI11's name of a type, such as `INT:INT in [1 - 512]`, in words."""
    if choices := re.search(r"\{(.*?)\}", kind):
        return quoted([choice.partition("->")[0] for choice in choices[1].split(",")])
    first = kind.partition(":")[0]
    name = "size" if ":SIZE" in kind else TYPES.get(first, first.lower())
    if limits := re.search(r"in \[(\S+) - (\S+)\]", kind):
        return f"{name}, {limits[1]} to {limits[2]}"
    return name + (", from 0" if ":NONNEGATIVE" in kind else ", above 0" if ":POSITIVE" in kind else "")


def row(left: str, description: str) -> list[str]:
    option = OPTION.fullmatch(left)
    if option is None:
        raise ValueError(f"{__file__} does not understand this option of --help: {left}")
    meaning = [prose(description) + "."]
    if option["required"]:
        meaning.append("Required.")
    if option["needs"]:
        meaning.append(f"Needs {quoted(option['needs'].split())}.")
    if option["excludes"]:
        meaning.append(f"Not with {quoted(sorted(option['excludes'].split()))}.")
    kind, default = option["type"] or "", option["default"]
    # An option whose default is below its range, such as --ranks 0, is one that is not given.
    is_absent = default in (None, "[]") or (default == "0" and re.search(r"in \[(?!0 )", kind))
    return [quoted(option["names"].split(",")), values(kind), "" if is_absent else f"`{default}`", " ".join(meaning)]


def subcommand_parts(gossamer: pathlib.Path, name: str) -> Iterator[str]:
    summary, usage, sections = read_help(gossamer, name)
    yield f"## gossamer {name}"
    yield markup.code(usage, "sh", "the form of the command")
    yield markup.paragraph(prose(markup.sentence(summary)))
    for title, options in sections.items():
        if title not in ("Options", "Positionals"):
            yield f"### {title}"
        heading = ["argument" if title == "Positionals" else "option", "value", "default", "meaning"]
        yield markup.table(heading, (row(*option) for option in options))


def parts(gossamer: pathlib.Path) -> Iterator[str]:
    subcommands = read_help(gossamer)[2]["Subcommands"]
    yield "# The gossamer command"
    yield INTRODUCTION
    rows = [
        [f"[`{name}`](#gossamer-{name})", markup.escaped(re.split(r"[.:] ", summary)[0].rstrip("."))]
        for name, summary in subcommands
    ]
    yield markup.table(["subcommand", "purpose"], rows)
    for name, _ in subcommands:
        yield from subcommand_parts(gossamer, name)
