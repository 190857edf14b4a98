#include "lib/device/program_stream.hpp"

#include <atomic>
#include <mutex>
#include <vector>

#include "base/error.hpp"
#include "lib/device/device_memory.hpp"

namespace gossamer {
namespace {

std::atomic<long> closed_gates = 0;

const CudaDriver& driver_of_streams() {
  if (!CudaDriver::is_loaded()) fail(Status::unsupported, "there are no streams: the program has not loaded CUDA");
  return CudaDriver::get();
}

}  // namespace

ProgramStream::ProgramStream(void* stream, const std::optional<DeviceAllocation>& data)
    : driver_(driver_of_streams()), stream_(stream) {
  {
    // The default stream is that of the current context.
    std::optional<CudaDriver::InContext> context;
    if (data) context.emplace(*data);
    const CudaDriver::Result result = driver_.get_stream_context_(stream, &place_.context);
    if (result != 0 && stream == nullptr) {
      fail(Status::argument,
           "the default stream is that of the thread's device, and this thread has none yet: call "
           "cudaSetDevice() first");
    }
    driver_.expect_success(result, "cuStreamGetCtx");
  }
  const CudaDriver::InContext context(place_);
  driver_.expect_success(driver_.get_device_(&place_.device), "cuCtxGetDevice");
  if (data && data->device != place_.device) {
    fail(Status::argument, "the stream is of device ", place_.device, ", and the data are in memory of device ",
         data->device);
  }
  int capturing = 0;
  driver_.expect_success(driver_.is_capturing_(stream, &capturing), "cuStreamIsCapturing");
  if (capturing != 0) {
    fail(Status::unsupported,
         "the stream records a CUDA graph, which cannot contain calls of Gossamer: end the graph "
         "before the call, and begin another one after it");
  }
}

bool ProgramStream::is_blocking() const {
  constexpr unsigned kNonBlocking = 1;  // CU_STREAM_NON_BLOCKING
  unsigned flags = 0;
  driver_.get_stream_flags_.call_in(place_, stream_, &flags);
  return (flags & kNonBlocking) == 0;
}

void ProgramStream::follow(DeviceStream& other) {
  other.mark();
  driver_.await_event_.call_in(place_, stream_, other.mark_.event_, 0);
}

void ProgramStream::await(const std::uint32_t& number, std::uint32_t value) {
  constexpr unsigned kGreaterOrEqual = 0;  // CU_STREAM_WAIT_VALUE_GEQ
  if (driver_.await_value_ == nullptr) {
    fail(Status::unsupported,
         "the CUDA driver cannot let a stream wait for the host; that takes one for 11.7 or later");
  }
  const CudaDriver::InContext context(place_);
  driver_.expect_success(
      driver_.await_value_(stream_, reinterpret_cast<std::uintptr_t>(&number), value, kGreaterOrEqual),
      "cuStreamWaitValue32");
}

std::uint32_t& StreamGate::Counter::opened() const noexcept {
  return *reinterpret_cast<std::uint32_t*>(memory->bytes().data());
}

struct StreamGate::Unused {
  std::mutex mutex;
  std::vector<Counter> counters;
};

StreamGate::Unused& StreamGate::unused() {
  static auto* const kUnused = new Unused;
  return *kUnused;
}

StreamGate::StreamGate(const DeviceAllocation& place) {
  const std::lock_guard lock(unused().mutex);
  std::vector<Counter>& counters = unused().counters;
  if (counters.empty()) {
    counter_.memory = new PinnedBuffer(sizeof(std::uint32_t), place);
    counter_.opened() = 0;
  } else {
    counter_ = counters.back();
    counters.pop_back();
  }
}

StreamGate::~StreamGate() {
  const std::lock_guard lock(unused().mutex);
  unused().counters.push_back(counter_);
}

void StreamGate::close(ProgramStream& stream) {
  stream.await(counter_.opened(), counter_.closed + 1);
  ++counter_.closed;
  ++closed_gates;
}

bool StreamGate::any_is_closed() noexcept {
  return closed_gates > 0;
}

void StreamGate::open() noexcept {
  --closed_gates;
  std::atomic_ref(counter_.opened()).fetch_add(1, std::memory_order_release);
}

}  // namespace gossamer
