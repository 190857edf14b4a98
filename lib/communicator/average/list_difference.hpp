#pragma once

#include <span>
#include <string>

#include "lib/communicator/tensor_table.hpp"

namespace gossamer {

/// A place in the list of an Average, as the ranks send it to each other once they know that their lists differ.
struct ListPlace {
  /// What the program has passed to goss_allreduce_arrays. All fields keep their defaults for other tensors.
  struct Array {
    std::uint64_t rows = 0;
    std::uint64_t columns = 0;
    std::int16_t dtype = -1;
    std::int16_t is_exact = 0;
    std::int32_t model = 0;
    bool operator==(const Array&) const = default;
  };
  /// The step of a tensor that the rank is about to register.
  static constexpr std::uint32_t kAnnounced = UINT32_MAX;

  /// Leaves `id` and `step` to the caller.
  static ListPlace of(const Shape& shape, const std::optional<ArrayPlace>& array) noexcept;

  std::uint32_t id = Tag::kFirstUnregistered;  ///< No tensor has this id, so the rank's list lacks this place.
  std::uint32_t step = 0;
  Array array{};
  bool operator==(const ListPlace&) const = default;
};

/// Describes the first difference between the lists in `all`, which have the same length and belong to these ranks. The
/// text is empty if the lists are the same.
std::string first_difference(std::span<const ListPlace> all, std::span<const int> ranks, const TensorTable& tensors);

}  // namespace gossamer
