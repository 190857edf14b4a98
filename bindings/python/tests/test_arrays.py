"""Arrays of other modules: what the library takes where it is, and what it says of the others."""

from __future__ import annotations

import ctypes
import unittest
from typing import Any

import gossamer
import numpy
import torch
from gossamer._core.arrays import view
from tests.ranks import run_threads

FLOATS = 5000


class Described:
    """An array of which nothing is known but a description."""

    def __init__(self, **description: Any) -> None:
        self.__array_interface__ = {"shape": (3,), "typestr": "<f4", "version": 3, **description}

    def __setitem__(self, index: int, value: float) -> None: ...


class Spread(torch.Tensor):
    """As PyTorch's DTensor, but of another module, as torchvision's tensors are."""

    def to_local(self) -> torch.Tensor:
        return torch.ones(3)


class Constant:
    """As TensorFlow's tensors: their memory is at hand, but must not change."""

    __module__ = "tensorflow.python.framework.ops"

    def __dlpack__(self) -> object:
        return numpy.ones(3, "f4").__dlpack__()


class Refusals(unittest.TestCase):
    def test_say_what_to_pass_instead(self) -> None:
        arrays = {
            "filled": numpy.ma.masked_array(numpy.ones(3, "f4"), [0, 1, 0]),
            "numpy.asarray": Described(data=bytearray(12)),
            r"numpy.asarray\(array\)": Described(),
            "to_local": torch.ones(3).as_subclass(Spread),
            "resolve_neg": torch.ones(1, dtype=torch.complex64).conj().imag,
            "meta": torch.ones(3, device="meta"),
            "torch.sparse_coo": torch.ones(3).to_sparse(),
            ">f4": numpy.ones(3, ">f4"),
            "TensorFlow cannot be changed": Constant(),
        }
        for words, array in arrays.items():
            with self.subTest(words), self.assertRaisesRegex(gossamer.ArgumentError, words):
                view(array)

    def test_hold_for_tensors(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensor = comm.tensor("w", shape=(3,))
            with self.assertRaisesRegex(gossamer.ArgumentError, "filled"):
                tensor.allreduce(numpy.ma.masked_array(numpy.ones(3, "f4"), [0, 1, 0]))

        run_threads(1, body)

    def test_hold_in_all_calls_for_arrays_of_numpy(self) -> None:
        read_only = numpy.ones((3, 2), "f4")
        read_only.flags.writeable = False
        arrays = {
            "read-only": read_only,
            "not contiguous": numpy.ones((2, 3), "f4").T,
            "make a contiguous copy": numpy.ones((3, 4), "f4")[:, ::2],
            ">f4": numpy.ones((3, 2), ">f4"),
            "uint32": numpy.ones((3, 2), "u4"),
            "datetime64": numpy.ones((3, 2), "M8[s]"),
            "object": numpy.ones((3, 2), object),
        }

        def body(comm: gossamer.Comm) -> None:
            tensor = comm.tensor("w", shape=(3, 2))
            for call in comm.allreduce, tensor.allreduce, lambda array: comm.average([tensor], [array]):
                for words, array in arrays.items():
                    with self.assertRaisesRegex(gossamer.ArgumentError, words):
                        call(array)

        run_threads(1, body)


class Shapes(unittest.TestCase):
    def test_a_transposed_matrix_is_refused(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            tensor, sharded = comm.tensor("w", shape=(3, 4)), comm.sharded_tensor("s", shape=(3, 4))
            for right in numpy.ones((3, 4), "f4"), torch.ones(3, 4):
                wrong = right.reshape(4, 3) + 1
                for call, *arguments in (
                    (tensor.allreduce, wrong),
                    (lambda array: tensor.iallreduce(array).wait(), wrong),
                    (tensor.broadcast, wrong),
                    (tensor.set_residual, wrong),
                    (comm.average, [tensor], [wrong]),
                    (lambda array, out: comm.allreduce(array, out=out), wrong, right),
                    (sharded.reduce_scatter, wrong, right),
                    (sharded.reduce_scatter, right, wrong),
                ):
                    with self.assertRaisesRegex(gossamer.ArgumentError, "3 x 4 float32, the array 4 x 3"):
                        call(*arguments)

        run_threads(1, body)

    def test_flat_arrays_and_dimensions_of_length_one_pass_and_other_sizes_do_not(self) -> None:
        def body(comm: gossamer.Comm) -> None:
            matrix, flat = comm.tensor("w", shape=(3, 4)), comm.tensor("v", shape=12)
            for tensor, shape in (matrix, (12,)), (matrix, (1, 3, 4)), (matrix, (12, 1)), (flat, (4, 3)):
                tensor.allreduce(numpy.ones(shape, "f4"))
            for shape in (3, 3), (4, 4):
                with self.assertRaisesRegex(gossamer.ArgumentError, f"3 x 4 float32, the array {shape[0]} x"):
                    matrix.allreduce(numpy.ones(shape, "f4"))

        run_threads(1, body)


class Driver:
    """The simulated CUDA driver."""

    def __init__(self) -> None:
        self.library = ctypes.CDLL("libcuda.so.1", mode=ctypes.RTLD_GLOBAL)
        address, number = ctypes.c_void_p, ctypes.c_size_t
        self.library.fake_cuda_allocate.restype = self.library.fake_cuda_reach.restype = address
        self.library.fake_cuda_allocate.argtypes = [number]
        self.library.fake_cuda_reach.argtypes = [address]
        self.library.cuMemsetD8Async.argtypes = [ctypes.c_uint64, ctypes.c_ubyte, number, address]


class DeviceArray:
    """As CuPy and Numba describe an array, with the stream that fills it."""

    def __init__(self, driver: Driver, flags: int) -> None:
        driver.library.cuCtxSetCurrent(None)
        self.driver = driver
        self.memory = driver.library.fake_cuda_allocate(4 * FLOATS)
        self.stream = ctypes.c_void_p()
        driver.library.cuStreamCreate(ctypes.byref(self.stream), flags)
        self.__cuda_array_interface__ = {
            "shape": (FLOATS,),
            "typestr": "<f4",
            "data": (self.memory, False),
            "version": 3,
            "stream": self.stream.value,
        }

    def __setitem__(self, index: int, value: float) -> None: ...

    def fill(self, byte: int) -> None:
        self.driver.library.cuMemsetD8Async(self.memory, byte, 4 * FLOATS, self.stream)

    def values(self) -> numpy.ndarray:
        reached = self.driver.library.fake_cuda_reach(self.memory)
        return numpy.ctypeslib.as_array((ctypes.c_float * FLOATS).from_address(reached))


class Streams(unittest.TestCase):
    def test_an_array_is_reduced_when_its_stream_has_filled_it(self) -> None:
        driver = Driver()
        filled = numpy.frombuffer(b"\x3f" * 4, "f4")[0]

        def body(comm: gossamer.Comm) -> None:
            for flags in (0, 1):  # of a blocking stream, and of one that is not
                array = DeviceArray(driver, flags)
                array.fill(0x3F)
                comm.allreduce(array)
                numpy.testing.assert_array_equal(array.values(), numpy.full(FLOATS, 2 * filled))

        run_threads(2, body)

    def test_pinned_memory_is_read_when_its_default_stream_has_filled_it(self) -> None:
        driver = Driver()
        array, pinned = DeviceArray(driver, 0), ctypes.c_void_p()
        driver.library.cuMemHostAlloc(ctypes.byref(pinned), 4 * FLOATS, 0)
        array.memory, array.stream = pinned.value, None
        for stream, byte in (1, 0x3F), (2, 0x40):
            array.__cuda_array_interface__.update(data=(pinned.value, False), stream=stream)
            array.fill(byte)
            result = numpy.zeros(FLOATS, "f4")
            run_threads(1, lambda comm, result=result: comm.allreduce(array, out=result))  # without a CUDA context
            self.assertEqual(result.tobytes(), bytes([byte]) * 4 * FLOATS)

    def test_an_array_on_the_default_stream_is_reduced_by_any_thread(self) -> None:
        driver = Driver()
        arrays = [DeviceArray(driver, 0) for _ in range(2)]
        for array in arrays:
            array.stream = None
            array.__cuda_array_interface__["stream"] = 1
            array.fill(0)

        # These threads have no CUDA context.
        run_threads(2, lambda comm: comm.allreduce(arrays[comm.rank]))
        for array in arrays:
            numpy.testing.assert_array_equal(array.values(), numpy.zeros(FLOATS))


if __name__ == "__main__":
    unittest.main()
