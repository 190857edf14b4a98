#include "lib/state/shares.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/philox.hpp"
#include "base/sum_limits.hpp"
#include "compress/codec.hpp"

namespace gossamer {
namespace {

/// Elements that stay together in one share.
std::size_t grain_of(const Shape& shape) {
  if (shape.dims.size() < 2) return 1;
  return std::max<std::size_t>(shape.count() / std::max<std::size_t>(shape.dims.front(), 1), 1);
}

Shape part_of(Shape shape, std::size_t count) {
  if (shape.dims.size() < 2) return {shape.dtype, {count}};
  const std::size_t rows = count / grain_of(shape);
  shape.dims.front() = rows;
  return shape;
}

std::string codec_for_all(const std::string& codec, std::initializer_list<Shape> shapes) {
  try {
    for (const Shape& shape : shapes) static_cast<void>(make_codec(codec, shape));
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return "identity";
  }
  return codec;
}

}  // namespace

std::size_t elements_per_share(const Shape& shape, std::size_t shares) {
  return shape.count() / shares / grain_of(shape) * grain_of(shape);
}

Shape share_shape(const Shape& shape, std::size_t shares, std::size_t place) {
  return part_of(shape, share_range(shape, shares, place).count);
}

std::string codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares) {
  return codec_for_all(codec, {share_shape(shape, shares, 0), share_shape(shape, shares, shares - 1)});
}

ElementRange share_range(const Shape& shape, std::size_t shares, std::size_t place) {
  if (place >= shares) return {shape.count(), 0};
  const std::size_t each = elements_per_share(shape, shares);
  return {each * place, place + 1 < shares ? each : shape.count() - each * place};
}

Shares Shares::spread(Shape shape, std::size_t ranks, std::uint64_t seed, bool keeps_matrix) {
  const std::size_t rows = shape.count() / grain_of(shape);
  std::size_t takers = std::min(ranks, rows);
  if (ranks > limits::kFewRanksOnHost) takers = std::min(takers, shape.bytes() / limits::kShortestShareBytes);
  if (keeps_matrix && shape.dims.size() > 1) takers = rows < ranks ? 1 : ranks;
  const bool is_vector = grain_of(shape) == 1;
  const bool rest_matters =
      ranks > limits::kFewRanksOnHost && takers < ranks ? rows > 0 : !is_vector && rows % ranks > 1;
  Shares shares(std::move(shape), ranks);
  if (!rest_matters) return shares;
  shares.takers_ = std::max<std::size_t>(takers, 1);
  shares.first_ = RandomStream{seed}.words(0)[0] % ranks;
  return shares;
}

std::size_t Shares::number(std::size_t place) const noexcept {
  return place >= ranks_ ? place : (place + ranks_ - first_.value_or(0)) % ranks_;
}

ElementRange Shares::range(std::size_t place) const {
  if (!is_spread()) return share_range(shape_, ranks_, place);
  const std::size_t grain = grain_of(shape_);
  const std::size_t rows = shape_.count() / grain;
  const auto start = [&](std::size_t share) {
    return grain * (share * (rows / takers_) + std::min(share, rows % takers_));
  };
  const std::size_t own = std::min(number(place), takers_);
  return {start(own), start(std::min(own + 1, takers_)) - start(own)};
}

Shape Shares::shape(std::size_t place) const {
  return part_of(shape_, range(place).count);
}

std::string Shares::codec(const std::string& wanted) const {
  if (!first_) return codec_of_shares(wanted, shape_, ranks_);
  // These are the longest share, the shortest share, and the share of the last rank, which may be empty.
  const auto share = [&](std::size_t number) { return shape((*first_ + number) % ranks_); };
  return codec_for_all(wanted, {share(0), share(takers_ - 1), share(ranks_ - 1)});
}

}  // namespace gossamer
