#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace gossamer {

/// The call that each rank is in, by rank, as far as it is known.
using Roll = std::map<int, std::string>;

/// Ranks that are in another call than most.
struct Minority {
  int lowest_rank = 0;
  std::string sentence;  ///< "rank 5 is in barrier, the others in registration of 'layer2'"
};

/// Nothing if all ranks on the roll are in the same call. `ranks`: how many there are, also those not on the roll.
std::optional<Minority> minority_of(const Roll& roll, int ranks);

/// Whether a call with this title registers a tensor by its name.
[[nodiscard]] bool is_named_registration(std::string_view title) noexcept;
[[nodiscard]] bool are_all_registrations(const Roll& roll) noexcept;

}  // namespace gossamer
