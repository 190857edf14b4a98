"""The functions of libgossamer, as its header declares them."""

from __future__ import annotations

import ctypes
import ctypes.util
import importlib.util
import os
import re
from pathlib import Path

from .conda import load_newer_dependencies

INTERFACE = "0.1"  # the version in the library's file name
_PACKED = Path(__file__).parents[1] / "lib"  # where a wheel has the library

DECLARATIONS = """
const char* goss_version(void);
const char* goss_status_string(goss_status status);
const char* goss_last_error(void);
goss_status goss_refuse(const char* words);
goss_status goss_fingerprint(const void* words, size_t count, size_t word_bytes, int64_t* fingerprint);
goss_status goss_are_rounded(const float* values, const void* halves, size_t count, goss_dtype dtype, int* are);
void goss_set_interrupt(goss_interrupt is_asked);
goss_status goss_set_ucx_fallback(const char* folder);
const char* goss_codec_name(int index);
const char* goss_topology_name(int index);
const char* goss_transport_name(int index);
goss_status goss_comm_create(const goss_bootstrap* bootstrap, const char* config, goss_comm** comm);
goss_status goss_comm_create_over(const goss_bootstrap* bootstrap, const goss_messages* messages, const char* config,
                                  goss_comm** comm);
goss_status goss_messages_link(goss_messages* messages);
goss_status goss_comm_create_env(const char* config, goss_comm** comm);
goss_status goss_comm_check_launcher(const goss_comm* comm);
void goss_comm_destroy(goss_comm* comm);
int goss_comm_rank(const goss_comm* comm);
int goss_comm_size(const goss_comm* comm);
goss_status goss_comm_set_step(goss_comm* comm, uint64_t step);
goss_status goss_comm_describe(const goss_comm* comm, char* text, size_t capacity);
goss_status goss_comm_config_value(const goss_comm* comm, const char* key, char* value, size_t capacity);
goss_status goss_config_value(const char* config, const char* key, char* value, size_t capacity, int* is_set);
goss_status goss_comm_neighbours(const goss_comm* comm, uint64_t round, int* ranks, double* weights, int capacity,
                                 int* count, double* self_weight);
goss_status goss_comm_spectral_gap(const goss_comm* comm, double* gap);
goss_status goss_comm_failed(const goss_comm* comm, int* ranks, int capacity, int* count);
goss_status goss_tensor_create(goss_comm* comm, const char* name, goss_dtype dtype, int ndim, const size_t* dims,
                               const char* codec, goss_tensor** tensor);
goss_status goss_tensor_create_all(goss_comm* comm, int count, const goss_tensor_descriptor* descriptors,
                                   goss_tensor** tensors);
goss_status goss_tensor_create_packed(goss_comm* comm, const char* name, goss_dtype dtype, int count,
                                      const size_t* sides, const char* codec, goss_tensor** tensor);
goss_status goss_tensor_create_sharded(goss_comm* comm, const char* name, goss_dtype dtype, int ndim,
                                       const size_t* dims, size_t rows, const char* codec, goss_tensor** tensor);
goss_status goss_tensor_shard(const goss_tensor* tensor, int rank, size_t* offset, size_t* count);
void goss_tensor_destroy(goss_tensor* tensor);
goss_status goss_tensor_set_priority(goss_tensor* tensor, int priority);
goss_status goss_allreduce(goss_tensor* tensor, void* data, goss_op op);
goss_status goss_iallreduce(goss_tensor* tensor, void* data, goss_op op, goss_request** request);
goss_status goss_allreduce_on(goss_tensor* tensor, void* data, goss_op op, void* stream);
goss_status goss_allreduce_arrays(goss_comm* comm, int model, int count, const goss_array* arrays, goss_op op,
                                  const goss_samples* mine, goss_samples* all);
goss_status goss_tensors_of_arrays(goss_comm* comm, int model, int count, const goss_array* arrays,
                                   goss_tensor** tensors);
goss_status goss_free_lists(goss_comm* comm, int model);
goss_status goss_average(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                         goss_samples* all);
goss_status goss_iaverage(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                          goss_samples* all, goss_request** request);
goss_status goss_comm_allreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype, goss_op op,
                                const char* codec);
goss_status goss_comm_iallreduce(goss_comm* comm, const void* in, void* out, size_t count, goss_dtype dtype, goss_op op,
                                 const char* codec, goss_request** request);
goss_status goss_reduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op);
goss_status goss_ireduce_scatter(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op,
                                 goss_request** request);
goss_status goss_reduce_scatter_on(goss_tensor* tensor, const void* data, size_t stride, void* shard, goss_op op,
                                   void* stream);
goss_status goss_allgather(goss_tensor* tensor, const void* shard, void* data, size_t stride);
goss_status goss_iallgather(goss_tensor* tensor, const void* shard, void* data, size_t stride, goss_request** request);
goss_status goss_allgather_on(goss_tensor* tensor, const void* shard, void* data, size_t stride, void* stream);
goss_status goss_tensor_wait(goss_tensor* tensor);
goss_status goss_mix(goss_tensor* tensor, void* data);
goss_status goss_imix(goss_tensor* tensor, void* data, goss_request** request);
goss_status goss_mix_flush(goss_tensor* tensor);
goss_status goss_mix_mean(goss_tensor* tensor, const void* model, void* mean);
goss_status goss_mix_in_place(goss_tensor* tensor);
goss_status goss_tensor_correct_drift(goss_tensor* tensor, double learning_rate);
goss_status goss_config_for_gossip(const char* config, char* text, size_t capacity);
goss_status goss_mix_dropped(goss_comm* comm, int* dropped);
goss_status goss_mix_due(const goss_tensor* tensor, int* due);
goss_status goss_mix_ranges(const goss_tensor* tensor, goss_range* read, goss_range* written, goss_range* corrected);
goss_status goss_mix_steps(const goss_tensor* tensor, uint64_t* steps);
goss_status goss_mix_schedule(const goss_comm* comm, uint64_t made, uint64_t* steps);
goss_status goss_mix_moments(goss_tensor* tensor, void* moments);
goss_status goss_moments_due(const goss_comm* comm, uint64_t steps, int* due);
size_t goss_moments_count(size_t rows, size_t columns);
goss_status goss_moments_sum(const goss_moments* moments, double weight, uint16_t* sums);
goss_status goss_moments_fit(const goss_moments* moments, const uint16_t* own, const uint16_t* all, int ranks);
goss_status goss_push(goss_tensor* tensor, void* data);
goss_status goss_pull(goss_tensor* tensor, void* data, int* messages);
goss_status goss_tensor_weight(const goss_tensor* tensor, double* weight);
goss_status goss_broadcast(goss_tensor* tensor, void* data, int root);
goss_status goss_ibroadcast(goss_tensor* tensor, void* data, int root, goss_request** request);
goss_status goss_comm_broadcast(goss_comm* comm, void* data, size_t bytes, int root);
goss_status goss_comm_allgather(goss_comm* comm, const void* mine, size_t bytes, void* all, size_t capacity,
                                size_t* sizes);
goss_status goss_comm_allgather_parts(goss_comm* comm, void* const* parts, const size_t* sizes);
goss_status goss_barrier(goss_comm* comm);
goss_status goss_alloc(goss_comm* comm, size_t bytes, void** memory);
goss_status goss_free(goss_comm* comm, void* memory);
goss_status goss_wait(goss_request** request);
goss_status goss_wait_all(int count, goss_request** requests);
goss_status goss_abandon(goss_request** request);
goss_status goss_wait_on(goss_request** request, void* stream);
goss_status goss_test(goss_request** request, int* done);
goss_status goss_request_notify(goss_request* request, void (*done)(void* context, goss_status status), void* context);
goss_status goss_pool_create(goss_comm* comm, size_t row_bytes, size_t capacity, goss_keep keep, goss_pool** pool);
goss_status goss_pool_create_with(goss_comm* comm, size_t row_bytes, size_t capacity, const goss_pool_options* options,
                                  goss_pool** pool);
goss_status goss_pool_attach(const char* config, size_t row_bytes, const goss_pool_options* options, goss_pool** pool);
void goss_pool_destroy(goss_pool* pool);
goss_status goss_pool_add(goss_pool* pool, const void* rows, size_t count);
goss_status goss_pool_add_arrays(goss_pool* pool, const void* const* arrays, const size_t* extents, size_t count);
goss_status goss_pool_deal(goss_pool* pool);
goss_status goss_pool_ideal(goss_pool* pool, goss_request** request);
goss_status goss_pool_wait(goss_pool* pool, double seconds, int* has_more);
goss_status goss_pool_finish(goss_pool* pool);
goss_status goss_pool_abort(goss_pool* pool);
goss_status goss_pool_query(goss_pool* pool, goss_pool_info* info);
goss_status goss_pool_publish(goss_pool* pool, const void* model, size_t bytes);
goss_status goss_pool_fetch(goss_pool* pool, void* model, size_t bytes, int* is_new);
size_t goss_pool_count(goss_pool* pool);
goss_status goss_pool_draw(goss_pool* pool, void* rows, size_t count);
goss_status goss_pool_take(goss_pool* pool, void* rows, size_t count, int* ranks, size_t* taken);
goss_status goss_pool_draw_row(goss_pool* pool, goss_row* row);
goss_status goss_pool_take_row(goss_pool* pool, goss_row* row);
goss_status goss_pool_fetch_row(goss_pool* pool, goss_row* model);
void goss_row_free(goss_row* row);
goss_status goss_pool_save(goss_pool* pool, void* buffer, size_t capacity, size_t* bytes);
goss_status goss_pool_load(goss_pool* pool, const void* states, size_t bytes);
goss_status goss_comm_keep(goss_comm* comm, const char* name, void* memory, size_t bytes);
goss_status goss_comm_keep_by(goss_comm* comm, const char* name, size_t bytes, goss_copy copy, void* context);
goss_status goss_step_begin(goss_comm* comm, goss_step* step);
goss_status goss_step_end(goss_comm* comm);
goss_status goss_comm_regroup(goss_comm* comm, int* has_begun);
goss_status goss_tensor_residual(goss_tensor* tensor, float* out);
goss_status goss_tensor_set_residual(goss_tensor* tensor, const float* residual);
goss_status goss_tensor_save(goss_tensor* tensor, void* buffer, size_t capacity, size_t* bytes);
goss_status goss_tensor_load(goss_tensor* tensor, const void* buffer, size_t bytes);
size_t goss_tensor_count(const goss_tensor* tensor);
int goss_tensor_dtype(const goss_tensor* tensor);
goss_status goss_tensor_check_shape(goss_tensor* tensor, int ndim, const size_t* dims);
goss_status goss_tensor_reset(goss_tensor* tensor);
goss_status goss_tensor_second_moments(goss_tensor* tensor, const float* moments);
goss_status goss_tensor_stats(const goss_tensor* tensor, goss_stats* stats);
goss_status goss_comm_stats(const goss_comm* comm, goss_stats* stats);
goss_status goss_comm_report(goss_comm* comm, goss_format format, char* text, size_t capacity);
goss_status goss_codec_apply(const char* codec, const float* in, float* out, int ndim, const size_t* dims,
                             uint64_t seed, size_t* payload_bytes);
goss_status goss_codec_register(const goss_codec* codec);
void goss_codec_unregister(const char* name);
goss_status goss_comparison_create(int ranks, int calls, size_t gradients, size_t sample,
                                   goss_comparison** comparison);
goss_status goss_comparison_add(goss_comparison* comparison, int count, const goss_tensor_descriptor* arrays,
                                const void* const* data);
goss_status goss_comparison_run(goss_comparison* comparison, const char* codec, int (*goes_on)(int call),
                                goss_codec_figures* figures);
void goss_comparison_destroy(goss_comparison* comparison);
"""

