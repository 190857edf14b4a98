"""Averaged gradients in JAX, also inside jax.jit (docs/keras.md#jax)."""

from __future__ import annotations

import functools
import operator
from collections.abc import Mapping, Sequence
from typing import Any, Optional

import jax
import jax.numpy as jnp
import numpy

from ._checks.call_order import RollCall, first_disagreement, watch_own_calls
from ._checks.replicas import checksums_of
from ._core.communicator import Comm
from ._core.errors import refuse
from ._core.news import tell_of_own_checkpoint
from ._core.states import StateDict
from ._training import jax_call as _jax_call
from ._training.means import Means, Review, form_of
from ._training.tensors import Tensors, codecs_by_name

__all__ = ["Average", "broadcast"]

_CURE = "call gossamer.jax.broadcast(comm, weights), and give all ranks the same learning rate"


def broadcast(comm: Comm, tree: Any, root: int = 0) -> Any:
    """Returns the tree of rank `root` on all ranks. All ranks call this together, outside of jax.jit.

    tree: arrays, numbers and random keys, with the same structure, shapes and types on all ranks.
    """
    paths, structure = jax.tree_util.tree_flatten_with_path(tree)
    arrays = [numpy.array(jax.random.key_data(leaf) if _is_key(leaf) else leaf, order="C") for _, leaf in paths]
    mine = "\n".join(f"'{_name_of(path)}' of {each.shape} {each.dtype}" for (path, _), each in zip(paths, arrays))
    forms = comm.allgather(mine.encode())
    if len(set(forms)) > 1:
        refuse(f"{first_disagreement([each.decode().splitlines() for each in forms])}: broadcast equal trees")
    leaves = []
    for (_, leaf), array in zip(paths, arrays):
        roots = jnp.asarray(comm.broadcast(array, operator.index(root)))
        leaves.append(jax.random.wrap_key_data(roots, impl=jax.random.key_impl(leaf)) if _is_key(leaf) else roots)
    return jax.tree.unflatten(structure, leaves)


def _is_key(leaf: Any) -> bool:
    return isinstance(leaf, jax.Array) and jax.dtypes.issubdtype(leaf.dtype, jax.dtypes.prng_key)


def _name_of(path: Any) -> str:
    return jax.tree_util.keystr(path, simple=True, separator="/")


def _report_of(weights: Sequence[Any]) -> Any:
    count = functools.partial(jnp.arange, dtype="float32")
    arrays = [jnp.asarray(leaf, "float32") for leaf in weights]
    return jnp.stack([each for array in arrays for each in checksums_of(array if array.size else count(1), jnp, count)])


class Average(Tensors):
    """A function from this rank's gradients to their mean over all ranks: `average(gradients)`.

    All ranks make the function together, and call it equally often. The codec state is outside of JAX's arrays: save
    `state_dict()` with the weights.

    comm: the communicator, whose codec compresses the gradients.
    weights: a tree of arrays that is the same on all ranks, or a tree of jax.ShapeDtypeStruct. Each leaf becomes a
    tensor that is named by its path, such as "layers/0/kernel".
    codecs: overrides the codec for leaves by name, as in {"embedding/*": "topk:ratio=0.01"}. The first matching pattern
    wins.
    name: a prefix of the paths. A second tree on the same communicator needs another name.
    """

    def __init__(
        self, comm: Comm, weights: Any, *, codecs: Optional[Mapping[str, str]] = None, name: str = "weights"
    ) -> None:
        super().__init__(comm)
        paths, self._structure = jax.tree_util.tree_flatten_with_path(weights)
        leaves = {_name_of(path): leaf for path, leaf in paths}
        if not leaves or len(leaves) < len(paths):
            refuse("the tree has two leaves of the same path" if leaves else "the tree has no arrays")
        codec_of = codecs_by_name(list(leaves), codecs or {})
        shapes = jax.eval_shape(lambda tree: tree, leaves)  # with the types that JAX gives arrays of NumPy
        watch_own_calls(comm)
        roll_call = RollCall(comm, f"roll call of {name}")
        try:
            described = [f"'{path}' of {shapes[path].shape} {shapes[path].dtype}" for path in leaves]
            roll_call.expect_same("Average()", described, "give all ranks the same model")
            review = Review(roll_call, f"the average of '{name}'", list(leaves), _CURE)
            values = [0 if isinstance(leaf, jax.ShapeDtypeStruct) else leaf for leaf in leaves.values()]
            review(jax.jit(_report_of)(values).tolist())
            forms = {f"{name}/{path}": form_of(shapes[path], codec_of.get(path)) for path in leaves}
            tensors = self._tensors_for(forms)
        except Exception:
            roll_call.close()  # so that the name is free for another try
            raise
        self._means = Means(comm, tensors, Review(roll_call, f"the average of '{name}' without weights", [], _CURE))
        self._reviewed_means = Means(comm, tensors, review)

    def __call__(self, gradients: Any, weights: Any = None) -> Any:
        """Returns the mean of the gradients, as a tree like theirs. Works inside of jax.jit.

        weights: the present weights, on all ranks or on none. If they differ between ranks, the step fails with an
        error that names the leaf and the ranks.
        """
        leaves = self._leaves_of(gradients, "gradients")
        for tensor, leaf in zip(self._means.tensors, leaves):
            if (tuple(leaf.shape), leaf.dtype.name) != (tensor.shape, tensor.dtype):
                refuse(
                    f"'{tensor.name}' has {tensor.shape} {tensor.dtype}, its gradient {leaf.shape} {leaf.dtype}: "
                    "after a change of the weights' shapes or types make a new Average, with another name"
                )
        if weights is None:
            means, report = self._means, jnp.zeros(1, "float32")
        else:
            means, report = self._reviewed_means, _report_of(self._leaves_of(weights, "present weights"))
        return jax.tree.unflatten(self._structure, _jax_call.call(means, [*leaves, report])[:-1])

    def _leaves_of(self, tree: Any, what: str) -> list[Any]:
        leaves, structure = jax.tree.flatten(tree)
        if structure != self._structure:
            refuse(f"the {what} are a {structure}, the weights a {self._structure}")
        return leaves

    def state_dict(self) -> dict[str, Any]:
        """Returns this rank's codec state after all steps so far. Each rank saves its own state."""
        jax.effects_barrier()
        return super().state_dict()

    def load_state_dict(self, state: StateDict) -> None:
        """Restores what `state_dict` has returned, for the same tree."""
        jax.effects_barrier()
        super().load_state_dict(state)
        self._expect_all_loaded()
        tell_of_own_checkpoint(self.comm)
