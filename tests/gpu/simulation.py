"""Lets PyTorch's CUDA build run on the simulated GPU, whose libraries the process must have preloaded.

The allocators, streams, futures, autograd's threads, DistributedDataParallel and FSDP2 are PyTorch's own. An operator
is computed at once on the processor, from what its stream would read. But its result reaches device memory only when
somebody waits for that stream. So a missing wait shows as a wrong value.
"""

import ctypes
import warnings

import torch
from torch.utils._pytree import tree_map

cuda = ctypes.CDLL(None)
_address, _size = ctypes.c_void_p, ctypes.c_size_t
cuda.fake_cuda_read.argtypes = cuda.fake_cuda_write.argtypes = _address, _address, _address, _size
cuda.fake_cuda_load_kernel.argtypes = (_address,)
cuda.fake_cuda_count_copy.argtypes = _address, _size, ctypes.c_int
cuda.cudaMemcpyAsync.argtypes = _address, _address, _size, ctypes.c_int, _address
cuda.memcmp.argtypes = _address, _address, _size
cuda.fake_cuda_count.restype = ctypes.c_long
cuda.fake_nccl_launches.restype = ctypes.c_char_p

_WITHOUT_KERNELS = {"empty", "empty_strided", "resize_", "set_", "record_stream", "is_set_to", "is_pinned"}
_TAKE_HOST_TENSORS = "copy_", "index", "_index", "_foreach_copy", "_fused"
_in_flight = []  # PyTorch's own copies keep pinned memory from being used again too early.


def _stream_of(tensor):
    return torch._C._cuda_getCurrentRawStream(tensor.device.index)


def _call(function, tensor, *arguments):
    with torch.cuda.device(tensor.device):
        cuda.cudaSetDevice(tensor.device.index)
        assert function(_stream_of(tensor), *arguments) == 0


def _bytes_spanned(tensor):
    last = sum((length - 1) * stride for length, stride in zip(tensor.shape, tensor.stride()))
    return (last + 1) * tensor.element_size() if tensor.numel() else 0


class _Operand:
    """A tensor on the GPU, and its twin on the processor."""

    def __init__(self, tensor):
        self.tensor = tensor
        self.twin = torch.empty_strided(tensor.shape, tensor.stride(), dtype=tensor.dtype, device="cpu")
        self._size = _bytes_spanned(tensor)
        _call(cuda.fake_cuda_read, tensor, self.twin.data_ptr(), tensor.data_ptr(), self._size)
        self._before = ctypes.string_at(self.twin.data_ptr(), self._size)

    def write_back(self):
        """Some operators change arguments without saying so."""
        if self.twin.shape != self.tensor.shape:  # It is an `out`.
            _write(self.tensor.resize_(self.twin.shape), self.twin.contiguous())
        elif self._size and cuda.memcmp(self._before, self.twin.data_ptr(), self._size):
            _write(self.tensor, self.twin)


def _write(tensor, values):
    _call(cuda.fake_cuda_write, tensor, tensor.data_ptr(), values.data_ptr(), _bytes_spanned(values))
    return tensor


def _on_processor(operator, name):
    is_tensor = [str(each.type) == "Tensor" for each in operator._schema.arguments]
    takes_numbers = torch._C._should_allow_numbers_as_tensors(name.partition(".")[0])

    def run(*arguments, **named):
        cuda.fake_cuda_load_kernel(id(operator))
        operands, devices = {}, []

        def down(value):
            if isinstance(value, torch.device) and value.type == "cuda":
                devices.append(value)
                return torch.device("cpu")
            if not isinstance(value, torch.Tensor):
                return value
            if not value.is_cuda:
                assert value.dim() == 0 or name.startswith(_TAKE_HOST_TENSORS), f"{name} got cuda and cpu"
                return value
            devices.append(value.device)
            if id(value) not in operands:
                operands[id(value)] = _Operand(value)
            return operands[id(value)].twin

        def up(value):
            if not isinstance(value, torch.Tensor) or any(value is each for each in arguments):
                return value
            given = next((each.tensor for each in operands.values() if each.twin is value), None)
            if given is not None:
                return given
            made = torch.empty_strided(value.shape, value.stride(), dtype=value.dtype, device=devices[0])
            return _write(made, value)

        if not takes_numbers:
            wraps = [wanted and isinstance(each, (int, float)) for wanted, each in zip(is_tensor, arguments)]
            arguments = tuple(torch.tensor(each) if wrap else each for wrap, each in zip(wraps, arguments))
        with torch.no_grad():
            result = operator(*tree_map(down, arguments), **tree_map(down, named))
            for each in operands.values():
                each.write_back()
            if isinstance(result, (int, float, complex)):  # The host reads it.
                torch.cuda.current_stream(devices[0]).synchronize()
            return tree_map(up, result)

    return run


_copy_on_processor = _on_processor(torch.ops.aten.copy_.default, "copy_")


def _copy(target, source, non_blocking=False):
    if target.is_cuda == source.is_cuda:
        return _copy_on_processor(target, source)
    host, device = (source, target) if target.is_cuda else (target, source)
    is_plain = (host.dtype, host.shape) == (device.dtype, device.shape) and host.is_contiguous()
    if is_plain and device.is_contiguous() and host.is_pinned():
        _in_flight.append(host.untyped_storage())
        copy = target.data_ptr(), source.data_ptr(), host.nbytes, 0
        _call(lambda stream: cuda.cudaMemcpyAsync(*copy, stream), device)
    else:
        cuda.fake_cuda_count_copy(host.data_ptr(), host.nbytes, host is target)
        _copy_on_processor(target, source)
        non_blocking &= host is source
    if not non_blocking:
        torch.cuda.current_stream(device.device).synchronize()
    return target


def _install():
    library = torch.library.Library("aten", "IMPL")
    for full_name in torch._C._dispatch_get_all_op_names():
        space, _, name = full_name.partition("::")
        base, _, overload = name.partition(".")
        has_kernel = space == "aten" and torch._C._dispatch_has_kernel_for_dispatch_key(full_name, "CUDA")
        if has_kernel and base not in _WITHOUT_KERNELS:
            operator = getattr(getattr(torch.ops.aten, base), overload or "default")
            if not operator.is_view:
                library.impl(name, _on_processor(operator, name), "CUDA", allow_override=True)
    library.impl("copy_", _copy, "CUDA", allow_override=True)
    torch.backends.cudnn.enabled = False
    return library


with warnings.catch_warnings():
    warnings.simplefilter("ignore")
    _library = _install()