AllGather = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_void_p, ctypes.c_size_t)
GoesOn = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_int)
Interrupt = ctypes.CFUNCTYPE(ctypes.c_int)
Notify = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int)


class Bootstrap(ctypes.Structure):
    """goss_bootstrap"""

    _fields_ = [
        ("rank", ctypes.c_int),
        ("size", ctypes.c_int),
        ("allgather", AllGather),
        ("context", ctypes.c_void_p),
    ]


class TensorDescriptor(ctypes.Structure):
    """goss_tensor_descriptor"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("name", ctypes.c_char_p),
        ("dtype", ctypes.c_int),
        ("ndim", ctypes.c_int),
        ("dims", ctypes.POINTER(ctypes.c_size_t)),
        ("codec", ctypes.c_char_p),
    ]


class PoolOptions(ctypes.Structure):
    """goss_pool_options"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("keep", ctypes.c_int),
        ("row_type", ctypes.c_char_p),
        ("stream", ctypes.c_int),
        ("when_full", ctypes.c_int),
        ("queue_rows", ctypes.c_size_t),
        ("min_rows", ctypes.c_size_t),
        ("model_bytes", ctypes.c_size_t),
        ("model_type", ctypes.c_char_p),
        ("capacity_bytes", ctypes.c_size_t),
        ("trainer", ctypes.POINTER(ctypes.c_int)),
        ("meet", ctypes.c_char_p),
    ]


