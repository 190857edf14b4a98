#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "base/spec.hpp"

namespace gossamer {

/// An optimiser over exchanges, for methods that make many local steps between two exchanges. Local steps and an
/// exchange lead from x_0, the model after the last exchange, to x. The optimiser takes that way as one step and gives
/// it momentum. The first exchange only sets x_0.
///
///   u <- beta·u + (x_0 − x),   x <- x_0 − alpha·u,   or with Nesterov's look ahead x_0 − alpha·((x_0 − x) + beta·u)
class OuterOptimiser {
 public:
  struct Rule {
    float alpha = 1;
    float beta = 0;
    bool nesterov = false;
  };

  OuterOptimiser(const Rule& rule, std::size_t count) : rule_(rule), memory_(2 * count + 1), count_(count) {}

  /// `model`: the result x of the exchange, which is replaced by the model from which the next local steps start.
  void step(std::span<float> model) noexcept;
  /// The same for the elements from number `first` on, once there is an x_0.
  void step_part(std::span<float> part, std::size_t first) noexcept;
  /// Sets these elements of x_0, without a step. There is an x_0 once its last element is set.
  void set_start(std::span<const float> part, std::size_t first = 0) noexcept;
  /// x_0; empty before the first exchange.
  [[nodiscard]] std::span<const float> start() const noexcept {
    return std::span(memory_).first(memory_.back() == 0 ? 0 : count_);
  }
  /// The memory that is saved with the tensor.
  [[nodiscard]] std::span<float> state() noexcept { return memory_; }

 private:
  Rule rule_;
  std::vector<float> memory_;  // x_0; u; 1 if there has been an exchange, else 0
  std::size_t count_;          // elements of the model
};

/// One line of the registry of `outer=`.
struct OuterEntry {
  std::string_view name;
  std::string_view summary;
  std::span<const Key> keys;
  OuterOptimiser::Rule (*rule)(const Options& options, int ranks);
};

std::span<const OuterEntry> outer_optimisers() noexcept;

/// Null for "none". Throws `argument` for an unknown optimiser, key or value.
std::unique_ptr<OuterOptimiser> make_outer(std::string_view spec, std::size_t count, int ranks);

}  // namespace gossamer
