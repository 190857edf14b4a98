#include "lib/device/device_stream.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <utility>

namespace gossamer {
namespace {

constexpr int kNotReady = 600;  // CUDA_ERROR_NOT_READY

unsigned long long address_of(const void* memory) noexcept {
  return reinterpret_cast<std::uintptr_t>(memory);
}

}  // namespace

DeviceEvent::DeviceEvent(const DeviceAllocation& place) : driver_(CudaDriver::get()), place_(place) {
  constexpr unsigned kDisableTiming = 2;  // CU_EVENT_DISABLE_TIMING
  driver_.create_event_.call_in(place_, &event_, kDisableTiming);
}

DeviceEvent::~DeviceEvent() {
  driver_.destroy_event_.try_in(place_, event_);
}

void DeviceEvent::record(void* stream) {
  driver_.record_.call_in(place_, event_, stream);
}

bool DeviceEvent::is_reached() const {
  const CudaDriver::InContext context(place_);
  const CudaDriver::Result result = driver_.query_(event_);
  if (result == kNotReady) return false;
  driver_.expect_success(result, "cuEventQuery");
  return true;
}

void DeviceEvent::await() const {
  driver_.await_reached_.call_in(place_, event_);
}

DeviceStream::DeviceStream(const DeviceAllocation& place) : DeviceStream(place, share_stream(place)) {}

DeviceStream::DeviceStream(const DeviceAllocation& place, std::shared_ptr<void> stream)
    : driver_(CudaDriver::get()), place_(place), mark_(place), stream_(std::move(stream)) {}

DeviceStream::~DeviceStream() {
  driver_.synchronise_.try_in(place_, stream_.get());
}

std::shared_ptr<void> DeviceStream::new_stream(const DeviceAllocation& place) {
  constexpr unsigned kNonBlocking = 1;  // CU_STREAM_NON_BLOCKING
  const CudaDriver& driver = CudaDriver::get();
  void* created = nullptr;
  driver.create_stream_.call_in(place, &created, kNonBlocking);
  return {created, [&driver, place](void* unused) { driver.destroy_stream_.try_in(place, unused); }};
}

/// The one of the context's two streams that has fewer users.
std::shared_ptr<void> DeviceStream::share_stream(const DeviceAllocation& place) {
  using Streams = std::array<std::weak_ptr<void>, 2>;
  static std::mutex mutex;
  static auto* const kStreams = new std::map<std::pair<int, void*>, Streams>;  // by device and context
  const std::lock_guard lock(mutex);
  std::weak_ptr<void>& least_used =
      *std::ranges::min_element((*kStreams)[{place.device, place.context}], {}, &std::weak_ptr<void>::use_count);
  if (std::shared_ptr<void> stream = least_used.lock()) return stream;
  std::shared_ptr<void> stream = new_stream(place);
  least_used = stream;
  return stream;
}

void DeviceStream::copy(void* to, const void* from, std::size_t bytes) {
  if (bytes == 0) return;
  driver_.copy_async_.call_in(place_, address_of(to), address_of(from), bytes, stream_.get());
}

void DeviceStream::fill(void* memory, unsigned char value, std::size_t bytes) {
  driver_.fill_.call_in(place_, address_of(memory), value, bytes, stream_.get());
}

void DeviceStream::synchronise() {
  driver_.synchronise_.call_in(place_, stream_.get());
}

}  // namespace gossamer
