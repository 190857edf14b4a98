"""The page of the `gossamer` command, from what its subcommands print with --help."""

import pathlib
import re
import subprocess
from collections.abc import Iterator

import markup

COLUMN = 30  # in which a description begins, on a line of its own if the option reaches that far

INTRODUCTION = """The `gossamer` command measures the library on your machines, and advises on a configuration. It is
installed with the library. `gossamer SUBCOMMAND --help` prints the options of the version that you have installed.
Sizes, rates, durations and counts [take units](../configuration.md#units). A plain number means GB/s for a rate,
microseconds for `--latency`, and seconds for other durations. If two arguments exclude each other, the later one in the
tables says so."""

ENTRY = re.compile(rf"^  (\S.*)\n((?: {{{COLUMN}}}.*\n)*)", re.M)
TYPES = {"COUNT": "integer"}

Section = list[list[str]]  # each option, subcommand or example: its name, its description, and a line of facts


def cut(first: str, further: str) -> list[str]:
    lines = [line.strip() for line in further.splitlines()]
    if first[COLUMN - 3 : COLUMN - 2] == " " and not first[COLUMN - 2 :].startswith("..."):
        return [first[: COLUMN - 2].strip(), first[COLUMN - 2 :], *lines]
    return [first, *lines]


def read_help(*command: str | pathlib.Path) -> tuple[str, dict[str, Section]]:
    """The summary, and the sections by their titles."""
    printed = subprocess.run([*command, "--help"], check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout
    summary, _usage, rest = printed.split("\n", 2)
    sections = {}
    for title, body in re.findall(r"^(\S.*):\n((?:  .*\n)+)", rest, re.M):
        entries = [[first] if title == "Examples" else cut(first, further) for first, further in ENTRY.findall(body)]
        if listed := [entry for entry in entries if entry[0] != "-h,--help"]:
            sections[title] = listed
    return summary, sections


def quoted(words: list[str]) -> str:
    return ", ".join(f"`{word}`" for word in words)


def prose(text: str) -> str:
    return markup.escaped(re.sub(r"--[\w-]+", r"`\g<0>`", text))


def plain_unit(names: str, kind: str) -> str | None:
    """As the introduction gives it."""
    return "microseconds" if names == "--latency" else {"RATE": "GB/s", "DURATION": "seconds"}.get(kind)


def row(earlier: set[str], left: str, description: str, facts: str = "") -> list[str]:
    """`earlier` has the names of the subcommand's arguments above this one, and gets this one's."""
    names, _, kind = left.removesuffix(" ...").partition(" ")
    value, default, meaning = TYPES.get(kind, kind.lower()), "", [prose(markup.sentence(description, ["openmpi"]))]
    for fact in filter(None, facts[1:-1].split("; ")):
        if fact.startswith("one of "):
            value = quoted(fact.removeprefix("one of ").split(", "))
        elif fact.startswith("default "):
            default = quoted([fact.removeprefix("default ")])
        elif re.fullmatch(r"\d\S* to \S+", fact):
            value += f", {fact}"
        elif fact.startswith("not with "):
            if others := [each for each in fact.removeprefix("not with ").split(", ") if each in earlier]:
                meaning.append(prose(f"Not with {', '.join(others)}."))
        elif fact != f"a plain number is {plain_unit(names, kind)}":
            meaning.append(prose(fact[0].upper() + fact[1:]) + ".")
    earlier.update(names.split(","))
    return [quoted(names.split(",")), value, default, " ".join(meaning)]


def subcommand_parts(gossamer: pathlib.Path, name: str) -> Iterator[str]:
    summary, sections = read_help(gossamer, name)
    yield f"## gossamer {name}"
    yield markup.paragraph(prose(markup.sentence(summary)))
    examples = "\n".join(line for (line,) in sections.pop("Examples"))
    yield markup.code(examples, "sh", "tools.command runs those without mpirun")
    untitled = [*sections.pop("Positionals", []), *sections.pop("Options", [])]
    earlier: set[str] = set()
    for title, arguments in {"": untitled, **sections}.items():
        if title:
            yield f"### {title}"
        if arguments:
            yield markup.table(["argument", "value", "default", "meaning"], (row(earlier, *each) for each in arguments))


def parts(gossamer: pathlib.Path) -> Iterator[str]:
    subcommands = read_help(gossamer)[1]["Subcommands"]
    yield "# The gossamer command"
    yield INTRODUCTION
    links = (f"[`{name}`](#gossamer-{name})" for name, _ in subcommands)
    yield markup.paragraph(f"The subcommands are {', '.join(links)}.")
    for name, _ in subcommands:
        yield from subcommand_parts(gossamer, name)
