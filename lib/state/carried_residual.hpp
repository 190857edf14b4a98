#pragma once

#include <algorithm>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/element_range.hpp"
#include "lib/device/host_view.hpp"

namespace gossamer {

/// The part of a residual for which this rank has no place, since other ranks of its host compress those elements in
/// all-reduces, or nobody does. That part was loaded, or an IsotropicMean has left it. It goes into the rank's next
/// contribution to a sum: so nothing is lost, wherever the ranks are.
class CarriedResidual {
 public:
  [[nodiscard]] bool empty() const noexcept { return values_.empty(); }
  /// Adds to `out` what the elements from number `first` on carry.
  void add_into(std::span<float> out, std::size_t first) const noexcept {
    if (!empty()) std::ranges::transform(out, std::span(values_).subspan(first), out.begin(), std::plus<>());
  }
  void clear() noexcept {
    values_ = std::vector<float>();
    before_ = std::vector<std::byte>();
  }
  /// Returns a value for each of the tensor's `count` elements, which the caller may change.
  [[nodiscard]] std::span<float> values(std::size_t count) {
    values_.resize(count);
    return values_;
  }
  /// The span is empty if nothing is carried.
  [[nodiscard]] std::span<float> all() noexcept { return values_; }
  /// These elements carry nothing.
  void forget(ElementRange range) noexcept;
  /// Adds floats to the elements from `offset` on, of `count` that the tensor has. Zeros are not carried.
  void add(std::size_t count, std::size_t offset, Bytes floats);
  /// To be called outside of calls if their data may be in device memory, at `place`.
  void reserve(std::size_t bytes, const DeviceAllocation& place) { view_.reserve(bytes, place); }

  /// Adds the residual to the data of a call, in any memory. The data stay as they were elsewhere, for take_back().
  void give(const Shape& shape, std::byte* data);
  /// The same for working memory of the host, which nobody needs back.
  void add_to(const Shape& shape, std::byte* data) const;
  /// After a call that has failed.
  void take_back(std::byte* data);

 private:
  std::vector<float> values_;
  HostView view_;
  std::vector<std::byte> before_;  // The call under way has had these data.
};

/// out += the floats in `in`, which need not be aligned.
void add_floats(Bytes in, std::span<float> out) noexcept;

}  // namespace gossamer
