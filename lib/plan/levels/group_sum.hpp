#pragma once

#include <cstddef>

#include "base/dtype.hpp"
#include "lib/engine/call.hpp"
#include "lib/state/shares.hpp"

namespace gossamer {

/// Sums one tensor over the ranks of a group by other means than messages. Each rank gets its *share* of the sum: rows
/// of a matrix, a range of a vector. One call at a time.
class GroupSum {
 public:
  /// This rank has the number `place`.
  GroupSum(const Shares& shares, std::size_t place)
      : offset_(shares.range(place).offset), share_(shares.shape(place)) {}
  virtual ~GroupSum() = default;
  GroupSum(GroupSum&&) = delete;

  [[nodiscard]] const Shape& share() const noexcept { return share_; }
  /// Elements before the share in the tensor.
  [[nodiscard]] std::size_t offset() const noexcept { return offset_; }

  /// To be called first in every call, before the ranks agree: may show them what they need of `data`.
  virtual Task prepare(Call& call, const std::byte* data) = 0;
  /// `share` becomes this rank's share of the sum of the group's tensors `data` or, if `mean`, of their mean.
  virtual Task reduce_scatter(Call& call, const std::byte* data, std::byte* share, bool mean) = 0;
  /// `data` becomes the shares of all ranks. `finite` false: this rank has none, since the sum is not finite. Then all
  /// ranks of the group throw `numeric`.
  virtual Task all_gather(Call& call, const std::byte* share, std::byte* data, bool finite) = 0;

 protected:
  [[nodiscard]] std::size_t bytes_of(std::size_t elements) const noexcept { return elements * size_of(share_.dtype); }

 private:
  std::size_t offset_;
  Shape share_;
};

}  // namespace gossamer
