"""The parameters and buffers of a module, without a walk over its layers for each question."""

from __future__ import annotations

import contextlib
import itertools
import operator
from collections.abc import Iterator
from typing import Optional

import torch

Tensors = dict[str, torch.Tensor]

_LAYERS, _PARAMETERS, _BUFFERS = "_modules", "_parameters", "_buffers"  # the tables that each layer has


class _Tables:
    """One table of each layer, with the entries that it had when this object was made."""

    def __init__(self, layers: list[torch.nn.Module], kind: str) -> None:
        self._layers = layers
        self._table_of = operator.attrgetter(kind)
        self._tables = list(map(self._table_of, layers))
        self._are_dicts = all(isinstance(each, dict) for each in self._tables)  # TorchScript's are not.
        self._names = [name for table in self._tables for name in table.keys()]  # noqa: SIM118
        self._owners = [table for table in self._tables for _ in range(len(table))]
        self._entries = [each for table in self._tables for each in table.values()]

    def are_as_before(self) -> bool:
        """All loops run in C."""
        return (
            self._are_dicts
            and all(map(operator.is_, map(self._table_of, self._layers), self._tables))
            and list(itertools.chain.from_iterable(filter(None, self._tables))) == self._names
            and all(map(operator.is_, map(dict.get, self._owners, self._names), self._entries))
        )


class Layers:
    """PyTorch's walks make a name for each layer, which takes milliseconds in a model with thousands of layers. So a
    walk's result is kept while the tables that it has read have the same entries. A look at these tables is several
    times faster than a walk, and sees every change, however the program has made it."""

    def __init__(self, module: torch.nn.Module) -> None:
        self.module = module
        self._layers: list[torch.nn.Module] = []
        self._tables: dict[str, _Tables] = {}  # by their kind
        self._found: dict[str, Tensors] = {}
        self._seen: Optional[set[str]] = None  # within `unchanged`: the kinds of tables that need no further look

    def parameters(self) -> Tensors:
        """As `named_parameters` has them. The caller must not change the result."""
        return self._tensors(_PARAMETERS, "named_parameters")

    def buffers(self) -> Tensors:
        """Like `parameters`."""
        return self._tensors(_BUFFERS, "named_buffers")

    @contextlib.contextmanager
    def unchanged(self) -> Iterator[None]:
        """Around work that adds, removes and replaces nothing, and so needs only one look."""
        self._seen = set()
        try:
            yield
        finally:
            self._seen = None

    def _tensors(self, kind: str, method: str) -> Tensors:
        walk = getattr(self.module, method)
        if getattr(walk, "__func__", None) is not getattr(torch.nn.Module, method):  # It may depend on anything.
            return dict(walk())
        if self._have_changed(_LAYERS):
            self._layers = list(self.module.modules())
            self._tables = {_LAYERS: _Tables(self._layers, _LAYERS)}
        if self._have_changed(kind):
            self._found[kind], self._tables[kind] = dict(walk()), _Tables(self._layers, kind)
        return self._found[kind]

    def _have_changed(self, kind: str) -> bool:
        is_seen = self._seen is not None and kind in self._seen
        if self._seen is not None:
            self._seen.add(kind)
        return not (kind in self._tables and (is_seen or self._tables[kind].are_as_before()))
