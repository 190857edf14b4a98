#include "tools/codecs/gpu_bench.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <random>
#include <vector>

#include "compress/integer_sums/integer_sum.hpp"
#include "compress/low_rank/factor_codec.hpp"
#include "tools/gpu_check/median.hpp"

namespace gossamer::tools {
namespace {

/// The largest power of two that is not above the root of `count`.
std::size_t near_root(std::size_t count) {
  return std::bit_floor(static_cast<std::size_t>(std::sqrt(static_cast<double>(std::max<std::size_t>(count, 1)))));
}

}  // namespace

GpuBench::GpuBench(std::size_t count)
    : kernels_(gpu_.kernels()),
      cols_(near_root(count)),
      count_(count / cols_ * cols_),
      normal_(count_),
      stream_(gpu_.place()),
      values_(count_ * sizeof(float), gpu_.place()),
      payload_((count_ + 1) * sizeof(float), gpu_.place()),
      not_finite_(sizeof(std::uint32_t), gpu_.place()) {
  std::mt19937 random(1);
  std::normal_distribution<float> normal;
  std::ranges::generate(normal_, [&] { return normal(random); });
}

GpuBench::Rates GpuBench::measure(const std::string& spec) {
  const CodecChoice choice = make_codec(spec, {DType::float32, {count_ / cols_, cols_}});
  if (!choice.codec->works_on_device()) return {};
  stream_.copy(values_.data(), normal_.data(), count_ * sizeof(float));
  if (LinearCodec* const linear = choice.codec->linear()) return measure_factors(*linear->factors());
  Codec* const codec = choice.codec->stepwise();
  if (codec->sends_largest() != nullptr) return measure_largest(codec->sends_largest()->number_of_largest(count_));
  if (codec->sends_digits() != nullptr) return measure_digits(*codec->sends_digits());
  const cuda::Format format = *codec->device_format();
  cuda::Hop hop;
  hop.values = {reinterpret_cast<float*>(values_.data()), nullptr, count_};
  hop.outgoing = payload_.data();
  hop.not_finite = reinterpret_cast<std::uint32_t*>(not_finite_.bytes().data());
  Rates rates;
  const auto run = [&](cuda::Stream stream) { return kernels_.hop(stream, format, hop); };
  rates.encode = rate(run);
  hop.incoming = std::exchange(hop.outgoing, nullptr);
  rates.decode = rate(run);
  return rates;
}

GpuBench::Rates GpuBench::measure_largest(std::size_t k) {
  const DeviceBuffer entries(2 * k * sizeof(float), gpu_.place());
  const DeviceBuffer scratch(cuda::largest_scratch_words(count_) * sizeof(std::uint32_t), gpu_.place());
  cuda::Largest largest;
  // The residual fills up what is taken.
  largest.values = {reinterpret_cast<float*>(values_.data()), reinterpret_cast<float*>(payload_.data()), count_};
  largest.scale = 0.5F;
  stream_.copy(payload_.data(), values_.data(), count_ * sizeof(float));
  largest.k = static_cast<std::uint32_t>(k);
  largest.indices = reinterpret_cast<std::uint32_t*>(entries.data());
  largest.chosen = reinterpret_cast<float*>(entries.data()) + k;
  largest.entries = reinterpret_cast<std::uint32_t*>(not_finite_.bytes().data());
  largest.scratch = reinterpret_cast<std::uint32_t*>(scratch.data());
  const double encode = rate([&](cuda::Stream stream) { return kernels_.take_largest(stream, largest); });
  const cuda::Scatter sums = {largest.values, 1, largest.indices, largest.chosen, *largest.entries};
  return {encode, rate([&](cuda::Stream stream) { return kernels_.scatter(stream, sums); })};
}

/// Encoding is the survey of all values and their rounding, decoding the end of a call of four ranks.
GpuBench::Rates GpuBench::measure_digits(const IntegerSum& codec) {
  constexpr std::uint32_t kRanks = 4;
  const std::size_t block = codec.format().block;
  const std::size_t tile = block == 0 ? 4096 : block;
  const std::size_t tiles = (count_ + tile - 1) / tile;
  const DeviceBuffer sums(tiles * sizeof(cuda::TileSums), gpu_.place());
  const DeviceBuffer units(tiles * sizeof(float), gpu_.place());
  stream_.copy(units.data(), normal_.data(), tiles * sizeof(float));
  cuda::Digits digits;
  digits.values = {reinterpret_cast<float*>(values_.data()), nullptr, count_};
  digits.units = reinterpret_cast<const float*>(units.data());
  digits.block = block;
  digits.rounding = *codec.rounding();
  digits.digits = reinterpret_cast<std::uint8_t*>(payload_.data());
  const double encode = rate([&](cuda::Stream stream) {
    auto* const found = reinterpret_cast<cuda::TileSums*>(sums.data());
    const int error = kernels_.survey(stream, {digits.values.data, count_}, tile, false, found);
    return error != 0 ? error : kernels_.round(stream, digits);
  });
  const integer::Lattice& lattice = codec.format().lattice;
  cuda::PlacePlanes place;
  place.values = digits.values;
  place.planes = reinterpret_cast<const std::uint64_t*>(payload_.data());
  place.width = integer::width_of(codec.format(), kRanks);
  place.step = lattice.step;
  place.bias = kRanks * lattice.bias;
  place.largest = kRanks * lattice.top;
  place.units = digits.units;
  place.block = block;
  auto* const not_finite = reinterpret_cast<std::uint32_t*>(not_finite_.bytes().data());
  return {encode, rate([&](cuda::Stream stream) { return kernels_.place_planes(stream, place, not_finite); })};
}

/// Encoding is both products of a call, decoding the end of the call.
GpuBench::Rates GpuBench::measure_factors(const FactorCodec& codec) {
  const std::size_t rows = count_ / cols_;
  const std::size_t floats = codec.rank() * (rows + cols_);
  const DeviceBuffer factors(2 * floats * sizeof(float), gpu_.place());
  const DeviceBuffer scratch(cuda::product_scratch_floats(rows, cols_) * sizeof(float), gpu_.place());
  auto* const left = reinterpret_cast<float*>(factors.data());
  float* const right = left + codec.rank() * rows;
  stream_.fill(factors.data(), 0, 2 * floats * sizeof(float));
  cuda::Product product{.matrix = reinterpret_cast<float*>(values_.data()), .rows = rows, .cols = cols_};
  product.vectors = codec.rank();
  product.scratch = reinterpret_cast<float*>(scratch.data());
  const double encode = rate([&](cuda::Stream stream) {
    product.transposed = false;
    product.factor = right;
    product.result = left + floats;
    if (const int error = kernels_.multiply(stream, product); error != 0) return error;
    product.transposed = true;
    product.factor = left;
    return kernels_.multiply(stream, product);
  });
  cuda::PlaceProduct place;
  place.cols = cols_;
  place.vectors = codec.rank();
  place.sum = place.own = {left, right};
  place.values = {reinterpret_cast<float*>(values_.data()), reinterpret_cast<float*>(payload_.data()), count_};
  return {encode, rate([&](cuda::Stream stream) { return kernels_.place_product(stream, place); })};
}

template <typename Launch>
double GpuBench::rate(const Launch& launch) {
  constexpr int kTogether = 10;  // so that waiting for the end costs little
  const double seconds = median_seconds(std::chrono::milliseconds(200), [&] {
    for (int i = 0; i < kTogether; ++i) {
      stream_.run(launch);
    }
    stream_.synchronise();
  });
  return static_cast<double>(count_ * sizeof(float)) * kTogether / seconds / 1e9;
}

}  // namespace gossamer::tools
