#pragma once

#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "lib/tensor/gains.hpp"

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
    [[nodiscard]] ElementRange elements() const noexcept { return {first, count()}; }
    /// `some` lie within elements().
    [[nodiscard]] Part only(ElementRange some) const noexcept {
      return {type, values.subspan((some.offset - first) * size_of(type), some.count * size_of(type)), some.offset};
    }
  };

  /// Only an adaptive rule needs the arrays of the `fragments`. A model that is exchanged whole is one fragment.
  CommonModel(const Shape& shape, const std::optional<OuterRule>& rule, std::vector<Gains::Arrays> fragments = {});
  CommonModel(CommonModel&&) = delete;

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
  /// Its `type` is the tensor's, or that of `moves`. For types of 32 and 64 bits both may be the same memory.
  void find_moves(DType type, Bytes model, const Part& moves) const noexcept;
  /// Moves a by `moves`, unless that is an outer step of an adaptive rule.
  void take(Step step, const Part& moves) noexcept;
  /// For gossip that mixes whole models: takes the way to `model` as the move, and replaces `model` by the new a.
  void follow(Step step, const Part& model) noexcept;

  // The next functions are for an adaptive rule. They take whole fragments, and otherwise throw `corrupt`.
  [[nodiscard]] const Gains::Arrays& arrays_of(ElementRange fragment) const;
  /// Writes the squared length of each array of `moves`.
  void find_squares(const Part& moves, std::span<double> squares) const;
  /// Takes the outer step by `moves`. Returns true if the training diverges.
  bool take_adaptive(const Part& moves, const OwnMoves& own);

  /// These elements of a, in precision().
  [[nodiscard]] Bytes values(ElementRange elements) const noexcept { return kept(elements.offset, elements.count); }
  /// The gains of a fragment's arrays. There are none unless the rule is adaptive.
  [[nodiscard]] std::span<const float> gains(ElementRange fragment) const {
    return gains_ ? gains_->of(gains_->fragment_of(fragment)) : std::span<const float>();
  }

  /// The memory that is saved with the tensor.
  [[nodiscard]] std::span<float> state() noexcept { return memory_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept { return memory_.size() * sizeof(float); }

 private:
  void find_rounded_moves(DType type, Bytes model, const Part& moves) const noexcept;
  void apply(const OuterRule& rule, const Part& moves) noexcept;
  /// Of `count` numbers in memory_, from number `first` on.
  [[nodiscard]] MutableBytes kept(std::size_t first, std::size_t count) noexcept;
  [[nodiscard]] Bytes kept(std::size_t first, std::size_t count) const noexcept;

  DType type_;         // the tensor's
  std::size_t count_;  // elements of the model
  std::optional<OuterRule> rule_;
  // It has a and, with a rule, u, both in precision(); then the memory of the gains; then 1 if a is known, else 0.
  std::vector<float> memory_;
  std::optional<Gains> gains_;  // It exists under an adaptive rule.
};

}  // namespace gossamer
