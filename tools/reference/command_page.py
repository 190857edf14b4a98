"""The page of the `gossamer` command, from what its subcommands print with --help."""

import pathlib
import re
import subprocess
from collections.abc import Iterator

import markup

COLUMN = 30  # in which a description begins, on a line of its own if the option reaches that far

INTRODUCTION = """The `gossamer` command measures the library on your machines, and advises on a configuration. It is
installed with the library. `gossamer SUBCOMMAND --help` prints the options of the version that you have installed.
Sizes, rates, durations and counts [take units](../configuration.md#units)."""

ENTRY = re.compile(rf"^  (\S.*)\n((?: {{{COLUMN}}}.*\n)*)", re.M)
TYPES = {"COUNT": "integer"}

Section = list[list[str]]  # each option, subcommand or example: its name, its description, and a line of facts


def cut(first: str, further: str) -> list[str]:
    lines = [line.strip() for line in further.splitlines()]
    if first[COLUMN - 3 : COLUMN - 2] == " " and not first[COLUMN - 2 :].startswith("..."):
        return [first[: COLUMN - 2].strip(), first[COLUMN - 2 :], *lines]
    return [first, *lines]


def read_help(*command: str | pathlib.Path) -> tuple[str, str, dict[str, Section]]:
    """The summary, the line of usage, and the sections by their titles."""
    printed = subprocess.run([*command, "--help"], check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout
    summary, usage, rest = printed.split("\n", 2)
    sections = {}
    for title, body in re.findall(r"^(\S.*):\n((?:  .*\n)+)", rest, re.M):
        entries = [[first] if title == "Examples" else cut(first, further) for first, further in ENTRY.findall(body)]
        if listed := [entry for entry in entries if entry[0] != "-h,--help"]:
            sections[title] = listed
    return summary, re.sub(r"^Usage: \S+", "gossamer", usage), sections


def quoted(words: list[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def prose(text: str) -> str:
    return markup.escaped(re.sub(r"--[\w-]+", r"`\g<0>`", text))


def row(left: str, description: str, facts: str = "") -> list[str]:
    names, _, kind = left.removesuffix(" ...").partition(" ")
    value, default, meaning = TYPES.get(kind, kind.lower()), "", [prose(markup.sentence(description, ["openmpi"]))]
    for fact in filter(None, facts[1:-1].split("; ")):
        if fact.startswith("one of "):
            value = quoted(fact.removeprefix("one of ").split(", "))
        elif fact.startswith("default "):
            default = quoted([fact.removeprefix("default ")])
        elif re.fullmatch(r"\d\S* to \S+", fact):
            value += f", {fact}"
        else:
            meaning.append(prose(fact[0].upper() + fact[1:]) + ".")
    return [quoted(names.split(",")), value, default, " ".join(meaning)]


def subcommand_parts(gossamer: pathlib.Path, name: str) -> Iterator[str]:
    summary, usage, sections = read_help(gossamer, name)
    yield f"## gossamer {name}"
    if "Positionals" in sections:
        yield markup.code(usage, "sh", "the form of the command")
    yield markup.paragraph(prose(markup.sentence(summary)))
    examples = "\n".join(line for (line,) in sections.pop("Examples"))
    yield markup.code(examples, "sh", "tools.command runs those without mpirun")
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
