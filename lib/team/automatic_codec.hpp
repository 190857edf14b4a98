#pragma once

#include <string>
#include <string_view>

#include "lib/bootstrap/bootstrap.hpp"
#include "lib/team/team.hpp"

/// codec=auto. The ranks measure while their team is built, and choose when a tensor is registered.
namespace gossamer {

/// Collective. All ranks return the same costs.
CodecCosts measure_codecs(Bootstrap& bootstrap, const Team& team, const Links& links);
/// Collective. All ranks return the costs that rank 0 had in its former team, so that new members need not measure.
CodecCosts inherit_costs(Bootstrap& bootstrap, const Team& before);

/// Returns the codec for a tensor that asks for `spec`. An empty spec stands for the configuration's codec. If the
/// library makes the choice and `reason` is not null, `reason` gets the explanation.
std::string_view choose_codec(const Team& team, std::string_view spec, const Shape& shape,
                              std::string* reason = nullptr);

}  // namespace gossamer
