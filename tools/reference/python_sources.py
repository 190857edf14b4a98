"""Finds the public names of a package in its sources. Nothing is imported, so no framework needs to be installed."""

import ast
import importlib.util
import pathlib
from collections.abc import Iterator
from typing import NamedTuple

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Module(NamedTuple):
    package: str  # against which its relative imports count
    tree: ast.Module
    lines: list[str]

    def imports(self) -> Iterator[tuple[str, ast.alias]]:
        """What the module takes from other modules of its package, each with the full name of that module."""
        for node in self.tree.body:
            if isinstance(node, ast.ImportFrom) and node.level > 0:
                source = importlib.util.resolve_name("." * node.level + (node.module or ""), self.package)
                yield from ((source, alias) for alias in node.names)


class Definition(NamedTuple):
    module: Module
    node: ast.ClassDef | Function


class Package:
    def __init__(self, folder: pathlib.Path) -> None:
        """`folder` has the folder of the package."""
        self._folder = folder
        self._modules: dict[str, Module] = {}

    def module(self, name: str) -> Module:
        if name not in self._modules:
            path = self._folder.joinpath(*name.split("."))
            is_package = path.is_dir()
            text = (path / "__init__.py" if is_package else path.with_suffix(".py")).read_text(encoding="utf-8")
            package = name if is_package else name.rpartition(".")[0]
            self._modules[name] = Module(package, ast.parse(text), text.splitlines())
        return self._modules[name]

    def public(self, name: str) -> dict[str, Definition | None]:
        """A module's public names in alphabetical order, classes first. None stands for a constant or a module."""
        module = self.module(name)
        names = self._listed_names(module)
        if missing := self._offered_names(module) - names:
            raise SystemExit(f"{name} needs these names in its __all__: {', '.join(sorted(missing))}")
        return {each: self._find(module, each) for each in sorted(names)}

    def methods(self, definition: Definition) -> dict[str, Function]:
        """The methods of a class, with those that it inherits from bases that are not public."""
        found = {node.name: node for node in definition.node.body if isinstance(node, Function)}
        for base_name, base in self._bases(definition):
            for name, inherited in self.methods(base).items() if base and not self._is_public(base_name) else ():
                if name not in found or (name != "__init__" and not ast.get_docstring(found[name])):
                    found[name] = inherited
        return found

    def public_bases(self, definition: Definition) -> list[str]:
        """The bases of a class that a user can name: those of other packages, and the package's public classes."""
        return [name for name, base in self._bases(definition) if base is None or self._is_public(name)]

    def _is_public(self, name: str) -> bool:
        return name in self._public_names(self.module("gossamer"))

    def _bases(self, definition: Definition) -> list[tuple[str, Definition | None]]:
        assert isinstance(definition.node, ast.ClassDef)
        return [(name, self._find(definition.module, name)) for name in map(ast.unparse, definition.node.bases)]

    def _public_names(self, module: Module) -> set[str]:
        """Those that an import by `*` is meant to give. A private module may lack `__all__`."""
        return self._listed_names(module) or self._offered_names(module)

    def _listed_names(self, module: Module) -> set[str]:
        for node in module.tree.body:
            if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "__all__":
                return set(ast.literal_eval(node.value))
        return set()

    def _offered_names(self, module: Module) -> set[str]:
        """What the module defines, and what it imports by `*` or as `x as x`."""
        names = {node.name for node in module.tree.body if isinstance(node, ast.ClassDef | Function)}
        for source, alias in module.imports():
            if alias.name == "*":
                names |= self._public_names(self.module(source))
            elif alias.asname == alias.name:
                names.add(alias.name)
        return {name for name in names if not name.startswith("_")}

    def _find(self, module: Module, name: str) -> Definition | None:
        submodule, _, member = name.rpartition(".")  # as in strategy.Outer
        for source, alias in module.imports():
            if (alias.asname or alias.name) == submodule:
                return self._find(self.module(f"{source}.{alias.name}"), member)
        for node in module.tree.body:
            if isinstance(node, ast.ClassDef | Function) and node.name == name:
                return Definition(module, node)
        for source, alias in module.imports():
            if alias.name == "*" and name in self._public_names(self.module(source)):
                return self._find(self.module(source), name)
            is_submodule = self.module(source) is module  # as by `from . import x` in a package's __init__.py
            if (alias.asname or alias.name) == name and not is_submodule:
                return self._find(self.module(source), alias.name)
        return None
