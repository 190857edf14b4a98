"""`Means` in a program of TensorFlow's."""

from __future__ import annotations

import ctypes
import functools
import os
from collections.abc import Sequence
from typing import Any

import tensorflow as tf

from .._core.errors import refuse
from .._training import xla as _xla
from .._training.means import Means

_TYPES = {"float32": "f32", "float64": "f64", "float16": "f16", "bfloat16": "bf16"}


def call(means: Means, arrays: Sequence[Any]) -> list[Any]:
    if tf.__internal__.get_enclosing_xla_context() is not None:
        return _by_xla(means, arrays)
    results = tf.numpy_function(means.of_copies, arrays, [array.dtype for array in arrays], stateful=True)
    return [tf.ensure_shape(result, array.shape) for result, array in zip(results, arrays)]


@functools.cache
def _register(call: Any) -> None:
    runtime = ctypes.CDLL(os.path.join(os.path.dirname(tf.__file__), "libtensorflow_cc.so.2"))
    api = getattr(runtime, "_ZN3xla3ffi12GetXlaFfiApiEv", None)  # xla::ffi::GetXlaFfiApi()
    if api is not None:
        api.restype = ctypes.c_void_p
    if api is None or call.goss_xla_register(api()) != 0:
        refuse(
            f"TensorFlow {tf.__version__} does not take the custom call: pass jit_compile=False, or {_xla.HOW_TO_GET}"
        )


def _by_xla(means: Means, arrays: Sequence[Any]) -> list[Any]:
    """TensorFlow has no operation for a typed custom call, but one for a module of StableHLO."""
    from tensorflow.compiler.tf2xla.ops import gen_xla_ops

    if tf.config.get_visible_devices("GPU"):
        refuse("on GPUs the mean is a call into Python, which XLA cannot compile: pass jit_compile=False")
    if _xla.custom_call() is None:
        refuse(f"XLA cannot compile a call into Python: pass jit_compile=False, or {_xla.HOW_TO_GET}")
    _register(_xla.custom_call())
    return gen_xla_ops.xla_call_module(
        arrays,
        version=9,
        module=_module(means.xla_group, arrays),
        Sout=[array.shape for array in arrays],
        Tout=[array.dtype for array in arrays],
        platforms=["CPU"],
        disabled_checks=[f"custom_call:{_xla.TARGET}"],
    )


def _module(group: int, arrays: Sequence[Any]) -> str:
    each = ["tensor<" + "x".join([*map(str, array.shape), _TYPES[array.dtype.name]]) + ">" for array in arrays]
    types = ", ".join(each)
    parameters = ", ".join(f"%{i}: {kind}" for i, kind in enumerate(each))
    operands = ", ".join(f"%{i}" for i in range(len(each)))
    results = ", ".join(f"%mean#{i}" for i in range(len(each)))
    return f"""module {{
      func.func public @main({parameters}) -> ({types}) {{
        %mean:{len(each)} = "stablehlo.custom_call"({operands}) {{
          call_target_name = "{_xla.TARGET}", api_version = 4 : i32, has_side_effect = true,
          backend_config = {{group = {group} : i64}}
        }} : ({types}) -> ({types})
        return {results} : {types}
      }}
    }}"""
