#pragma once

#include <cmath>
#include <cstddef>
#include <optional>
#include <span>

namespace gossamer {

/// Says how far the late exchange of a fragment has come; see Fragments. At most one fragment is in any stage.
class LateResult {
 public:
  enum class Stage {
    owed,              ///< The exchange must be made again if the members change.
    owed_by_newcomer,  ///< The same, and this rank has no x'.
    arrived            ///< The correction is yet to be applied.
  };

  /// No fragment has a late exchange.
  LateResult() = default;
  LateResult(Stage stage, std::size_t fragment) noexcept {
    const auto number = static_cast<float>(fragment + 1);
    saved_ = stage == Stage::arrived ? number : stage == Stage::owed ? -number : -number - 0.5F;
  }

  /// It has a meaning only if there is a fragment().
  [[nodiscard]] Stage stage() const noexcept {
    return saved_ > 0 ? Stage::arrived : saved_ == std::trunc(saved_) ? Stage::owed : Stage::owed_by_newcomer;
  }
  /// Returns the fragment's number, if that is below `count`. A loaded state may have any number.
  [[nodiscard]] std::optional<std::size_t> fragment(std::size_t count) const noexcept {
    const float number = std::abs(saved_);
    if (number >= 1 && number < static_cast<float>(count + 1)) return static_cast<std::size_t>(number) - 1;
    return std::nullopt;
  }
  /// Saving reads this float, and loading writes it.
  [[nodiscard]] std::span<float> state() noexcept { return {&saved_, 1}; }

 private:
  float saved_ = 0;
};

}  // namespace gossamer
