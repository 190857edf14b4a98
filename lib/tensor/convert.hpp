#pragma once

#include "compress/staging.hpp"

namespace gossamer {

/// Copies values of type `from` into as many values of type `to`. If the types differ, one of them must be float32.
inline void convert_values(DType from, Bytes in, DType to, MutableBytes out) noexcept {
  if (in.empty()) return;
  if (from == to) return kernels::copy(in, out.data());
  const std::size_t count = in.size() / size_of(from);
  if (to == DType::float32) return stage_in(from, in, {reinterpret_cast<float*>(out.data()), count});
  stage_out(to, {reinterpret_cast<const float*>(in.data()), count}, out);
}

}  // namespace gossamer
