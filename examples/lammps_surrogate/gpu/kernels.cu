#include "gpu/kernels.hpp"

#include <cuda_runtime.h>

// Starts a thread for each of `count` values. The tests compile this file for a simulated GPU, too.
#if defined(__CUDACC__)
#define LAUNCH(kernel, count, stream, ...) \
  kernel<<<blocks_for(count), kThreads, 0, static_cast<cudaStream_t>(stream)>>>(__VA_ARGS__)
#else
#define LAUNCH(kernel, count, stream, ...) simt::launch<kernel>(blocks_for(count), kThreads, stream, __VA_ARGS__)
#endif

namespace surrogate::gpu {
namespace {

constexpr unsigned kThreads = 256;  // of a block

unsigned blocks_for(std::size_t count) { return static_cast<unsigned>((count + kThreads - 1) / kThreads); }

__device__ std::size_t own_index() { return std::size_t{blockIdx.x} * kThreads + threadIdx.x; }

__global__ void add_bias_kernel(float* values, const float* bias, std::size_t rows, std::size_t count, bool bend) {
  const std::size_t i = own_index();
  if (i >= count) return;
  const float sum = values[i] + bias[i % rows];
  values[i] = bend ? tanhf(sum) : sum;
}

__global__ void unbend_kernel(float* signal, const float* output, std::size_t count) {
  const std::size_t i = own_index();
  if (i < count) signal[i] *= 1 - output[i] * output[i];
}

__global__ void update_kernel(Moments moments, AdamStep step) {
  const std::size_t i = own_index();
  if (i >= moments.count) return;
  const float slope = moments.gradient[i];
  const float m = step.momentum * moments.first[i] + (1 - step.momentum) * slope;
  const float v = step.second_decay * moments.second[i] + (1 - step.second_decay) * slope * slope;
  moments.first[i] = m;
  moments.second[i] = v;
  moments.parameters[i] -= step.size * m / (step.root_scale * sqrtf(v) + step.epsilon);
}

}  // namespace

int add_bias(void* stream, float* values, const float* bias, std::size_t rows, std::size_t columns, bool bend) {
  const std::size_t count = rows * columns;
  if (count == 0) return cudaSuccess;
  LAUNCH(add_bias_kernel, count, stream, values, bias, rows, count, bend);
  return cudaGetLastError();
}

int unbend(void* stream, float* signal, const float* output, std::size_t count) {
  if (count == 0) return cudaSuccess;
  LAUNCH(unbend_kernel, count, stream, signal, output, count);
  return cudaGetLastError();
}

int update(void* stream, const Moments& moments, const AdamStep& step) {
  LAUNCH(update_kernel, moments.count, stream, moments, step);
  return cudaGetLastError();
}

}  // namespace surrogate::gpu
