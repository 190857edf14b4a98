#include "lib/plan/device/device_digits.hpp"

#include <algorithm>

namespace gossamer {
namespace {

constexpr std::size_t kTile = 4096;  // values, where the whole tensor is one block

}  // namespace

DeviceDigits::DeviceDigits(const DeviceWork& work, const SumRanks& ranks, IntegerSum& codec, std::size_t count)
    : kernels_(work.kernels),
      codec_(codec),
      count_(count),
      tile_(codec.format().block == 0 ? kTile : codec.format().block),
      moments_(codec.maxima().size()),
      maxima_(moments_.empty() ? nullptr : std::make_unique<MaximaExchange>(ranks, moments_.size())),
      stream_(work.place),
      tiles_(divide_up(count, tile_) * sizeof(cuda::TileSums), work.place),
      units_(std::max<std::size_t>(moments_.size(), 1) * sizeof(float), work.place),
      digits_(count, work.place),
      tiles_on_device_(tiles_.bytes().size(), work.place),
      units_on_device_(units_.bytes().size(), work.place),
      digits_on_device_(count, work.place),
      work_(work.engine, stream_, work.clock) {}

Task DeviceDigits::run(Call& call, cuda::Values values, float scale, StepContext context) {
  context.input_scale = scale;
  const cuda::Hop complete{.values = values, .fresh = true, .scale = scale};
  stream_.run([&](cuda::Stream stream) { return kernels_.hop(stream, cuda::Format::float32, complete); });
  if (maxima_) {
    auto* const sums = reinterpret_cast<cuda::TileSums*>(tiles_on_device_.data());
    stream_.run([&](cuda::Stream stream) {
      return kernels_.survey(stream, {values.data, count_}, tile_, codec_.wants_centred(), sums);
    });
    stream_.copy(tiles_.bytes().data(), sums, tiles_.bytes().size());
    co_await work_.wait(call);
    take_moments();
  }
  codec_.begin_on_device(moments_, context);
  if (maxima_) co_await maxima_->run(call, codec_.maxima());

  const std::span<float> units(reinterpret_cast<float*>(units_.bytes().data()), units_.bytes().size() / sizeof(float));
  for (std::size_t i = 0; i < units.size(); ++i) units[i] = codec_.unit_of(i * tile_, tile_);
  stream_.copy(units_on_device_.data(), units.data(), units.size_bytes());
  cuda::Digits work;
  work.values = values;
  work.units = reinterpret_cast<const float*>(units_on_device_.data());
  work.block = codec_.format().block;
  work.rounding = *codec_.rounding();
  work.random = context.own;
  work.digits = reinterpret_cast<std::uint8_t*>(digits_on_device_.data());
  stream_.run([&](cuda::Stream stream) { return kernels_.round(stream, work); });
  stream_.copy(digits_.bytes().data(), work.digits, count_);
  co_await work_.wait(call);
}

/// From the sums of tiles, each of which is a block unless there is only one.
void DeviceDigits::take_moments() {
  const std::span sums(reinterpret_cast<const cuda::TileSums*>(tiles_.bytes().data()), divide_up(count_, tile_));
  std::ranges::fill(moments_, kernels::Moments{});
  for (std::size_t i = 0; i < sums.size(); ++i) {
    kernels::Moments& block = moments_[moments_.size() == 1 ? 0 : i];
    block.sum += sums[i].sum;
    block.sum_of_squares += sums[i].sum_of_squares;
    block.max_abs = std::max(block.max_abs, sums[i].max_abs);
  }
}

}  // namespace gossamer