class PoolInfo(ctypes.Structure):
    """goss_pool_info"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("has_ended", ctypes.c_int),
        ("dropped_rows", ctypes.c_uint64),
        ("waits", ctypes.c_uint64),
        ("model", ctypes.c_uint64),
        ("arrived_rows", ctypes.c_uint64),
        ("present_runs", ctypes.c_uint64),
        ("finished_runs", ctypes.c_uint64),
        ("lost_runs", ctypes.c_uint64),
    ]


class Row(ctypes.Structure):
    """goss_row"""

    _fields_ = [
        ("arrays", ctypes.c_void_p * 16),
        ("extents", ctypes.c_size_t * 16),
        ("rank", ctypes.c_int),
        ("memory", ctypes.c_void_p),
    ]


class Samples(ctypes.Structure):
    """goss_samples"""

    _fields_ = [("weight", ctypes.c_double), ("loss", ctypes.c_double)]


class Moments(ctypes.Structure):
    """goss_moments"""

    _fields_ = [
        ("dtype", ctypes.c_int),
        ("rows", ctypes.c_size_t),
        ("columns", ctypes.c_size_t),
        ("values", ctypes.c_void_p),
    ]


class Step(ctypes.Structure):
    """goss_step"""

    _fields_ = [("number", ctypes.c_uint64), ("batch", ctypes.c_uint64), ("rank", ctypes.c_int), ("size", ctypes.c_int)]


class Stats(ctypes.Structure):
    """goss_stats"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("calls", ctypes.c_uint64),
        ("dense_bytes", ctypes.c_uint64),
        ("bytes_sent", ctypes.c_uint64),
        ("bytes_received", ctypes.c_uint64),
        ("seconds", ctypes.c_double),
        ("encode_seconds", ctypes.c_double),
        ("reduce_seconds", ctypes.c_double),
        ("decode_seconds", ctypes.c_double),
        ("wait_seconds", ctypes.c_double),
        ("residual_norm", ctypes.c_double),
        ("device_seconds", ctypes.c_double),
    ]


