"""The page of the Python API, from signatures and docstrings."""

import ast
import pathlib
import re
from collections.abc import Iterator

import docstrings
import markup
from python_sources import Definition, Function, Package

MODULES = ["gossamer", *(f"gossamer.{each}" for each in ("torch", "transformers", "lightning", "keras", "jax"))]
STAND_INS = ["gossamer.horovod.torch", "gossamer.horovod.keras"]  # Horovod's own manual explains their names.
LONGEST_SIGNATURE = 80  # A longer line would not fit the site's column.

INTRODUCTION = """This page lists the public classes and functions of the package `gossamer`.
[Which interface to take](../reference.md#which-interface-to-take) compares them, and
[Python and PyTorch](../python.md) shows them in use. Every `config` is a text of
[configuration keys](specs.md#configuration)."""


def parameters(function: Function) -> list[str]:
    """As the source has them, without `self`."""

    def one(argument: ast.arg, default: ast.expr | None = None, stars: str = "") -> str:
        text = stars + ast.unparse(argument)
        if default is None:
            return text
        return text + (" = " if argument.annotation else "=") + ast.unparse(default).replace("'", '"')

    given = function.args
    positional = [*given.posonlyargs, *given.args]
    defaults = [None] * (len(positional) - len(given.defaults)) + given.defaults
    listed = [one(each, default) for each, default in zip(positional, defaults, strict=True) if each.arg != "self"]
    if given.vararg or given.kwonlyargs:
        listed.append(one(given.vararg, stars="*") if given.vararg else "*")
    listed += [one(each, default) for each, default in zip(given.kwonlyargs, given.kw_defaults, strict=True)]
    if given.kwarg:
        listed.append(one(given.kwarg, stars="**"))
    return [re.sub(r"\b_\w+\.", "", each) for each in listed]  # Users do not see the private modules.


def signature(name: str, function: Function) -> str:
    result = ast.unparse(function.returns) if function.returns else "None"
    if any(ast.unparse(each) == "property" for each in function.decorator_list):
        return f"{name}: {result}"
    end = ")" if result == "None" else f") -> {result}"
    listed = parameters(function)
    line = f"{name}({', '.join(listed)}{end}"
    return line if len(line) <= LONGEST_SIGNATURE else "\n".join([f"{name}(", *(f"    {x}," for x in listed), end])


def function_parts(name: str, function: Function) -> Iterator[str]:
    yield markup.code(signature(name, function), "python", "a signature")
    yield from docstrings.parts(function, function)


def fields(definition: Definition) -> Iterator[str]:
    """The table of a named tuple's fields or an enumeration's values, with the comments at the ends of their lines."""
    rows = []
    for node in definition.node.body:
        if isinstance(node, (ast.Assign, ast.AnnAssign)) and not ast.unparse(node).startswith("_"):
            comment = definition.module.lines[node.lineno - 1].partition("  # ")[2]
            rows.append([f"`{ast.unparse(node)}`", markup.escaped(comment)])
    if any(comment for _, comment in rows):
        yield markup.table(["field", "meaning"], rows)
    elif rows:
        yield markup.paragraph(", ".join(field for field, _ in rows) + ".")


def class_parts(name: str, definition: Definition, package: Package) -> Iterator[str]:
    assert isinstance(definition.node, ast.ClassDef)
    methods = package.methods(definition)
    constructor = methods.get("__init__")
    if constructor:
        yield markup.code(signature(name, constructor), "python", "a signature")
    yield from docstrings.parts(definition.node, constructor)
    bases = package.public_bases(definition)
    if bases:
        yield markup.paragraph(f"A subclass of {' and '.join(f'`{base}`' for base in bases)}.")
    yield from fields(definition)
    for method, function in methods.items():
        is_public = method == "__call__" or not method.startswith("_")
        is_for_framework = bases and not ast.get_docstring(function)  # such as a callback's on_train_begin
        if is_public and not is_for_framework:
            yield f"#### {name}.{markup.escaped(method)}"
            yield from function_parts(method, function)


def module_parts(module: str, package: Package) -> Iterator[str]:
    yield f"## {module}"
    yield from docstrings.parts(package.module(module).tree)
    public = package.public(module)
    if module in STAND_INS:
        yield markup.paragraph(f"The module has these of Horovod's names: {', '.join(f'`{x}`' for x in public)}.")
        return
    links = (f"[`{name}`]({markup.anchor(f'{module}.{name}')})" for name in public)
    yield markup.paragraph(f"The module has {', '.join(links)}.")
    for name, definition in public.items():
        yield f"### {module}.{markup.escaped(name)}"
        if definition and isinstance(definition.node, ast.ClassDef):
            yield from class_parts(name, definition, package)
        elif definition and isinstance(definition.node, Function):
            yield from function_parts(name, definition.node)


def parts(folder: pathlib.Path) -> Iterator[str]:
    package = Package(folder)
    yield "# Python API"
    yield INTRODUCTION
    yield "\n".join(f"- [`{module}`]({markup.anchor(module)})" for module in MODULES + STAND_INS)
    for module in MODULES + STAND_INS:
        yield from module_parts(module, package)
