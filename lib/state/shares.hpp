#pragma once

#include <optional>
#include <string>

#include "base/dtype.hpp"
#include "base/element_range.hpp"

/// How a tensor is cut into shares for the ranks of a host, or into fragments. The rows of a matrix stay whole.
namespace gossamer {

// These functions leave the rest to the last share. Fragments and NCCL cut so.

/// Every share has so many elements. The last share also has the rest.
std::size_t elements_per_share(const Shape& shape, std::size_t shares);
/// A rank whose `place` is `shares` or more has an empty share.
ElementRange share_range(const Shape& shape, std::size_t shares, std::size_t place);
Shape share_shape(const Shape& shape, std::size_t shares, std::size_t place);
/// The codec for the shares, which is the same on all ranks: `codec`, or "identity" if `codec` refuses some share's
/// shape.
std::string codec_of_shares(const std::string& codec, const Shape& shape, std::size_t shares);

/// The shares of the ranks of a host.
class Shares {
 public:
  /// The last of `ranks` has the rest.
  Shares(Shape shape, std::size_t ranks) noexcept : shape_(std::move(shape)), ranks_(ranks), takers_(ranks) {}
  /// The shares differ by a row at most. On a full host a small tensor has fewer shares than ranks. The `seed` says
  /// at which rank the shares begin, so that many tensors load all ranks alike. `keeps_matrix`: a matrix with fewer
  /// rows than ranks stays whole. If the rest does not matter, the last rank has it.
  static Shares spread(Shape shape, std::size_t ranks, std::uint64_t seed, bool keeps_matrix = false);

  [[nodiscard]] const Shape& whole() const noexcept { return shape_; }
  [[nodiscard]] bool is_spread() const noexcept { return first_.has_value(); }
  /// The number of shares, some of which may be empty.
  [[nodiscard]] std::size_t count() const noexcept { return takers_; }
  /// The number of a rank's share. It is count() or more for a rank without a share.
  [[nodiscard]] std::size_t number(std::size_t place) const noexcept;
  [[nodiscard]] ElementRange range(std::size_t place) const;
  [[nodiscard]] Shape shape(std::size_t place) const;
  /// Like codec_of_shares().
  [[nodiscard]] std::string codec(const std::string& wanted) const;

 private:
  Shape shape_;
  std::size_t ranks_;
  std::size_t takers_;
  std::optional<std::size_t> first_;  // Spread shares begin at this place.
};

}  // namespace gossamer