class Chunk(ctypes.Structure):
    """goss_chunk"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("offset", ctypes.c_size_t),
        ("count", ctypes.c_size_t),
        ("capacity", ctypes.c_size_t),
        ("seed", ctypes.c_uint64),
        ("dims", ctypes.POINTER(ctypes.c_size_t)),
        ("ndim", ctypes.c_int),
    ]


_CALLBACK = ctypes.c_void_p, ctypes.c_void_p, ctypes.POINTER(Chunk), ctypes.c_void_p  # the result, and three arguments
Encode = ctypes.CFUNCTYPE(*_CALLBACK, ctypes.c_void_p, ctypes.POINTER(ctypes.c_size_t))
Decode = ctypes.CFUNCTYPE(*_CALLBACK, ctypes.c_size_t, ctypes.c_void_p)


class Codec(ctypes.Structure):
    """goss_codec"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("name", ctypes.c_char_p),
        ("encode", Encode),
        ("decode", Decode),
        ("version", ctypes.c_char_p),
        ("bits", ctypes.c_double),
        ("context", ctypes.c_void_p),
    ]


class Figures(ctypes.Structure):
    """goss_codec_figures"""

    _fields_ = [
        ("struct_size", ctypes.c_size_t),
        ("bytes", ctypes.c_double),
        ("ratio", ctypes.c_double),
        ("error", ctypes.c_double),
        ("lasting_error", ctypes.c_double),
        ("residual_size", ctypes.c_double),
        ("speed", ctypes.c_double),
        ("residual", ctypes.c_char_p),
        ("failure", ctypes.c_char_p),
        ("notes", ctypes.c_char_p),
    ]


