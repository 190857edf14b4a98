#pragma once

#include <string>
#include <string_view>

#include "lib/bootstrap/bootstrap.hpp"
#include "lib/team/team.hpp"

/// codec=auto. The ranks measure while their team is built, and choose when a tensor is registered.
namespace gossamer {

/// Collective. All ranks return the same costs.
CodecCosts measure_codecs(Bootstrap& bootstrap, const Team& team, const Links& links);

/// Returns the codec for a tensor that asks for `spec`. An empty spec stands for the configuration's codec. If the
/// library makes the choice and `reason` is not null, `reason` gets the explanation.
std::string_view choose_codec(const Team& team, std::string_view spec, const Shape& shape,
                              std::string* reason = nullptr);

}  // namespace gossamer
