#pragma once

#include <map>
#include <optional>
#include <vector>

#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Keeps apart the residuals of different arrays that use the same tensors in turn, such as layers of one shape.
///
/// The *owner* of a residual is a choice of arrays: their places in the program's list, and their addresses. Arrays at
/// new addresses may be the last call's arrays that have moved, so they inherit the residual. If an earlier owner comes
/// back, the arrays take turns, and the residual of the last owner is put aside until that one comes back. An inherited
/// residual may then be anybody's, and is dropped. Each rank decides for itself.
class SharedResiduals {
 public:
  /// Gives the call's tensors the residuals of its arrays. If the program has named the list by a model's number,
  /// addresses do not count. Throws `argument` if a tensor is busy.
  void hand_to(const AverageList& call, bool is_named);

 private:
  using Owner = std::pair<std::uint64_t, std::uint64_t>;  // hashes of the places and of the addresses
  using Residuals = std::vector<std::vector<float>>;      // by tensor; an empty vector stands for zeros

  static constexpr std::size_t kMaxOwners = 1024;

  std::optional<Owner> owner_;
  bool is_inherited_ = false;
  std::map<Owner, Residuals> aside_;  // It has the earlier owners.
};

}  // namespace gossamer
