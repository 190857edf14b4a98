// A libcuda.so.1 without a GPU, with the driver functions that Gossamer uses. Device memory has addresses that the
// processor cannot read, so that code that forgets to copy crashes here as it does with a GPU. Streams do nothing until
// the program waits for them or asks for an event, so that code that forgets to wait has wrong results every time. As
// with a GPU, streams share a few hardware queues, in which one that waits holds up the others.
#include <algorithm>
#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "tests/support/fake_cuda.hpp"
#include "tests/support/fake_device.hpp"

using namespace fake_cuda;

namespace {

std::atomic<bool> contexts_lost = false;

constexpr int kSuccess = 0;
constexpr int kInvalid = 1;
constexpr int kOutOfMemory = 2;
constexpr int kNoContext = 201;
constexpr int kInvalidHandle = 400;
constexpr int kNotReady = 600;

/// Calls use(stream) if the calling thread may use the stream now. Returns a CUresult.
template <typename Use>
int with_stream(void* handle, const Use& use) {
  if (contexts.empty()) return kNoContext;
  const std::lock_guard lock(device().mutex);
  Stream& stream = handle == nullptr ? device().streams.front() : *static_cast<Stream*>(handle);
  if (stream.destroyed) return kInvalidHandle;
  use(stream);
  return kSuccess;
}
int enqueue(void* stream, std::function<void()> operation) {
  return with_stream(stream, [&](Stream& its) {
    its.give([operation = std::move(operation)] {
      operation();
      return true;
    });
  });
}

/// An operation of the default stream: it ends when the blocking streams have done what they have been given by now.
std::function<bool()> after_blocking_streams() {
  std::vector<std::pair<Stream*, std::size_t>> earlier;
  for (Stream& stream : device().streams) {
    if (stream.with_default && !stream.destroyed) earlier.emplace_back(&stream, stream.given());
  }
  return [earlier] {
    return std::ranges::all_of(earlier, [](const auto& each) { return each.first->carry_out(each.second); });
  };
}

}  // namespace

