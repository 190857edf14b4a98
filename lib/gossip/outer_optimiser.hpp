#pragma once

#include <array>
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

/// The step that outer=adaptive made before it blended. The states of that time have the name `adaptive`.
inline constexpr std::string_view kUnblendedOuter = "adaptive:blend=off";

/// The bindings and examples have taken these optimisers by default, one after the other. Under outer=iso and
/// outer=adaptive a state that was saved with one of them goes on with it.
inline constexpr std::array<std::string_view, 4> kDefaultOuters = {"nesterov:rate=1,momentum=0.75", "iso",
                                                                   kUnblendedOuter, "adaptive"};

std::span<const OuterEntry> outer_optimisers() noexcept;

/// Whether a spec of outer=auto says that the program's own optimiser has no momentum.
[[nodiscard]] bool follows_plain_sgd(std::string_view automatic);

/// Nothing for "none", and for "auto", which automatic_outer() replaces. Throws `argument` for an unknown optimiser,
/// key or value.
std::optional<OuterRule> outer_rule(std::string_view spec, int ranks);

}  // namespace gossamer
