// The functions of the CUDA runtime that PyTorch and the examples call, over the simulated driver.
#include <dlfcn.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "tests/support/fake_cuda.hpp"

// NOLINTBEGIN(readability-identifier-naming,readability-function-size,bugprone-reserved-identifier): CUDA names them.
extern "C" {
int cuCtxGetCurrent(void** context);
int cuCtxGetDevice(int* number);
int cuCtxPopCurrent_v2(void** context);
int cuCtxPushCurrent_v2(void* context);
int cuCtxSetCurrent(void* context);
int cuCtxSynchronize();
int cuDeviceGetCount(int* count);
int cuDevicePrimaryCtxRetain(void** context, int gpu);
int cuDriverGetVersion(int* version);
int cuEventCreate(void** event, unsigned flags);
int cuEventQuery(void* event);
int cuEventRecord(void* event, void* stream);
int cuEventSynchronize(void* event);
int cuGetErrorString(int error, const char** words);
int cuMemAlloc_v2(void** memory, std::size_t bytes);
int cuMemFree_v2(void* memory);
int cuMemFreeHost(void* memory);
int cuMemHostAlloc(void** memory, std::size_t bytes, unsigned flags);
int cuMemcpyAsync(void* to, const void* from, std::size_t bytes, void* stream);
int cuMemsetD8Async(void* memory, unsigned char value, std::size_t bytes, void* stream);
int cuStreamCreate(void** stream, unsigned flags);
int cuStreamDestroy_v2(void* stream);
int cuStreamIsCapturing(void* stream, int* status);
int cuStreamSynchronize(void* stream);
int cuStreamWaitEvent(void* stream, void* event, unsigned flags);
int cudaSetDevice(int gpu);
}

namespace {

/// The beginning of cudaDeviceProp.
struct Properties {
  std::array<char, 288> names;
  std::size_t bytes, shared_bytes;
  int registers, warp;
  std::size_t pitch;
  std::array<int, 7> most_threads_and_blocks;
  std::size_t constant_bytes;
  int major, minor;
};

/// A thread without a device gets GPU 0, and makes a context there.
template <typename... Parameters, typename... Arguments>
int in_context(int (*function)(Parameters...), Arguments... arguments) {
  void* context = nullptr;
  cuCtxGetCurrent(&context);
  const int result = context != nullptr ? 0 : cudaSetDevice(0);
  return result != 0 ? result : function(arguments...);
}

int unsupported() {
  return 801;
}

}  // namespace

extern "C" {

const char* cudaGetErrorString(int error) {
  const char* words = nullptr;
  cuGetErrorString(error, &words);
  return words;
}
int cudaGetLastError() {
  return 0;
}
int cudaPeekAtLastError() {
  return 0;
}
int cudaDriverGetVersion(int* version) {
  return cuDriverGetVersion(version);
}
int cudaGetDriverEntryPointByVersion(const char* name, void** function, unsigned, unsigned long long, int* status) {
  *function = dlsym(RTLD_DEFAULT, name);
  if (*function == nullptr) *function = reinterpret_cast<void*>(&unsupported);
  if (status != nullptr) *status = 0;
  return 0;
}
int __cudaGetKernel() {
  std::fputs("The simulated GPU has no kernel for this operator of PyTorch\n", stderr);
  std::abort();
}

int cudaGetDeviceCount(int* count) {
  return cuDeviceGetCount(count);
}
int cudaGetDevice(int* gpu) {
  if (cuCtxGetDevice(gpu) != 0) *gpu = 0;
  return 0;
}
/// Since CUDA 12 this call makes the context at once.
int cudaSetDevice(int gpu) {
  void* context = nullptr;
  const int result = cuDevicePrimaryCtxRetain(&context, gpu);
  return result != 0 ? result : cuCtxSetCurrent(context);
}
int cudaGetDeviceProperties(Properties* properties, int) {
  *properties = {{"simulated"}, std::size_t{1} << 33, 0, 0, 32, 0, {1024}, 0, 9, 0};
  return 0;
}
int cudaDeviceSynchronize() {
  return in_context(cuCtxSynchronize);
}

int cudaMemGetInfo(std::size_t* unused, std::size_t* all) {
  *all = std::size_t{1} << 33;
  *unused = *all - static_cast<std::size_t>(fake_cuda_count("device bytes"));
  return 0;
}
int cudaMalloc(void** memory, std::size_t bytes) {
  return in_context(cuMemAlloc_v2, memory, bytes);
}
int cudaFree(void* memory) {
  cudaDeviceSynchronize();
  return in_context(cuMemFree_v2, memory);
}
int cudaHostAlloc(void** memory, std::size_t bytes, unsigned flags) {
  return in_context(cuMemHostAlloc, memory, bytes, flags);
}
int cudaFreeHost(void* memory) {
  return in_context(cuMemFreeHost, memory);
}
/// The first field of cudaPointerAttributes is the type of the memory.
int cudaPointerGetAttributes(int* type, const void* address) {
  *type = fake_cuda_reach(address) != address ? 2 : fake_cuda_is_pinned(address);
  return 0;
}
int cudaMemcpyAsync(void* to, const void* from, std::size_t bytes, int, void* stream) {
  return in_context(cuMemcpyAsync, to, from, bytes, stream);
}
int cudaMemsetAsync(void* memory, int value, std::size_t bytes, void* stream) {
  return in_context(cuMemsetD8Async, memory, static_cast<unsigned char>(value), bytes, stream);
}

int cudaDeviceGetStreamPriorityRange(int* least, int* most) {
  *least = 0;
  *most = -1;
  return 0;
}
int cudaStreamCreateWithFlags(void** stream, unsigned flags) {
  return in_context(cuStreamCreate, stream, flags);
}
/// PyTorch makes dozens of streams. In shared hardware queues they would hide each other's missing waits.
int cudaStreamCreateWithPriority(void** stream, unsigned flags, int) {
  const int result = cudaStreamCreateWithFlags(stream, flags);
  if (result == 0) fake_cuda_give_own_queue(*stream);
  return result;
}
int cudaStreamDestroy(void* stream) {
  return in_context(cuStreamDestroy_v2, stream);
}
int cudaStreamSynchronize(void* stream) {
  return in_context(cuStreamSynchronize, stream);
}
int cudaStreamWaitEvent(void* stream, void* event, unsigned flags) {
  return in_context(cuStreamWaitEvent, stream, event, flags);
}
int cudaStreamIsCapturing(void* stream, int* status) {
  return in_context(cuStreamIsCapturing, stream, status);
}
int cudaStreamGetCaptureInfo(void* stream, int* status) {
  return cudaStreamIsCapturing(stream, status);
}
int cudaThreadExchangeStreamCaptureMode(int*) {
  return 0;
}

int cudaEventCreateWithFlags(void** event, unsigned flags) {
  return in_context(cuEventCreate, event, flags);
}
int cudaEventDestroy(void*) {
  return 0;
}
int cudaEventRecord(void* event, void* stream) {
  return in_context(cuEventRecord, event, stream);
}
int cudaEventRecordWithFlags(void* event, void* stream, unsigned) {
  return cudaEventRecord(event, stream);
}
int cudaEventSynchronize(void* event) {
  return in_context(cuEventSynchronize, event);
}
int cudaEventQuery(void* event) {
  return in_context(cuEventQuery, event);
}
int cudaEventElapsedTime(float* milliseconds, void*, void*) {
  *milliseconds = 1;
  return 0;
}
}
// NOLINTEND(readability-identifier-naming,readability-function-size,bugprone-reserved-identifier)
