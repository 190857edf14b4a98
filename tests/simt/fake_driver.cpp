// A libcuda.so.1 for the GPUs of fake_machine.hpp, with the functions that Gossamer and the simulated runtime use.
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <thread>
#include <utility>

#include "tests/simt/fake_machine.hpp"
#include "tests/support/fake_cuda.hpp"

using namespace fake_cuda;

namespace {

using Lock = std::lock_guard<std::mutex>;

std::atomic<bool> contexts_lost = false;
thread_local long waits_of_thread = 0;

void* context_of(int gpu) {
  return &machine().gpus.at(static_cast<std::size_t>(gpu));
}

/// Returns -1 for anything but a context.
int gpu_of(const void* context) {
  for (int gpu = 0; gpu < static_cast<int>(kMostGpus); ++gpu) {
    if (context == context_of(gpu)) return gpu;
  }
  return -1;
}

/// The handles 1 and 2 name default streams, too.
bool is_default(const void* stream) {
  return reinterpret_cast<std::uintptr_t>(stream) <= 2;
}

/// Calls use(stream) if the calling thread may use the stream now. Returns a CUresult.
template <typename Use>
int with_stream(void* handle, const Use& use) {
  if (contexts.empty()) return kNoContext;
  const Lock lock(machine().mutex);
  Stream& stream =
      is_default(handle) ? machine().streams[static_cast<std::size_t>(contexts.back())] : *static_cast<Stream*>(handle);
  if (stream.destroyed) return kInvalidHandle;
  use(stream);
  return kSuccess;
}

int enqueue(void* stream, std::function<void()> work) {
  return with_stream(stream, [&](Stream& its) {
    its.give({[work = std::move(work)] {
      work();
      return true;
    }});
  });
}

/// Calls has_ended() until it returns true. Other threads and processes may have to act first.
void repeat(const std::function<bool()>& has_ended) {
  for (int turn = 0; !has_ended(); ++turn) {
    turn < 100 ? std::this_thread::yield() : std::this_thread::sleep_for(std::chrono::microseconds(100));
  }
}

/// Ends when the streams that `counts` have done what they have been given by now.
std::function<bool()> after_streams(const std::function<bool(const Stream&)>& counts) {
  std::vector<Event> ends;
  for (Stream& stream : machine().streams) {
    if (!stream.destroyed && counts(stream)) ends.push_back({&stream, stream.given()});
  }
  return [ends] {
    return std::ranges::count_if(ends, [](const Event& end) { return !end.stream->carry_out(end.operations); }) == 0;
  };
}

bool is_blocking_on(const Stream& stream, int gpu) {
  return stream.with_default && stream.gpu == gpu;
}

int await(const std::function<bool()>& has_ended) {
  ++waits_of_thread;
  repeat([&] {
    const Lock lock(machine().mutex);
    return has_ended();
  });
  return kSuccess;
}

/// What CUDA may do before it allocates or frees memory: waits for all streams, and keeps other threads from the device
/// meanwhile.
std::unique_lock<std::mutex> lock_for_allocation() {
  std::unique_lock lock(machine().mutex);
  if (machine().allocations_wait) repeat(after_streams([](const Stream&) { return true; }));
  return lock;
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming,performance-no-int-to-ptr): the names and types are the driver's.
extern "C" {

// ---- For tests ------------------------------------------------------------------------------------------------------

void* fake_cuda_allocate(std::size_t bytes) {
  const Lock lock(machine().mutex);
  return machine().allocate(bytes, 0);
}
void fake_cuda_free(void* memory) {
  const Lock lock(machine().mutex);
  machine().free(memory);
}
void fake_cuda_copy(void* to, const void* from, std::size_t bytes) {
  if (bytes > 0) std::memmove(machine().reach(to), machine().reach(from), bytes);
}
void fake_cuda_copy_late(void* to, const void* from, std::size_t bytes) {
  const Lock lock(machine().mutex);
  const char* const first = machine().reach(from);
  machine().late_copies.emplace_back(
      [to, staged = std::vector<char>(first, first + bytes)] { std::ranges::copy(staged, machine().reach(to)); });
  machine().streams.front().give({[] {
    machine().finish_copies();
    return true;
  }});
}
void fake_cuda_set_version(int version) {
  machine().version = version;
}
void fake_cuda_set_contexts_lost(int lost) {
  contexts_lost = lost != 0;
}
void fake_cuda_set_allocations_wait(int wait) {
  machine().allocations_wait = wait != 0;
}
void fake_cuda_set_lazy_loading(int is_lazy) {
  const Lock lock(machine().mutex);
  machine().loads_lazily = is_lazy != 0;
}
/// CUDA waits for all streams. To wait for the other streams here would only hide the waits that a program forgets.
void fake_cuda_load_kernel(const void* kernel) {
  const Lock lock(machine().mutex);
  if (!machine().loaded_kernels.insert(kernel).second || !machine().loads_lazily) return;
  repeat(after_streams([](const Stream& each) { return each.awaits_host; }));
}
void fake_cuda_set_connections(int connections) {
  machine().hardware_queues = static_cast<std::size_t>(connections);
}
void fake_cuda_set_stream(void* stream, int device, int capturing) {
  const Lock lock(machine().mutex);
  static_cast<Stream*>(stream)->gpu = device;
  static_cast<Stream*>(stream)->capturing = capturing != 0;
}
int fake_cuda_enqueue(void* stream, void (*function)(void*), const void* arguments, std::size_t bytes) {
  fake_cuda_load_kernel(reinterpret_cast<const void*>(function));
  std::vector<void*> words(bytes / sizeof(void*) + 1);
  std::memcpy(static_cast<void*>(words.data()), arguments, bytes);
  for (void*& word : words) word = machine().reach(word);
  return enqueue(stream, [function, words]() mutable { function(static_cast<void*>(words.data())); });
}
int fake_cuda_enqueue_steps(void* stream, bool (*step)(void*), void* state, fake_cuda_place* place) {
  return with_stream(stream, [&](Stream& its) {
    its.give({[step, state] { return step(state); }});
    *place = {&its, its.given()};
  });
}
void fake_cuda_hurry(fake_cuda_place place) {
  const Lock lock(machine().mutex);
  static_cast<Stream*>(place.stream)->carry_out(place.operations);
}
void* fake_cuda_reach(const void* address) {
  return machine().reach(address);
}
int fake_cuda_read(void* stream, void* to, const void* from, std::size_t bytes) {
  const char* const begin = machine().reach(from);
  int result = kSuccess;
  repeat([&] {
    bool has_read = false;
    result = with_stream(stream, [&](Stream& its) {
      has_read = its.carry_out(its.last_opaque);
      if (!has_read) return;
      std::memcpy(to, begin, bytes);
      for (const Operation& write : its.queue) {
        const char* const first = std::max<const char*>(begin, write.target);
        const char* const last = std::min<const char*>(begin + bytes, write.target + write.bytes.size());
        if (first < last)
          std::copy_n(write.bytes.begin() + (first - write.target), last - first,
                      static_cast<char*>(to) + (first - begin));
      }
    });
    return has_read || result != kSuccess;
  });
  return result;
}
int fake_cuda_write(void* stream, void* to, const void* from, std::size_t bytes) {
  constexpr std::size_t kMostWrites = 200;  // Each read looks at all that are not done.
  const auto* const first = static_cast<const char*>(from);
  return with_stream(stream, [&](Stream& its) {
    its.give({.target = machine().reach(to), .bytes = {first, first + bytes}});
    if (its.queue.size() > kMostWrites) its.carry_out_one();
  });
}
void fake_cuda_count_copy(const void* host, std::size_t bytes, int to_host) {
  const Lock lock(machine().mutex);
  machine().count_copy(host, bytes, to_host != 0);
}
long fake_cuda_count(const char* what) {
  if (std::strcmp(what, "waits of this thread") == 0) return waits_of_thread;
  const Lock lock(machine().mutex);
  return machine().counts[what];
}
int fake_cuda_is_pinned(const void* address) {
  const Lock lock(machine().mutex);
  return machine().is_pinned(address) ? 1 : 0;
}
void fake_cuda_give_own_queue(void* stream) {
  const Lock lock(machine().mutex);
  static_cast<Stream*>(stream)->hardware_queue = reinterpret_cast<std::uintptr_t>(stream);
}

// ---- Devices and contexts -------------------------------------------------------------------------------------------

int cuInit(unsigned) {
  return kSuccess;
}
int cuDriverGetVersion(int* version) {
  *version = machine().version;
  return kSuccess;
}
int cuModuleGetLoadingMode(int* mode) {
  const Lock lock(machine().mutex);
  *mode = machine().loads_lazily ? 2 : 1;
  return kSuccess;
}
int cuGetErrorString(int error, const char** words) {
  const std::map<int, const char*> known = {{kOutOfMemory, "out of memory"},
                                            {kDeviceUnavailable, "the device is busy or unavailable"},
                                            {kNoContext, "invalid device context"},
                                            {kInvalidPtx, "a PTX JIT compilation failed"}};
  *words = known.contains(error) ? known.at(error) : "invalid argument";
  return kSuccess;
}
int cuDeviceGetCount(int* count) {
  *count = static_cast<int>(setting("FAKE_CUDA_GPUS", 1));
  return kSuccess;
}
int cuDeviceGet(int* number, int ordinal) {
  *number = ordinal;
  return kSuccess;
}
int cuDeviceGetName(char* name, int bytes, int) {
  std::snprintf(name, static_cast<std::size_t>(bytes), "a GPU that is not there");
  return kSuccess;
}
int cuDeviceGetAttribute(int* value, int attribute, int) {
  constexpr int kComputeCapabilityMajor = 75;  // The minor number follows.
  const auto capability = static_cast<int>(setting("FAKE_CUDA_CAPABILITY", 90));
  *value = attribute == kComputeCapabilityMajor       ? capability / 10
           : attribute == kComputeCapabilityMajor + 1 ? capability % 10
                                                      : 0;
  return kSuccess;
}
int cuDevicePrimaryCtxRetain(void** context, int gpu) {
  if (gpu < 0 || gpu >= setting("FAKE_CUDA_GPUS", 1)) return kInvalid;
  if (gpu != setting("FAKE_CUDA_OWN", gpu)) return kDeviceUnavailable;
  const Lock lock(machine().mutex);
  *context = context_of(gpu);
  static_cast<Gpu*>(*context)->has_context = true;
  return kSuccess;
}
int cuDevicePrimaryCtxGetState(int gpu, unsigned* flags, int* is_active) {
  const Lock lock(machine().mutex);
  *flags = 0;
  *is_active = static_cast<Gpu*>(context_of(gpu))->has_context ? 1 : 0;
  return kSuccess;
}
/// Unlike in CUDA, null stands for the context of GPU 0.
int cuCtxSetCurrent(void* context) {
  if (context == nullptr) cuDevicePrimaryCtxRetain(&context, 0);
  if (contexts.empty()) contexts.emplace_back();
  contexts.back() = gpu_of(context);
  return kSuccess;
}
int cuCtxGetCurrent(void** context) {
  *context = contexts.empty() ? nullptr : context_of(contexts.back());
  return kSuccess;
}
int cuCtxPushCurrent_v2(void* context) {
  if (contexts_lost || gpu_of(context) < 0) return kNoContext;
  contexts.push_back(gpu_of(context));
  return kSuccess;
}
int cuCtxPopCurrent_v2(void** context) {
  *context = context_of(contexts.back());
  contexts.pop_back();
  return kSuccess;
}
int cuCtxGetDevice(int* number) {
  if (contexts.empty()) return kNoContext;
  *number = contexts.back();
  return kSuccess;
}
int cuCtxGetId(void* context, unsigned long long* id) {
  *id = reinterpret_cast<std::uintptr_t>(context);
  return kSuccess;
}
int cuCtxSynchronize() {
  std::function<bool()> has_ended;
  const int result = with_stream(nullptr, [&](Stream& its) {
    has_ended = after_streams([&](const Stream& each) { return each.gpu == its.gpu; });
  });
  return result != kSuccess ? result : await(has_ended);
}
int cuThreadExchangeStreamCaptureMode(int* mode) {
  thread_local int own = 0;
  std::swap(own, *mode);
  return kSuccess;
}

// ---- Memory ---------------------------------------------------------------------------------------------------------

int cuPointerGetAttributes(unsigned count, const int* attributes, void** values, std::uint64_t address) {
  const Lock lock(machine().mutex);
  const auto* const found = machine().find(reinterpret_cast<const void*>(address));
  const bool is_pinned = machine().is_pinned(reinterpret_cast<const void*>(address));  // It counts as of GPU 0.
  for (unsigned i = 0; i < count; ++i) {
    switch (attributes[i]) {
      case 1:  // CU_POINTER_ATTRIBUTE_CONTEXT
        *static_cast<void**>(values[i]) = found != nullptr ? context_of(found->second.gpu)
                                          : is_pinned      ? context_of(0)
                                                           : nullptr;
        break;
      case 2:  // CU_POINTER_ATTRIBUTE_MEMORY_TYPE
        *static_cast<unsigned*>(values[i]) = found != nullptr ? 2 : is_pinned ? 1 : 0;
        break;
      case 8:  // CU_POINTER_ATTRIBUTE_IS_MANAGED
        *static_cast<int*>(values[i]) = 0;
        break;
      case 9:  // CU_POINTER_ATTRIBUTE_DEVICE_ORDINAL
        *static_cast<int*>(values[i]) = found != nullptr ? found->second.gpu : -2;
        break;
      case 11:  // CU_POINTER_ATTRIBUTE_RANGE_START_ADDR
        *static_cast<const void**>(values[i]) = found != nullptr ? found->first : nullptr;
        break;
      case 12:  // CU_POINTER_ATTRIBUTE_RANGE_SIZE
        *static_cast<std::size_t*>(values[i]) = found != nullptr ? found->second.bytes : 0;
        break;
      default:
        return kInvalid;
    }
  }
  return kSuccess;
}
int cuPointerSetAttribute(const void* value, int attribute, std::uint64_t address) {
  constexpr int kSynchronousCopies = 6;  // CU_POINTER_ATTRIBUTE_SYNC_MEMOPS
  const Lock lock(machine().mutex);
  if (attribute != kSynchronousCopies || *static_cast<const unsigned*>(value) != 1) return kInvalid;
  if (machine().find(reinterpret_cast<const void*>(address)) == nullptr) return kInvalid;
  machine().finish_copies();
  return kSuccess;
}
int cuMemAlloc_v2(void** memory, std::size_t bytes) {
  if (contexts.empty()) return kNoContext;
  const auto lock = lock_for_allocation();
  *memory = machine().allocate(bytes, contexts.back());
  return *memory == nullptr ? kOutOfMemory : kSuccess;
}
int cuMemFree_v2(void* memory) {
  if (contexts.empty()) return kNoContext;
  const auto lock = lock_for_allocation();
  machine().free(memory);
  return kSuccess;
}
int cuMemHostAlloc(void** memory, std::size_t bytes, unsigned) {
  if (contexts.empty()) return kNoContext;
  const auto lock = lock_for_allocation();
  if (posix_memalign(memory, 256, bytes) != 0) return kOutOfMemory;
  machine().pinned[static_cast<char*>(*memory)] = bytes;
  machine().counts["pinned bytes"] += static_cast<long>(bytes);
  return kSuccess;
}
int cuMemFreeHost(void* memory) {
  if (contexts.empty()) std::abort();  // the driver would leak the memory and say nothing
  const auto lock = lock_for_allocation();
  machine().counts["pinned bytes"] -= static_cast<long>(machine().pinned.extract(static_cast<char*>(memory)).mapped());
  std::free(memory);
  return kSuccess;
}
int cuMemcpyAsync(void* to, const void* from, std::size_t bytes, void* stream) {
  if (const bool to_host = machine().is_on_device(from); to_host != machine().is_on_device(to)) {
    fake_cuda_count_copy(to_host ? to : from, bytes, to_host ? 1 : 0);
  }
  return enqueue(stream, [=] { fake_cuda_copy(to, from, bytes); });
}
int cuMemsetD8Async(void* memory, unsigned char value, std::size_t bytes, void* stream) {
  return enqueue(stream, [=] { std::memset(machine().reach(memory), value, bytes); });
}
int cuStreamSynchronize(void* stream);
int cuMemcpy(void* to, const void* from, std::size_t bytes) {
  const int result = cuStreamSynchronize(nullptr);
  if (result == kSuccess) fake_cuda_copy(to, from, bytes);
  return result;
}

// ---- Streams and events ---------------------------------------------------------------------------------------------

int cuStreamCreate(void** stream, unsigned flags) {
  if (contexts.empty()) return kNoContext;
  const Lock lock(machine().mutex);
  const int gpu = contexts.back();
  *stream = &machine().streams.emplace_back(Stream{gpu, machine().emptiest_hardware_queue(gpu), flags == 0});
  return kSuccess;
}
int cuStreamGetCtx(void* stream, void** context) {
  return with_stream(stream, [context](Stream& its) { *context = context_of(its.gpu); });
}
int cuStreamGetFlags(void* stream, unsigned* flags) {
  return with_stream(stream, [=](Stream& its) { *flags = is_default(stream) || its.with_default ? 0 : 1; });
}
int cuStreamIsCapturing(void* stream, int* status) {
  return with_stream(stream, [status](Stream& its) { *status = its.capturing ? 1 : 0; });
}
/// What the stream has not done yet stays undone.
int cuStreamDestroy_v2(void* stream) {
  return with_stream(stream, [](Stream& its) { its.destroyed = true; });
}
int cuStreamSynchronize(void* stream) {
  std::function<bool()> has_ended;
  const int result = with_stream(stream, [&](Stream& its) {
    has_ended = after_streams(
        [&](const Stream& each) { return &each == &its || (is_default(stream) && is_blocking_on(each, its.gpu)); });
  });
  return result != kSuccess ? result : await(has_ended);
}
/// What follows on the stream waits until the number is `value` or larger.
int cuStreamWaitValue32_v2(void* stream, std::uint32_t* number, std::uint32_t value, unsigned) {
  return with_stream(stream, [=](Stream& its) {
    its.awaits_host = true;
    its.give({[=] {
      return static_cast<std::int32_t>(std::atomic_ref(*number).load(std::memory_order_acquire) - value) >= 0;
    }});
  });
}
int cuEventCreate(Event** event, unsigned) {
  if (contexts.empty()) return kNoContext;
  *event = new Event;
  return kSuccess;
}
int cuEventDestroy_v2(Event* event) {
  if (contexts.empty()) return kNoContext;
  delete event;
  return kSuccess;
}
int cuEventRecord(Event* event, void* stream) {
  return with_stream(stream, [=](Stream& its) {
    const auto is_awaited = [&](const Stream& each) {
      return is_default(stream) && is_blocking_on(each, its.gpu) && !each.queue.empty();
    };
    its.give({std::ranges::any_of(machine().streams, is_awaited) ? after_streams(is_awaited) : nullptr});
    *event = {&its, its.given()};
  });
}
/// Each call carries out one operation of the stream, until the event is reached.
int cuEventQuery(Event* event) {
  if (contexts.empty()) return kNoContext;
  const Lock lock(machine().mutex);
  if (event->stream == nullptr) return kSuccess;
  if (event->stream->done < event->operations) event->stream->carry_out_one();
  return event->stream->done < event->operations ? kNotReady : kSuccess;
}
int cuEventSynchronize(Event* event) {
  if (contexts.empty()) return kNoContext;
  return await([event] { return event->stream == nullptr || event->stream->carry_out(event->operations); });
}
int cuStreamWaitEvent(void* stream, Event* event, unsigned) {
  return with_stream(stream, [event](Stream& its) {
    if (event->stream == nullptr || event->stream == &its) return;
    its.give({[end = *event] { return end.stream->carry_out(end.operations); }});
  });
}
}
// NOLINTEND(readability-identifier-naming,performance-no-int-to-ptr)
