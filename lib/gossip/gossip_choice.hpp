#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string_view>

namespace gossamer {

/// One call of goss_mix.
struct MixStep {
  std::uint64_t number = 0;  ///< The number of earlier calls, without flushes.
  bool flushes = false;
  double share_made = 1;  ///< Under period= the rank may have made only this share of the steps before the call.

  bool operator==(const MixStep&) const = default;
};

/// What the configuration says of gossip.
struct GossipChoice {
  std::string_view mixing = "average";  ///< spec of a GossipMethod
  std::string_view outer = "none";      ///< spec of an optimiser over exchanges, see OuterRule
  std::uint64_t every = 1;              ///< goss_mix exchanges in every `every`-th call,
  std::uint64_t every_from = 0;         ///< after a first `every_from` calls that all exchange
  /// By how many pushes a rank may be ahead of an in-neighbour; empty: by any number.
  std::optional<std::uint64_t> staleness;
  std::uint64_t fragments = 1;  ///< parts of a model that are exchanged in turn, each once in `every` calls
  std::uint64_t late = 0;       ///< calls after which the result of an exchange is applied; every / fragments at most
  bool is_isotropic = false;    ///< `outer` is iso or adaptive
  bool between_neighbours = false;  ///< `mixing` is not mean
  bool keeps_pace = false;          ///< staleness=auto

  /// Whether exchanges are those of Fragments.
  [[nodiscard]] bool in_fragments() const noexcept { return !between_neighbours && (fragments > 1 || late > 0); }
  /// The fragment whose exchange begins in call number `call` of goss_mix, counted from 0, once `every` counts.
  [[nodiscard]] std::optional<std::uint64_t> fragment_of(std::uint64_t call) const noexcept {
    if (call < every_from) return std::nullopt;
    const std::uint64_t gap = every / fragments;
    const std::uint64_t left = every - 1 - (call - every_from) % every;  // calls until that of the last fragment
    if (left % gap != 0 || left / gap >= fragments) return std::nullopt;
    return fragments - 1 - left / gap;
  }
  /// Whether an exchange begins in that call.
  [[nodiscard]] bool exchanges(std::uint64_t call) const noexcept { return call < every_from || fragment_of(call); }
  /// The steps that this rank takes between two exchanges of the same weights, around a call.
  [[nodiscard]] double own_steps(MixStep call) const noexcept {
    return call.number < every_from ? 1 : call.share_made * static_cast<double>(every);
  }
  /// Whether that call applies the result of an earlier one's exchange.
  [[nodiscard]] bool applies(std::uint64_t call) const noexcept {
    return late > 0 && call >= late && fragment_of(call - late);
  }
  /// The first call from `call` on that begins an exchange, or applies a result.
  [[nodiscard]] std::uint64_t next_due(std::uint64_t call) const noexcept {
    if (call < every_from) return call;
    const auto next_begin = [this](std::uint64_t first) {
      const std::uint64_t gap = every / fragments;
      const std::uint64_t left = every - 1 - (first - every_from) % every;
      return first + left - std::min(left / gap, fragments - 1) * gap;
    };
    return std::min(next_begin(call), next_begin(std::max(call, every_from + late) - late) + late);
  }
};

}  // namespace gossamer
