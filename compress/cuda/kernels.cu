// All kernels, as one module of the driver. scripts/ptx.sh compiles this file into kernels.ptx.inc, which the library
// contains. With tests/simt in front of the include path, any C++ compiler compiles the kernels for the processor.
#include <cuda_runtime.h>

#define GOSSAMER_KERNEL extern "C" __global__ void __launch_bounds__(gossamer::cuda::kThreads)

#include "compress/cuda/digits.cuh"
#include "compress/cuda/hops.cuh"
#include "compress/cuda/largest.cuh"
#include "compress/cuda/products.cuh"
