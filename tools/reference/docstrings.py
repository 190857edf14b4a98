"""Docstrings as Markdown: paragraphs, examples, and lists of parameters."""

import ast
import re
import textwrap
from collections.abc import Callable, Iterable, Iterator

import markup
from python_sources import Function

SECTION = re.compile(r"(Args|Attributes|Returns|Yields|Raises):\n((?:    .*\n?)+)")  # in Google's style

Entries = Iterable[tuple[str, str]]  # names, such as "config, group", each with its explanation
Filter = Callable[[Entries], Entries]


def is_code(part: str) -> bool:
    """Formatters remove the indentation of an example that ends a docstring, so Python's parser decides."""
    try:
        ast.parse(part)
    except SyntaxError:
        return part.startswith("    ")
    return "(" in part or "import " in part


def items(entries: Entries) -> str:
    lines = (re.sub(r"[*\w.]+", r"`\g<0>`", names) + ": " + markup.escaped(text) for names, text in entries)
    return "\n".join(markup.paragraph(line, "- ") for line in lines)


def section(title: str, body: str, shorten: Filter) -> Iterator[str]:
    first, *rest = re.split(r"^([*\w.]+(?:, \w+)*): ", textwrap.dedent(body), flags=re.M)
    yield markup.paragraph(f"{'Parameters' if title == 'Args' else title}: {markup.escaped(first)}")
    if rest:
        yield items(shorten(zip(rest[::2], rest[1::2], strict=True)))


def prose(part: str, parameters: list[str]) -> Iterator[str]:
    """A paragraph. A sentence that begins with parameters and a colon, as "root: …", begins an item of a list."""
    name = "(?:" + "|".join(parameters) + ")" if parameters else "(?!)"
    text = re.sub("::$", ":", " ".join(part.split()))
    first, *rest = re.split(rf"(?:^|(?<=\. ))({name}(?:, {name})*): ", text)
    if first:
        yield markup.paragraph(markup.escaped(first))
    if rest:
        yield items(zip(rest[::2], rest[1::2], strict=True))


def parts(
    node: ast.Module | ast.ClassDef | Function, function: Function | None = None, shorten: Filter = list
) -> Iterator[str]:
    """The docstring of `node`, which may explain the parameters of `function`. `shorten` gets the entries of each of
    its sections."""
    parameters = [each.arg for each in ast.walk(function.args) if isinstance(each, ast.arg)] if function else []
    example: list[str] = []
    for index, part in enumerate([*(ast.get_docstring(node) or "").split("\n\n"), ""]):
        titled = SECTION.fullmatch(part)
        if index > 0 and not titled and is_code(part):
            example.append(part)
            continue
        if example:
            yield markup.code(textwrap.dedent("\n\n".join(example)), "python", "a part of a program")
            example = []
        if titled:
            yield from section(titled[1], titled[2], shorten)
        elif part.startswith("- "):
            yield "\n".join(markup.paragraph(markup.escaped(each), "- ") for each in part[2:].split("\n- "))
        else:
            yield from prose(part, parameters)
