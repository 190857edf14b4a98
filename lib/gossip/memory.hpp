#pragma once

#include <string>

#include "base/bytes.hpp"
#include "base/element_range.hpp"

namespace gossamer {

/// An array that gossip remembers from call to call, with the name that it has in a saved state.
struct Memory {
  /// Says when the array of a saved state still has a meaning. Each kind but `common` needs the rank, the neighbours
  /// and the method that have saved it.
  enum class Kind {
    common,      ///< Any rank of any team can use it.
    own,         ///< It holds under every codec.
    elements,    ///< The same, and it has a float for each element, whichever rank of a host mixes that element.
    tuning,      ///< It holds under the same codec, and the same options of the method.
    warm_start,  ///< The same, and only for the same elements.
  };

  std::string name;
  Kind kind;
  MutableBytes bytes;
  std::size_t width = sizeof(float);  ///< The bytes of one number: 4 or 8, or 1 if only the owner knows the layout.
  ElementRange elements{};            ///< It is empty unless the array belongs to certain elements.
};

}  // namespace gossamer
