#pragma once

#include <optional>
#include <span>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "lib/outer/gains.hpp"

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
    first,  ///< replaces a: the ranks have sent their models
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
  /// What an exchange does to the elements of its `mean`.
  struct Move {
    Step step;
    Part mean;
    const OwnMoves* own = nullptr;  ///< It is null unless the step is an outer step of an adaptive rule.
  };
  /// All that is saved with the tensor. The numbers have the type precision().
  struct State {
    std::vector<std::byte> weights;   ///< These numbers are a.
    std::vector<std::byte> momentum;  ///< These numbers are −u, the direction of a gradient. They need a rule.
    Gains gains;                      ///< It has no fragments unless the rule is adaptive.
    bool is_known = false;
  };

  /// Only an adaptive rule needs the arrays of the `fragments`, and `every_from`. A model that is exchanged whole is
  /// one fragment.
  CommonModel(const Shape& shape, const std::optional<OuterRule>& rule,
              const std::vector<Gains::Arrays>& fragments = {}, std::uint64_t every_from = 0);
  CommonModel(CommonModel&&) = delete;

  /// The type in which a and u are kept for a tensor of type `type`.
  static DType precision_for(DType type) noexcept { return type == DType::float64 ? type : DType::float32; }
  [[nodiscard]] DType precision() const noexcept { return precision_for(type_); }
  [[nodiscard]] DType type() const noexcept { return type_; }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  /// Only the rule's factors may be changed.
  [[nodiscard]] std::optional<OuterRule>& rule() noexcept { return rule_; }
  [[nodiscard]] bool adapts() const noexcept { return rule_ && rule_->is_adaptive; }
  /// False until the first exchange has ended.
  [[nodiscard]] bool is_known() const noexcept { return state_.is_known; }
  void mark_known() noexcept { state_.is_known = true; }
  /// The step of the next exchange.
  [[nodiscard]] Step next_step(bool flushes) const noexcept {
    if (!is_known()) return Step::first;
    return flushes ? Step::flush : Step::outer;
  }

  /// a <- model
  void set(const Part& model) noexcept;
  /// model <- a
  void get(const Part& model) const noexcept;
  /// Writes how far `model` is from a, as the tensor's type holds a. `model` has the elements of `moves`.
  /// Its `type` is the tensor's, or that of `moves`. For types of 32 and 64 bits both may be the same memory.
  void find_moves(DType type, Bytes model, const Part& moves) const noexcept;
  /// Moves a. Returns true if an adaptive rule finds the training diverging. Such a rule takes whole fragments, and
  /// otherwise throws `corrupt`.
  bool take(const Move& move);
  /// For gossip that mixes whole models: takes the way to `model` as the move, and replaces `model` by the new a.
  void follow(Step step, const Part& model) noexcept;

  // The next functions are for an adaptive rule. They take whole fragments, and otherwise throw `corrupt`.
  [[nodiscard]] const Gains::Arrays& arrays_of(ElementRange fragment) const;
  /// Writes the squared length of each array of `moves`.
  void find_squares(const Part& moves, std::span<double> squares) const;
  /// Writes Gains::kept_share() for each array of the fragment.
  void find_kept_shares(ElementRange fragment, int ranks, double steps, std::span<float> shares) const;
  /// The gains of a fragment's arrays.
  [[nodiscard]] std::span<const float> gains(ElementRange fragment) const {
    return state_.gains.of(state_.gains.fragment_of(fragment));
  }

  /// These elements of a, in precision().
  [[nodiscard]] Bytes values(ElementRange elements) const noexcept;
  [[nodiscard]] State& state() noexcept { return state_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept {
    return state_.weights.size() + state_.momentum.size() + state_.gains.memory_bytes();
  }

 private:
  void find_rounded_moves(DType type, Bytes model, const Part& moves) const noexcept;
  void take_fixed(Step step, const Part& moves) noexcept;
  bool take_adaptive(const Part& moves, const OwnMoves& own);
  void apply(const OuterRule& rule, const Part& moves) noexcept;
  /// Of `numbers`, which are the weights or the momentum, those that belong to the elements of `part`.
  [[nodiscard]] MutableBytes under(const Part& part, std::vector<std::byte>& numbers) const noexcept;

  DType type_;         // the tensor's
  std::size_t count_;  // elements of the model
  std::optional<OuterRule> rule_;
  State state_;
};

}  // namespace gossamer
