#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "base/spec.hpp"

namespace gossamer {

/// An optimiser over exchanges, for methods that make many local steps between two exchanges. Local steps and an
/// exchange move the model by m, away from a, the model after the last exchange. The optimiser takes m as one step and
/// gives it momentum. CommonModel keeps a and u, and applies the rule:
///
///   u <- beta·u + m,   a <- a + alpha·u,   or with Nesterov's look ahead a + alpha·(m + beta·u)
struct OuterRule {
  double alpha = 1;
  double beta = 0;
  bool nesterov = false;
  bool is_isotropic = false;  ///< The matrices of m get flat spectra first; see IsotropicMean.
  bool is_adaptive = false;   ///< Each array has an alpha and a beta of its own in each step; see Gains.
  bool blends = false;        ///< Steps are nearer to a plain mean; see Gains::kept_share() and sparing_steps().
};

/// One line of the registry of `outer=`.
struct OuterEntry {
  std::string_view name;
  std::string_view summary;
  std::span<const Key> keys;
  OuterRule (*rule)(const Options& options, int ranks);
};

std::span<const OuterEntry> outer_optimisers() noexcept;

/// Throws `argument` for an unknown optimiser.
const OuterEntry& find_outer(std::string_view name);

/// Nothing for "none". Throws `argument` for an unknown optimiser, key or value.
std::optional<OuterRule> outer_rule(std::string_view spec, int ranks);

}  // namespace gossamer
