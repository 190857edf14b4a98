#pragma once

#include <algorithm>
#include <array>

#include "compress/staging.hpp"

namespace gossamer {

/// Copies values of type `from` into as many values of type `to`. Values of different types pass through float32.
inline void convert_values(DType from, Bytes in, DType to, MutableBytes out) noexcept {
  if (in.empty()) return;
  if (from == to) return kernels::copy(in, out.data());
  const std::size_t count = in.size() / size_of(from);
  if (to == DType::float32) return stage_in(from, in, {reinterpret_cast<float*>(out.data()), count});
  if (from == DType::float32) return stage_out(to, {reinterpret_cast<const float*>(in.data()), count}, out);
  std::array<float, 1024> block;
  for (std::size_t at = 0; at < count; at += block.size()) {
    const std::span<float> floats = std::span(block).first(std::min(block.size(), count - at));
    stage_in(from, in.subspan(at * size_of(from), floats.size() * size_of(from)), floats);
    stage_out(to, floats, out.subspan(at * size_of(to), floats.size() * size_of(to)));
  }
}

}  // namespace gossamer
