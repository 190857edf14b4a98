#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

/// The simulated GPUs of a process: their memory and their streams. Device memory has addresses that the processor
/// cannot read, so code that forgets to copy crashes, as it does with a GPU. Streams do nothing until somebody waits
/// for them or asks for an event, so code that forgets to wait has wrong results every time. As with a GPU, streams
/// share a few hardware queues, in which a stream that waits holds up the others.
///
/// A test may set these variables of the environment before it first uses a GPU:
///   FAKE_CUDA_GPUS        the number of GPUs (1)
///   FAKE_CUDA_OWN         other processes have all GPUs but this one, as under the compute mode EXCLUSIVE_PROCESS
///   FAKE_CUDA_BYTES       the memory of each GPU (2^33)
///   FAKE_CUDA_CAPABILITY  the compute capability, as 75 for 7.5 (90)
///   CUDA_MODULE_LOADING   unless this is EAGER, a kernel is loaded at its first launch: see fake_cuda_load_kernel
namespace fake_cuda {

// Values of CUresult.
inline constexpr int kSuccess = 0;
inline constexpr int kInvalid = 1;
inline constexpr int kOutOfMemory = 2;
inline constexpr int kDeviceUnavailable = 46;
inline constexpr int kNoContext = 201;
inline constexpr int kInvalidPtx = 218;
inline constexpr int kInvalidHandle = 400;
inline constexpr int kNotFound = 500;
inline constexpr int kNotReady = 600;

inline constexpr std::size_t kMostGpus = 8;

long setting(const char* name, long otherwise);

struct Operation {
  std::function<bool()> step{};  ///< Returns false if the operation must wait. A mere write has no such function.
  char* target = nullptr;        ///< The operation writes `bytes` here.
  std::vector<char> bytes{};
  std::size_t number = 0;  ///< among the operations of all streams
};

struct Stream {
  int gpu = 0;
  std::size_t hardware_queue = 0;  ///< A queue begins operations in the order in which they were given.
  bool with_default = false;       ///< The default stream waits for this stream.
  bool capturing = false;          ///< a CUDA graph
  bool destroyed = false;
  bool awaits_host = false;  ///< The stream has been given a cuStreamWaitValue32.
  std::deque<Operation> queue{};
  std::size_t done = 0;         ///< operations
  std::size_t last_opaque = 0;  ///< So many operations must be done before the rest are mere writes.

  void give(Operation operation);
  /// Returns false if the next operation must wait.
  bool carry_out_one();
  /// Carries out operations until `count` are done. Returns false if one must wait.
  bool carry_out(std::size_t count);
  [[nodiscard]] std::size_t given() const { return done + queue.size(); }
};

struct Event {
  Stream* stream = nullptr;    ///< on which it was last recorded
  std::size_t operations = 0;  ///< of that stream, up to the record
};

/// The address of this object is the GPU's CUcontext.
struct Gpu {
  bool has_context = false;
  long used_bytes = 0;
};

struct Allocation {
  std::size_t bytes = 0;
  int gpu = 0;
};

struct Machine {
  Machine();

  /// Returns null if the GPU is full.
  void* allocate(std::size_t bytes, int gpu);
  void free(void* memory);
  /// The allocation that contains an address; null if there is none.
  [[nodiscard]] const std::pair<const char* const, Allocation>* find(const void* address) const;
  [[nodiscard]] bool is_pinned(const void* address) const;
  [[nodiscard]] bool is_on_device(const void* address) const;
  /// Where the processor finds the contents of an address in any memory.
  [[nodiscard]] char* reach(const void* address) const;
  void count_copy(const void* host, std::size_t bytes, bool to_host);
  void finish_copies();
  [[nodiscard]] std::size_t emptiest_hardware_queue(int gpu) const;

  std::mutex mutex;  ///< It guards all else.
  std::array<Gpu, kMostGpus> gpus;
  std::deque<Stream> streams;  ///< The first are the default streams of the GPUs.
  std::map<const char*, Allocation> allocations;
  std::map<const char*, std::size_t> pinned;
  std::vector<std::function<void()>> late_copies;  ///< Their cudaMemcpy() has returned.
  std::map<std::string, long> counts;
  std::size_t operations = 0;       ///< given to all streams
  std::size_t hardware_queues = 8;  ///< CUDA_DEVICE_MAX_CONNECTIONS
  int version = 13020;
  bool allocations_wait = false;
  bool loads_lazily;
  std::set<const void*> loaded_kernels;

 private:
  char* addresses_;
  char* storage_;  // This is the contents of the device memory.
  std::size_t next_ = 0;
};

Machine& machine();

/// The GPUs whose contexts the calling thread has entered. The last is the current one.
inline thread_local std::vector<int> contexts;

}  // namespace fake_cuda
