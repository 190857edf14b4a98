#pragma once

#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "lib/gossip/outer_optimiser.hpp"

namespace gossamer {

/// The model a from which the ranks began their local steps, with the momentum u of the outer optimiser. Every outer
/// step is taken here, whatever the tensor's type, its codec and the gossip method.
///
/// Both are kept in float64 for tensors of that type, and otherwise in float32, so that moves which are too small for a
/// 16-bit float add up. Callers have a rounded to the tensor's type. What they lack of a by rounding is no move: as a
/// move it would feed the momentum in every exchange, and weights that nobody changes would run away.
class CommonModel {
 public:
  /// What the mean move of the ranks does to a.
  enum class Step {
    flush,  ///< is added
    outer,  ///< goes through the outer optimiser, if there is one
  };
  /// Consecutive elements of the model, or their moves.
  struct Part {
    DType type;  ///< the tensor's, or precision()
    MutableBytes values;
    std::size_t first = 0;  ///< the number of the first element in the model

    [[nodiscard]] std::size_t count() const noexcept { return values.size() / size_of(type); }
  };

  CommonModel(const Shape& shape, const std::optional<OuterRule>& rule);

  /// The type in which a and u are kept for a tensor of type `type`.
  static DType precision_for(DType type) noexcept { return type == DType::float64 ? type : DType::float32; }
  [[nodiscard]] DType precision() const noexcept { return precision_for(type_); }
  [[nodiscard]] DType type() const noexcept { return type_; }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  /// Only the rule's factors may be changed.
  [[nodiscard]] std::optional<OuterRule>& rule() noexcept { return rule_; }
  /// False until the first exchange has ended.
  [[nodiscard]] bool is_known() const noexcept { return memory_.back() != 0; }
  void mark_known() noexcept { memory_.back() = 1; }

  /// a <- model
  void set(const Part& model) noexcept;
  /// model <- a
  void get(const Part& model) const noexcept;
  /// Writes how far `model` is from a, as the tensor's type holds a. `model` has the elements of `moves`.
  /// Its `type` is the tensor's, or that of `moves`.
  void find_moves(DType type, Bytes model, const Part& moves) const noexcept;
  /// Moves a by `moves`.
  void take(Step step, const Part& moves) noexcept;
  /// For gossip that mixes whole models: takes the way to `model` as the move, and replaces `model` by the new a.
  void follow(Step step, const Part& model) noexcept;

  /// The memory that is saved with the tensor.
  [[nodiscard]] std::span<float> state() noexcept { return memory_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return memory_.size() * sizeof(float); }

 private:
  /// Of `count` numbers in memory_, from number `first` on.
  [[nodiscard]] MutableBytes kept(std::size_t first, std::size_t count) noexcept;
  [[nodiscard]] Bytes kept(std::size_t first, std::size_t count) const noexcept;

  DType type_;         // the tensor's
  std::size_t count_;  // elements of the model
  std::optional<OuterRule> rule_;
  std::vector<float> memory_;  // a and, with a rule, u, both in precision(); then 1 if a is known, else 0
};

}  // namespace gossamer
