"""Averaged gradients in JAX, also inside jax.jit (docs/keras.md#jax):

weights = gossamer.jax.broadcast(comm, weights)
average = gossamer.jax.Average(comm, weights)

@jax.jit
def step(weights, x, y):
    return update(weights, average(jax.grad(loss)(weights, x, y)))
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Optional

import jax
import numpy

from . import _jax_call
from ._communicator import Comm
from ._errors import refuse
from ._means import Means, form_of
from ._same import ranks_that_differ
from ._tensors import Tensors, codecs_by_name

__all__ = ["Average", "broadcast"]


def broadcast(comm: Comm, tree: Any, root: int = 0) -> Any:
    """The arrays of rank `root`, on all ranks. Outside of jax.jit."""
    return jax.tree.map(lambda leaf: jax.numpy.asarray(comm.broadcast(numpy.array(leaf, order="C"), root)), tree)


class Average(Tensors):
    """A function from this rank's gradients to their mean over all ranks.

    weights: a tree of arrays, the same on all ranks, or of jax.ShapeDtypeStruct. Each leaf is a tensor, named by its
    path: "layers/0/kernel". codecs: for leaves by name, {"embedding/*": "topk:ratio=0.01"}; the first pattern that fits
    counts, else the communicator's codec. name: before the paths, for a second tree on the same communicator.
    All ranks make it together, and call it equally often. What the codecs remember is outside of JAX's arrays.
    """

    def __init__(
        self, comm: Comm, weights: Any, *, codecs: Optional[Mapping[str, str]] = None, name: str = "weights"
    ) -> None:
        super().__init__(comm)
        paths, self._structure = jax.tree_util.tree_flatten_with_path(weights)
        leaves = {jax.tree_util.keystr(path, simple=True, separator="/"): leaf for path, leaf in paths}
        if not leaves or len(leaves) < len(paths):
            refuse("the tree has two leaves of the same path" if leaves else "the tree has no arrays")
        values = (leaf for leaf in leaves.values() if not isinstance(leaf, jax.ShapeDtypeStruct))
        others = ranks_that_differ(comm, (numpy.asarray(leaf).tobytes() for leaf in values))
        if others:
            refuse(f"ranks {others} have other weights than rank 0: call gossamer.jax.broadcast(comm, weights)")
        codec_of = codecs_by_name(list(leaves), codecs or {})
        shapes = jax.eval_shape(lambda tree: tree, leaves)  # with the types that JAX gives arrays of NumPy
        forms = {f"{name}/{path}": form_of(shapes[path], codec_of.get(path)) for path in leaves}
        self._means = Means(comm, self._tensors_for(forms))

    def __call__(self, gradients: Any) -> Any:
        leaves, structure = jax.tree.flatten(gradients)
        if structure != self._structure:
            refuse(f"the gradients are a {structure}, the weights a {self._structure}")
        for tensor, leaf in zip(self._means.tensors, leaves):
            if (tuple(leaf.shape), leaf.dtype.name) != (tensor.shape, tensor.dtype):
                refuse(f"'{tensor.name}' has {tensor.shape} {tensor.dtype}, its gradient {leaf.shape} {leaf.dtype}")
        return jax.tree.unflatten(structure, _jax_call.call(self._means, leaves))

    def state_dict(self) -> dict[str, bytes]:
        """What the codecs remember on this rank after all steps so far, for a checkpoint: each rank saves its own."""
        jax.effects_barrier()
        return super().state_dict()

    def load_state_dict(self, state: Mapping[str, bytes]) -> None:
        """Restores what `state_dict` has returned, for the same tree and codecs."""
        jax.effects_barrier()
        super().load_state_dict(state)
        self._expect_all_loaded()