// NOLINTBEGIN(readability-identifier-naming,performance-no-int-to-ptr): the names and types are the driver's.
extern "C" {

void* fake_cuda_allocate(std::size_t bytes) {
  const std::lock_guard lock(device().mutex);
  const std::size_t place = device().next;
  if (place + bytes > kRoom) return nullptr;
  device().next += (bytes + kGap - 1) / kGap * kGap + kGap;
  mprotect(device().storage + device().next - kGap, kGap, PROT_NONE);
  device().allocations[place] = bytes;
  std::memset(device().storage + place, 0xCD, bytes);  // nothing is zero by chance
  return device().addresses + place;
}
void fake_cuda_free(void* memory) {
  const std::lock_guard lock(device().mutex);
  if (const auto found = find(memory); found != device().allocations.end()) device().allocations.erase(found);
}
void fake_cuda_copy(void* to, const void* from, std::size_t bytes) {
  if (bytes > 0) std::memcpy(storage_of(to), storage_of(from), bytes);
}
void fake_cuda_copy_late(void* to, const void* from, std::size_t bytes) {
  const std::lock_guard lock(device().mutex);
  const auto* const first = static_cast<const char*>(storage_of(from));
  device().late_copies.push_back([to, staged = std::vector<char>(first, first + bytes)] {
    std::ranges::copy(staged, static_cast<char*>(storage_of(to)));
  });
  device().streams.front().give([] {
    device().finish_copies();
    return true;
  });
}
void fake_cuda_set_version(int version) {
  device().version = version;
}
void fake_cuda_set_contexts_lost(int lost) {
  contexts_lost = lost != 0;
}
void fake_cuda_set_allocations_wait(int wait) {
  device().allocations_wait = wait != 0;
}
void fake_cuda_set_connections(int connections) {
  device().hardware_queues = static_cast<std::size_t>(connections);
}
void fake_cuda_set_stream(void* stream, int device, int capturing) {
  static_cast<Stream*>(stream)->device = device;
  static_cast<Stream*>(stream)->capturing = capturing != 0;
}
int fake_cuda_enqueue(void* stream, void (*function)(void*), const void* arguments, std::size_t bytes) {
  std::vector<void*> words(bytes / sizeof(void*) + 1);
  std::memcpy(words.data(), arguments, bytes);
  for (void*& word : words) word = storage_of(word);
  return enqueue(stream, [function, words]() mutable { function(words.data()); });
}
int fake_cuda_enqueue_steps(void* stream, bool (*step)(void*), void* state) {
  return with_stream(stream, [&](Stream& its) { its.give([step, state] { return step(state); }); });
}
void* fake_cuda_reach(const void* address) {
  return storage_of(address);
}

// Functions that only the tools call.
int cuInit(unsigned) {
  return kSuccess;
}
int cuDeviceGetCount(int* count) {
  *count = 1;
  return kSuccess;
}
int cuDeviceGet(int* number, int) {
  *number = 0;
  return kSuccess;
}
int cuDeviceGetName(char* name, int bytes, int) {
  std::snprintf(name, static_cast<std::size_t>(bytes), "a GPU that is not there");
  return kSuccess;
}
int cuDeviceGetAttribute(int* value, int attribute, int) {
  constexpr int kComputeCapabilityMajor = 75;
  *value = attribute == kComputeCapabilityMajor ? 9 : 0;
  return kSuccess;
}
int cuCtxSynchronize() {
  return kSuccess;
}
int cuCtxSetCurrent(void*) {
  contexts = {&device()};
  return kSuccess;
}

int cuDriverGetVersion(int* version) {
  *version = device().version;
  return kSuccess;
}
int cuGetErrorString(int error, const char** words) {
  *words = error == kNoContext ? "invalid device context" : "invalid argument";
  return kSuccess;
}
int cuPointerGetAttributes(unsigned count, const int* attributes, void** values, std::uint64_t address) {
  const std::lock_guard lock(device().mutex);
  const auto found = find(reinterpret_cast<const void*>(address));
  const bool known = found != device().allocations.end();
  for (unsigned i = 0; i < count; ++i) {
    switch (attributes[i]) {
      case 1:  // CU_POINTER_ATTRIBUTE_CONTEXT
        *static_cast<void**>(values[i]) = known ? &device() : nullptr;
        break;
      case 2:  // CU_POINTER_ATTRIBUTE_MEMORY_TYPE
        *static_cast<unsigned*>(values[i]) = known ? 2 : 0;
        break;
      case 8:  // CU_POINTER_ATTRIBUTE_IS_MANAGED
        *static_cast<int*>(values[i]) = 0;
        break;
      case 9:  // CU_POINTER_ATTRIBUTE_DEVICE_ORDINAL
        *static_cast<int*>(values[i]) = known ? 0 : -2;
        break;
      case 11:  // CU_POINTER_ATTRIBUTE_RANGE_START_ADDR
        *static_cast<void**>(values[i]) = known ? device().addresses + found->first : nullptr;
        break;
      case 12:  // CU_POINTER_ATTRIBUTE_RANGE_SIZE
        *static_cast<std::size_t*>(values[i]) = known ? found->second : 0;
        break;
      default:
        return kInvalid;
    }
  }
  return kSuccess;
}
int cuPointerSetAttribute(const void* value, int attribute, std::uint64_t address) {
  constexpr int kSynchronousCopies = 6;  // CU_POINTER_ATTRIBUTE_SYNC_MEMOPS
  const std::lock_guard lock(device().mutex);
  if (attribute != kSynchronousCopies || *static_cast<const unsigned*>(value) != 1) return kInvalid;
  if (find(reinterpret_cast<const void*>(address)) == device().allocations.end()) return kInvalid;
  device().finish_copies();
  return kSuccess;
}
int cuStreamSynchronize(void* stream);
int cuMemcpy(std::uint64_t to, std::uint64_t from, std::size_t bytes) {
  if (const int result = cuStreamSynchronize(nullptr); result != kSuccess) return result;
  fake_cuda_copy(reinterpret_cast<void*>(to), reinterpret_cast<const void*>(from), bytes);
  return kSuccess;
}
int cuMemAlloc_v2(std::uint64_t* memory, std::size_t bytes) {
  if (contexts.empty()) return kNoContext;
  await_all_streams();
  *memory = reinterpret_cast<std::uint64_t>(fake_cuda_allocate(bytes));
  return *memory == 0 ? kOutOfMemory : kSuccess;
}
int cuMemFree_v2(std::uint64_t memory) {
  if (contexts.empty()) return kNoContext;
  await_all_streams();
  fake_cuda_free(reinterpret_cast<void*>(memory));
  return kSuccess;
}
int cuMemHostAlloc(void** memory, std::size_t bytes, unsigned) {
  if (contexts.empty()) return kNoContext;
  await_all_streams();
  *memory = std::malloc(bytes);
  return *memory == nullptr ? kOutOfMemory : kSuccess;
}
int cuMemFreeHost(void* memory) {
  if (contexts.empty()) std::abort();  // the driver would leak the memory and say nothing
  await_all_streams();
  std::free(memory);
  return kSuccess;
}
int cuCtxPushCurrent_v2(void* context) {
  if (contexts_lost || (context != &device() && context != &other_context)) return kNoContext;
  contexts.push_back(context);
  return kSuccess;
}
int cuDevicePrimaryCtxRetain(void** context, int) {
  *context = &device();
  return kSuccess;
}
int cuThreadExchangeStreamCaptureMode(int* mode) {
  thread_local int own = 0;
  std::swap(own, *mode);
  return kSuccess;
}
int cuCtxPopCurrent_v2(void** context) {
  *context = contexts.back();
  contexts.pop_back();
  return kSuccess;
}
int cuCtxGetDevice(int* number) {
  if (contexts.empty()) return kNoContext;
  *number = contexts.back() == &device() ? 0 : 1;
  return kSuccess;
}

int cuStreamCreate(void** stream, unsigned flags) {
  if (contexts.empty()) return kNoContext;
  const std::lock_guard lock(device().mutex);
  const std::size_t queue = emptiest_hardware_queue();
  Stream& made = device().streams.emplace_back();
  made.hardware_queue = queue;
  made.with_default = flags == 0;
  *stream = &made;
  return kSuccess;
}
int cuStreamGetCtx(void* stream, void** context) {
  return with_stream(
      stream, [context](Stream& its) { *context = its.device == 0 ? static_cast<void*>(&device()) : &other_context; });
}
int cuStreamGetFlags(void* stream, unsigned* flags) {
  return with_stream(stream, [=](Stream& its) { *flags = stream == nullptr || its.with_default ? 0 : 1; });
}
int cuStreamIsCapturing(void* stream, int* status) {
  return with_stream(stream, [status](Stream& its) { *status = its.capturing ? 1 : 0; });
}
/// What the stream has not done yet stays undone.
int cuStreamDestroy_v2(void* stream) {
  return with_stream(stream, [](Stream& its) { its.destroyed = true; });
}
int cuStreamSynchronize(void* stream) {
  bool ended = false;
  while (!ended) {
    const int result = with_stream(stream, [&](Stream& its) {
      ended = its.carry_out(its.given());
      if (stream != nullptr) return;
      for (Stream& other : device().streams) {
        if (other.with_default && !other.carry_out(other.given())) ended = false;
      }
    });
    if (result != kSuccess) return result;
    if (!ended) std::this_thread::yield();
  }
  return kSuccess;
}
/// What follows on the stream waits until the number is `value` or larger.
int cuStreamWaitValue32_v2(void* stream, std::uint64_t number, std::uint32_t value, unsigned) {
  return with_stream(stream, [number, value](Stream& its) {
    its.give([number, value] {
      const std::atomic_ref now(*reinterpret_cast<std::uint32_t*>(number));
      return static_cast<std::int32_t>(now.load(std::memory_order_acquire) - value) >= 0;
    });
  });
}
int cuMemcpyAsync(std::uint64_t to, std::uint64_t from, std::size_t bytes, void* stream) {
  return enqueue(stream, [to, from, bytes] {
    fake_cuda_copy(reinterpret_cast<void*>(to), reinterpret_cast<const void*>(from), bytes);
  });
}
int cuMemsetD8Async(std::uint64_t memory, unsigned char value, std::size_t bytes, void* stream) {
  return enqueue(
      stream, [memory, value, bytes] { std::memset(storage_of(reinterpret_cast<const void*>(memory)), value, bytes); });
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
  return with_stream(stream, [event](Stream& its) {
    its.give(&its == &device().streams.front() ? after_blocking_streams() : [] { return true; });
    event->stream = &its;
    event->operations = its.given();
  });
}
/// Each call carries out one operation of the stream, until the event is reached.
int cuEventQuery(Event* event) {
  if (contexts.empty()) return kNoContext;
  const std::lock_guard lock(device().mutex);
  if (event->stream == nullptr) return kSuccess;
  if (event->stream->done < event->operations) event->stream->carry_out_one();
  return event->stream->done < event->operations ? kNotReady : kSuccess;
}
int cuEventSynchronize(Event* event) {
  int result = kNotReady;
  while ((result = cuEventQuery(event)) == kNotReady) std::this_thread::yield();
  return result;
}
int cuStreamWaitEvent(void* stream, Event* event, unsigned) {
  return with_stream(stream, [event = *event](Stream& its) {
    its.give([event] { return event.stream == nullptr || event.stream->carry_out(event.operations); });
  });
}
}
// NOLINTEND(readability-identifier-naming,performance-no-int-to-ptr)