def functions(declarations: str) -> dict[str, tuple[str, list[str]]]:
    """From a function's name to the types of its result and of its parameters, as C declares them."""
    found = {}
    for declaration in re.sub(r"\s+", " ", declarations).split(";"):
        match = re.match(r" ?(.+?) ?(goss_\w+)\((.*)\)$", declaration)
        if match is None:
            continue
        result, name, parameters = match.groups()
        parameters = re.sub(r"(void|int) \(\*\w+\)\([^)]*\)", "void* function", parameters)
        types = [re.sub(r" ?\w+$", "", parameter.strip()) for parameter in parameters.split(",")]
        found[name] = (result, [] if parameters == "void" else types)
    return found


def _ctype(text: str) -> type | None:
    if text.endswith("*") or text in ("goss_copy", "goss_interrupt"):
        return ctypes.c_void_p
    kinds = {"void": None, "size_t": ctypes.c_size_t, "uint64_t": ctypes.c_uint64, "double": ctypes.c_double}
    return kinds.get(text, ctypes.c_int)  # int, and enums


def _candidates() -> list[str]:
    chosen = os.environ.get("GOSSAMER_LIBRARY")
    if chosen:
        return [chosen]
    name = f"libgossamer.so.{INTERFACE}"
    packed = _PACKED / name
    return [str(packed)] if packed.exists() else [name]


def _offer_ucx_of_wheel(library: ctypes.CDLL) -> None:
    """Names the UCX of the wheel libucx-cu12. Only the library can load a UCX without hooks on munmap."""
    package = importlib.util.find_spec("libucx")
    if package is not None and package.origin is not None:
        library.goss_set_ucx_fallback(os.fsencode(Path(package.origin).with_name("lib")))


def _load() -> ctypes.CDLL:
    reasons = []
    for path in _candidates():
        load_newer_dependencies(path)
        try:
            library = ctypes.CDLL(path)
        except OSError as error:
            reasons.append(str(error))
            continue
        for name, (result, parameters) in functions(DECLARATIONS).items():
            function = getattr(library, name)
            function.restype = ctypes.c_char_p if result == "const char*" else _ctype(result)
            function.argtypes = [_ctype(parameter) for parameter in parameters]
        if Path(path).parent == _PACKED:  # Another library finds its own UCX.
            _offer_ucx_of_wheel(library)
        return library
    raise ImportError(
        f"no libgossamer.so.{INTERFACE}: {'; '.join(reasons)}. Install the library, or set GOSSAMER_LIBRARY to its path"
    )


library = _load()
