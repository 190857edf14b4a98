#include "lib/device/host_view.hpp"

#include <algorithm>
#include <cstring>
#include <new>
#include <utility>

#include "base/error.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/device/default_stream.hpp"

namespace gossamer {
namespace {

/// The device memory that the array lies in: several allocations if one follows the other. Throws `argument` unless
/// they hold all of the array.
DeviceAllocation allocation_of(const std::byte* data, std::size_t bytes) {
  const GpuLibraries libraries = GpuLibraries::loaded();
  const std::optional<DeviceAllocation> first = libraries.has_cuda ? CudaDriver::get().find(data) : std::nullopt;
  if (!first && libraries.other != nullptr) {
    fail(Status::unsupported, "the ", bytes, " bytes of data are not in host memory, and the program has loaded ",
         libraries.other, ". Gossamer takes the memory of NVIDIA's GPUs only: copy the data to host memory");
  }
  if (!first) {
    fail(Status::argument, "the ", bytes, " bytes of data cannot be read: has their memory been freed?");
  }
  std::size_t inside = 0;
  for (std::optional<DeviceAllocation> next = first; next && inside < bytes;
       next = CudaDriver::get().find(data + inside)) {
    inside = static_cast<std::size_t>(static_cast<const std::byte*>(next->begin) + next->bytes - data);
  }
  if (inside < bytes) {
    fail(Status::argument, "only ", inside, " of the ", bytes, " bytes of data are in memory of device ",
         first->device);
  }
  return *first;
}

/// Pinned and managed memory can be read, too, and on some machines all device memory.
bool is_on_host(const std::byte* data, std::size_t bytes) {
  return bytes == 0 || !GpuLibraries::loaded().any() ||
         (is_readable(data) && is_readable(data + bytes - 1) && !is_on_amd_gpu(data));
}

/// Calls visit(address, bytes) for each part of the array.
template <typename Visit>
void for_each_part(const ProgramArray& array, const Visit& visit) {
  if (array.parts.empty()) visit(array.data, array.bytes);
  for (const ProgramArray::Part& part : array.parts) visit(array.data + part.offset, part.bytes);
}

}  // namespace

std::byte* HostView::open(void* data, std::size_t bytes, FunctionRef<bool(const DeviceAllocation&)> stays,
                          Order order) {
  allocation_.reset();
  array_.data = nullptr;
  auto* const first = static_cast<std::byte*>(data);
  if (is_on_host(first, bytes)) return first;
  const DeviceAllocation allocation = allocation_of(first, bytes);
  if (!copies_) {
    fail(Status::unsupported, "data are in memory of device ", allocation.device, ", which device=off refuses");
  }
  if (order == Order::by_host) await_default_stream(allocation);
  allocation_ = allocation;
  copied_ = false;
  return stays && stays(allocation) ? first : copy_to_host({first, bytes}, order);
}

void HostView::expect_usable(const void* data, std::size_t bytes) {
  const auto* const first = static_cast<const std::byte*>(data);
  if (!is_on_host(first, bytes)) allocation_of(first, bytes);
}

bool HostView::stays_on_host(const std::byte* data, std::size_t bytes) const {
  return !allocation_ && is_on_host(data, bytes);
}

std::byte* HostView::open(const ProgramArray& array, Order order) {
  const std::size_t extent = array.parts.empty() ? array.bytes : array.parts.back().offset + array.parts.back().bytes;
  std::byte* const data = open(
      array.data, extent, [](const DeviceAllocation&) { return true; }, order);
  return allocation_ ? copy_to_host(array, order) : data;
}

std::byte* HostView::copy_to_host(const ProgramArray& array, Order order) {
  if (order == Order::by_stream && memory_bytes() < array.bytes) {
    fail(Status::unsupported,
         "the tensor must be copied to the host, for which there is no memory while a CUDA stream waits; the next call "
         "on the tensor allocates it");
  }
  reserve(array.bytes, allocation_.value());
  std::byte* next = pinned_->bytes().data();
  for_each_part(array, [&](std::byte* part, std::size_t bytes) {
    stream_->copy(std::exchange(next, next + bytes), part, bytes);
  });
  stream_->synchronise();
  array_ = array;
  copied_ = true;
  return pinned_->bytes().data();
}

void HostView::reserve(std::size_t bytes, const DeviceAllocation& place) {
  if (!stream_ || !stream_->place().shares_context(place)) stream_ = std::make_unique<DeviceStream>(place);
  if (memory_bytes() >= bytes) return;
  stream_->synchronise();
  pinned_ = std::make_unique<PinnedBuffer>(bytes, place);
}

void HostView::write_back(ProgramStream* stream) {
  if (array_.data == nullptr) return;
  std::byte* next = pinned_->bytes().data();
  for_each_part(std::exchange(array_, {}), [&](std::byte* part, std::size_t bytes) {
    stream_->copy(part, std::exchange(next, next + bytes), bytes);
  });
  if (stream != nullptr) {
    stream->follow(*stream_);
  } else {
    stream_->synchronise();
  }
}

void HostView::copy(void* to, const void* from, std::size_t bytes) {
  if (to == from || bytes == 0) return;
  const auto* const source = static_cast<const std::byte*>(from);
  auto* const target = static_cast<std::byte*>(to);
  const bool source_on_host = is_on_host(source, bytes);
  const bool target_on_host = is_on_host(target, bytes);
  if (source_on_host && target_on_host) {
    const bool overlap = source < target + bytes && target < source + bytes;
    overlap ? static_cast<void>(std::memmove(to, from, bytes)) : kernels::copy({source, bytes}, target);
    return;
  }
  if (!source_on_host) await_default_stream(allocation_of(source, bytes));
  const DeviceAllocation place = allocation_of(target_on_host ? source : target, bytes);
  reserve(0, place);
  stream_->copy(to, from, bytes);
  stream_->synchronise();
}

void HostView::spoil(void* data, std::size_t bytes) {
  constexpr unsigned char kNaN = 0xFF;
  if (is_on_host(static_cast<std::byte*>(data), bytes)) {
    std::fill_n(static_cast<unsigned char*>(data), bytes, kNaN);
  } else if (const auto allocation = CudaDriver::is_loaded() ? CudaDriver::get().find(data) : std::nullopt) {
    reserve(0, *allocation);
    stream_->fill(data, kNaN, bytes);
    stream_->synchronise();
  }
}

void HostView::spoil(const ProgramArray& array) {
  for_each_part(array, [this](std::byte* part, std::size_t bytes) { spoil(part, bytes); });
}

std::string HostView::describe() const {
  if (!allocation_) return "";
  return sentence(copied_ ? "copied from and to device " : "summed on device ", allocation_->device);
}

std::byte* HostView::blank(std::size_t bytes) {
  blank_.reset(static_cast<std::byte*>(std::calloc(std::max<std::size_t>(bytes, 1), 1)));
  if (!blank_) throw std::bad_alloc();
  return blank_.get();
}

}  // namespace gossamer
