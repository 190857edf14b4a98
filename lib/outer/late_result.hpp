#pragma once

#include <cstddef>
#include <vector>

#include "base/element_range.hpp"

namespace gossamer {

/// The late exchange of a fragment, from its beginning until a call applies it; see Fragments. At most one fragment has
/// such an exchange.
struct LateResult {
  enum class Stage {
    none,              ///< No later call has anything to apply or to repeat.
    owed,              ///< The exchange must be made again if the members change.
    owed_by_newcomer,  ///< The same, and this rank has no x'.
    arrived,           ///< The correction is yet to be applied.
    replaces           ///< The same for a rank that was left out: the correction is a, and replaces its model.
  };

  Stage stage = Stage::none;
  std::size_t fragment = 0;  ///< This number has no meaning in the stage `none`.
  ElementRange elements{};   ///< They are the fragment's, unless a result has been loaded that was cut otherwise.
  /// These numbers are x' until the mean arrives, and then a − x'. They have the common model's precision, and are as
  /// many as the longest fragment has. There are none without late=.
  std::vector<std::byte> correction{};

  [[nodiscard]] bool has_arrived() const noexcept { return stage >= Stage::arrived; }
};

}  // namespace gossamer
