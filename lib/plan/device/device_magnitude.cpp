#include "lib/plan/device/device_magnitude.hpp"

#include "base/error.hpp"
#include "lib/device/device_kernels.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kMostBlocksOfHeads = 512;
constexpr std::size_t kHeadsOfBlock = 16384;

}  // namespace

DeviceMagnitude::DeviceMagnitude(const DeviceAllocation& place)
    : kernels_(DeviceKernels::in(place)), heads_(kMostBlocksOfHeads * sizeof(std::uint16_t), place), stream_(place) {}

Magnitude DeviceMagnitude::of(DType type, Bytes values, Sample sample) {
  const Sample::Indices heads = sample.heads_in(type, values.size());
  if (heads.first >= heads.end) return 0;
  const std::span words(reinterpret_cast<const std::uint16_t*>(values.data()) + heads.first, heads.end - heads.first);
  const std::size_t blocks = std::min(words.size() / heads.stride / kHeadsOfBlock + 1, kMostBlocksOfHeads);
  const std::span largest(reinterpret_cast<std::uint16_t*>(heads_.bytes().data()), blocks);
  try {
    stream_.run([&](cuda::Stream stream) { return kernels_.largest_heads(stream, words, heads.stride, largest); });
    stream_.synchronise();
  } catch (const Error&) {
    return 0;
  }
  return magnitude_of_head(type, std::ranges::max(largest));
}

}  // namespace gossamer
