#include "lib/host/shared_arrays.hpp"

#include <iterator>
#include <utility>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kPage = 4096;

/// From one rank's array to the next one's.
std::size_t distance(std::size_t bytes) noexcept {
  return (bytes / kPage + 1) * kPage;
}

}  // namespace

SharedArrays::~SharedArrays() {
  for (auto& [array, region] : regions_) region.memory->leave();
}

std::size_t SharedArrays::region_bytes(std::size_t ranks, std::size_t bytes) noexcept {
  constexpr auto kMost = static_cast<std::size_t>(PTRDIFF_MAX);  // no system has so much, and says so
  return bytes < kMost / ranks - kPage ? ranks * distance(bytes) : kMost;
}

std::byte* SharedArrays::add(std::unique_ptr<SharedRegion> region, std::size_t place, std::size_t bytes) {
  std::byte* const array = region->data() + place * distance(bytes);
  const std::lock_guard lock(mutex_);
  regions_.emplace(array, Region{++last_, std::move(region), bytes});
  return array;
}

void SharedArrays::remove(const std::byte* array, bool stays) {
  const std::lock_guard lock(mutex_);
  const auto found = regions_.find(array);
  if (found == regions_.end()) {
    fail(Status::argument, "memory is no pointer that goss_alloc has returned for this communicator, or already free");
  }
  if (stays) found->second.memory->leave();
  regions_.erase(found);
}

SharedArrays::Address SharedArrays::address_of(const std::byte* data, std::size_t bytes) const {
  const std::lock_guard lock(mutex_);
  const auto next = regions_.upper_bound(data);
  if (next == regions_.begin()) return {};
  const auto& [array, region] = *std::prev(next);
  if (data >= array + region.bytes) return {};
  const auto offset = static_cast<std::size_t>(data - array);
  if (bytes > region.bytes - offset) return {};
  return {region.number, offset};
}

std::byte* SharedArrays::find(const std::byte* array, std::size_t place, std::uint64_t offset) const {
  const std::lock_guard lock(mutex_);
  const Region& region = regions_.at(array);
  return region.memory->data() + place * distance(region.bytes) + offset;
}

}  // namespace gossamer
