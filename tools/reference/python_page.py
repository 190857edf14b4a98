"""The page of the Python API, from signatures and docstrings."""

import ast
import pathlib
import re
from collections.abc import Iterator

import docstrings
import markup
from python_sources import Definition, Function, Package

ADAPTERS = "torch", "transformers", "lightning", "pytorch_lightning", "keras", "jax"
MODULES = ["gossamer", *(f"gossamer.{each}" for each in ADAPTERS)]
STAND_INS = ["gossamer.horovod.torch", "gossamer.horovod.keras"]  # Horovod's own manual explains their names.
LONGEST_SIGNATURE = 80  # A longer line would not fit the site's column.
LONGEST_ROW = 320  # A method with a longer docstring gets a section of its own.
#: These names come first in their modules. The other names follow in alphabetical order.
MAIN = "Comm Tensor Request ShardedTensor average State hook Outer Gossip Group Stats Report".split()
MADE_BY_LIBRARY = {"Tensor", "ShardedTensor", "Request", "Report"}  # Users never call their constructors.

INTRODUCTION = """This page lists the public classes and functions of the package `gossamer`.
[The guide](../pytorch.md) shows them in use. Every `config` is a text of [keys](specs.md#keys)."""


class Shown:
    """What the page has explained so far. Each docstring is complete for help(), but the page has each text once."""

    def __init__(self) -> None:
        self._owners: dict[tuple[str, ...], str] = {}

    def elsewhere(self, owner: str, name: str, text: str) -> str | None:
        """The class above `owner` that has this name with this text, as seen from the module of `owner`."""
        first = self._owners.setdefault((name, *text.split()), owner)
        return None if first == owner else first.removeprefix(owner.rpartition(".")[0] + ".")

    def entries(self, owner: str, entries: docstrings.Entries) -> docstrings.Entries:
        repeated: dict[str, list[str]] = {}
        for name, text in entries:
            if "as for `" not in text and (other := self.elsewhere(owner, name, text)):  # no chain of references
                repeated.setdefault(other, []).append(name)
            else:
                yield name, text
        yield from ((", ".join(names), f"As for `{other}`.") for other, names in repeated.items())


def parameters(function: Function, with_types: bool = True) -> list[str]:
    """As the source has them, without `self`."""

    def one(argument: ast.arg, default: ast.expr | None = None, stars: str = "") -> str:
        text = stars + (ast.unparse(argument) if with_types else argument.arg)
        if default is None:
            return text
        return text + (" = " if argument.annotation and with_types else "=") + ast.unparse(default).replace("'", '"')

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


def is_property(function: Function) -> bool:
    return any(ast.unparse(each) == "property" for each in function.decorator_list)


def signature(name: str, function: Function) -> str:
    result = ast.unparse(function.returns) if function.returns else "None"
    if is_property(function):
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
            comments = definition.module.lines[node.lineno - 1].split("  # ")[1:]
            comment = " ".join(each for each in comments if not each.startswith("type: ignore"))
            rows.append([f"`{ast.unparse(node)}`", markup.escaped(comment)])
    if any(comment for _, comment in rows):
        yield markup.table(["field", "meaning"], rows)
    elif rows:
        yield markup.paragraph(", ".join(field for field, _ in rows) + ".")


def method_parts(owner: str, methods: dict[str, Function], shown: Shown) -> Iterator[str]:
    """A table of the methods with a short docstring, and a section for each other method."""
    rows, sections = [], []
    repeated: dict[str, list[str]] = {}
    for name, function in methods.items():
        call = f"`{name}`" if is_property(function) else f"`{name}({', '.join(parameters(function, False))})`"
        text = ast.get_docstring(function) or ""
        if other := shown.elsewhere(owner, call, text):
            repeated.setdefault(other, []).append(call)
            continue
        if len(text) <= LONGEST_ROW and not any(each.startswith("- ") for each in docstrings.parts(function, function)):
            rows.append([call, markup.escaped(text)])
        else:
            heading = f"#### {owner.rpartition('.')[2]}.{markup.escaped(name)}"
            if signature(name, function) == f"{name}()":
                sections += [f"{heading}()", *docstrings.parts(function)]
            else:
                sections += [heading, *function_parts(name, function)]
    rows += [[", ".join(calls), f"As in `{other}`."] for other, calls in repeated.items()]
    if rows:
        yield markup.table(["method", "what it does"], rows)
    yield from sections


def class_parts(owner: str, definition: Definition, package: Package, shown: Shown) -> Iterator[str]:
    assert isinstance(definition.node, ast.ClassDef)
    name = owner.rpartition(".")[2]
    methods = package.methods(definition)
    constructor = methods.get("__init__")
    if constructor and name not in MADE_BY_LIBRARY:
        yield markup.code(signature(name, constructor), "python", "a signature")
    yield from docstrings.parts(definition.node, constructor, lambda entries: shown.entries(owner, entries))
    bases = package.public_bases(definition)
    if bases:
        yield markup.paragraph(f"A subclass of {' and '.join(f'`{base}`' for base in bases)}.")
    yield from fields(definition)
    public = {key: each for key, each in methods.items() if key == "__call__" or not key.startswith("_")}
    # A method without a docstring is for a framework, such as a callback's on_train_begin.
    for_users = {key: each for key, each in public.items() if ast.get_docstring(each) or not bases}
    yield from method_parts(owner, for_users, shown)


def stand_in_names(module: str, package: Package) -> str:
    """The names that all stand-ins have are listed under the first."""
    common = sorted(set.intersection(*(set(package.public(each)) for each in STAND_INS)))
    own = ", ".join(f"`{name}`" for name in package.public(module) if name not in common)
    if module != STAND_INS[0]:
        return f"Besides [the common names]({markup.anchor(STAND_INS[0])}), this module has {own}."
    listed = ", ".join(f"`{name}`" for name in common)
    return f"Both modules for Horovod have these of its names: {listed}. This module also has {own}."


def module_parts(module: str, package: Package, shown: Shown) -> Iterator[str]:
    yield f"## {module}"
    yield from docstrings.parts(package.module(module).tree)
    if module in STAND_INS:
        yield markup.paragraph(stand_in_names(module, package))
        return
    public = package.public(module)
    if module != "gossamer":  # An adapter may hand on names of the package, which have their sections there.
        public = {name: each for name, each in public.items() if name not in package.public("gossamer")}
    public = {name: public[name] for name in [*MAIN, *public] if name in public}
    links = (f"[`{name}`]({markup.anchor(f'{module}.{name}')})" for name in public)
    if len(public) > 2:
        yield markup.paragraph(f"The module has {', '.join(links)}.")
    for name, definition in public.items():
        yield f"### {module}.{markup.escaped(name)}"
        if definition and isinstance(definition.node, ast.ClassDef):
            yield from class_parts(f"{module}.{name}", definition, package, shown)
        elif definition and isinstance(definition.node, Function):
            yield from function_parts(name, definition.node)


def parts(folder: pathlib.Path) -> Iterator[str]:
    package = Package(folder)
    yield "# Python API"
    yield INTRODUCTION
    yield "\n".join(f"- [`{module}`]({markup.anchor(module)})" for module in MODULES + STAND_INS)
    of_adapters = Shown()
    for module in MODULES + STAND_INS:
        yield from module_parts(module, package, Shown() if module == "gossamer" else of_adapters)
