#pragma once

#include <cstddef>

/// How tests control the simulated GPU of tests/simt. Its driver is a library of its own, in which tests look
/// these functions up by name.
extern "C" {
void* fake_cuda_allocate(std::size_t bytes);
void fake_cuda_free(void* memory);
/// Between any two kinds of memory.
void fake_cuda_copy(void* to, const void* from, std::size_t bytes);
/// As cudaMemcpy() may copy from pageable memory: the bytes arrive when somebody waits for them.
void fake_cuda_copy_late(void* to, const void* from, std::size_t bytes);
/// As cuDriverGetVersion() returns it: 12040 for CUDA 12.4. It is 13020 at first.
void fake_cuda_set_version(int version);
/// Whether allocating and freeing memory waits for all streams, and no other thread can use the device meanwhile, as
/// CUDA may have it.
void fake_cuda_set_allocations_wait(int wait);
/// Whether a kernel is loaded at its first launch. At first CUDA_MODULE_LOADING decides.
void fake_cuda_set_lazy_loading(int is_lazy);
/// What each launch does first. Under lazy loading the first launch of a kernel waits for the streams that wait for the
/// host, and no other thread can use the device meanwhile.
void fake_cuda_load_kernel(const void* kernel);
/// While contexts are lost, no thread can enter a context, as after the program has destroyed its contexts.
void fake_cuda_set_contexts_lost(int lost);
/// CUDA_DEVICE_MAX_CONNECTIONS, 32 at most: for new streams.
void fake_cuda_set_connections(int connections);
/// Says of which device a CUstream is, and whether the program records a CUDA graph on it.
void fake_cuda_set_stream(void* stream, int device, int capturing);
/// Queues function(copy of the arguments) on a CUstream, as a kernel. Each of the copy's 8-byte words that is an
/// address in device memory becomes one that the processor can use. Returns a CUresult.
int fake_cuda_enqueue(void* stream, void (*function)(void*), const void* arguments, std::size_t bytes);
/// A point in the work of a stream.
struct fake_cuda_place {  // NOLINT(readability-identifier-naming): the interface is C.
  void* stream;
  std::size_t operations;
};
/// Queues work that must wait for other streams: step(state) is called again and again until it returns true.
int fake_cuda_enqueue_steps(void* stream, bool (*step)(void*), void* state, fake_cuda_place* place);
/// Lets a stream work up to a place, as far as it can without waiting.
void fake_cuda_hurry(fake_cuda_place place);
/// These two functions let the processor stand in for a kernel. The first gives what the next kernel on the stream
/// would read. The second queues what that kernel writes, which other streams and the host see only after a wait.
int fake_cuda_read(void* stream, void* to, const void* from, std::size_t bytes);
int fake_cuda_write(void* stream, void* to, const void* from, std::size_t bytes);
/// `what` is "device bytes" or "pinned bytes" for the memory in use. These count from the start: "kernels", "waits of
/// this thread", and "copies", "pinned bytes" or "pageable bytes" followed by " to host" or " to device".
long fake_cuda_count(const char* what);
void fake_cuda_count_copy(const void* host, std::size_t bytes, int to_host);
int fake_cuda_is_pinned(const void* address);
/// Takes a CUstream out of the hardware queues that streams share.
void fake_cuda_give_own_queue(void* stream);
/// The address at which the processor finds what is at an address in device memory, or in host memory.
void* fake_cuda_reach(const void* address);
}
