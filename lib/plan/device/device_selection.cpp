#include "lib/plan/device/device_selection.hpp"

namespace gossamer {

DeviceSelection::DeviceSelection(const DeviceWork& work, SendsLargest& codec, std::size_t count)
    : kernels_(work.kernels),
      codec_(codec),
      most_(codec.number_of_largest(count)),
      stream_(work.place),
      on_device_(2 * most_ * sizeof(float), work.place),
      scratch_(cuda::largest_scratch_words(count) * sizeof(std::uint32_t), work.place),
      entries_((1 + 2 * most_) * sizeof(float), work.place),
      work_(work.engine, stream_, work.clock) {}

Task DeviceSelection::run(Call& call, cuda::Values values, float scale) {
  auto* const number = reinterpret_cast<std::uint32_t*>(entries_.bytes().data());
  *number = 0;
  cuda::Largest work;
  work.values = values;
  work.scale = scale;
  work.k = static_cast<std::uint32_t>(most_);
  work.indices = reinterpret_cast<std::uint32_t*>(on_device_.data());
  work.chosen = reinterpret_cast<float*>(on_device_.data()) + most_;
  work.entries = number;
  work.scratch = reinterpret_cast<std::uint32_t*>(scratch_.data());
  stream_.run([&](cuda::Stream stream) { return kernels_.take_largest(stream, work); });
  stream_.copy(number + 1, on_device_.data(), 2 * most_ * sizeof(float));
  co_await work_.wait(call);
  codec_.take_largest({number + 1, *number}, {reinterpret_cast<const float*>(number + 1 + most_), *number});
}

}  // namespace gossamer
