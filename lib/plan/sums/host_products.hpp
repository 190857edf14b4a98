#pragma once

#include <span>
#include <vector>

#include "compress/low_rank/factor_codec.hpp"

namespace gossamer {

/// The products of a FactorCodec's tensor in host memory. The first product of a call adds the residual to the tensor.
class HostProducts {
 public:
  explicit HostProducts(const FactorCodec& codec);

  /// Before each call. `residual`: as long as `tensor`, or empty.
  void begin(std::span<float> tensor, std::span<const float> residual) noexcept;
  /// TensorProducts describes these two functions.
  void multiply(std::span<const float> factor, bool transposed);
  void read(std::size_t offset, std::span<float> out) const noexcept;
  /// After the codec's call: replaces the tensor by `mean` times the sum. `residual` gets what this rank has not sent,
  /// unless that span is empty.
  void take_result(const FactorCodec& codec, float mean, std::span<float> residual) const;
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return product_.size() * sizeof(float); }

 private:
  low_rank::Sides sides_;
  std::size_t rank_;
  ThinProducts products_;
  std::vector<float> product_;  ///< the last one
  std::span<float> tensor_;
  std::span<const float> residual_;  ///< empty once it has been added
};

}  // namespace gossamer
