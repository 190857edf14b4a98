#pragma once

#include <span>
#include <vector>

#include "base/element_range.hpp"
#include "lib/gossip/outer_optimiser.hpp"

namespace gossamer {

/// What outer=adaptive must know of an exchange, besides the result. All ranks have the same bits.
struct OwnMoves {
  std::uint64_t ranks = 0;
  std::uint64_t steps = 0;        ///< The ranks have taken so many steps, on average.
  std::vector<double> squares{};  ///< For each array of the fragment: the mean over the ranks of |x − a|².
};

/// The sizes of the steps of outer=adaptive; docs/reference/methods/outer_steps.md has the formulas. Each array of the
/// model has a *gain*, which grows while the ranks go on in the direction of the momentum, and shrinks when they turn
/// back. The ranks' disagreement bounds the gain and the momentum: where all ranks move alike, their mean needs no
/// help. The array's own length bounds the gain, too: a step that is as long as the weights wrecks what they have
/// learnt.
///
/// The arithmetic is exactly rounded and has a fixed order, so all processors get the same bits.
class Gains {
 public:
  /// The arrays of a part of the model that is exchanged by itself, in their order. No array is empty.
  using Arrays = std::vector<ElementRange>;
  /// The inner products of an array's result m, its momentum u and its part a of the common model.
  struct Products {
    double m_m = 0;
    double m_u = 0;
    double u_u = 0;
    double a_a = 0;

    Products operator+(const Products& more) const noexcept {
      return {m_m + more.m_m, m_u + more.m_u, u_u + more.u_u, a_a + more.a_a};
    }
  };

  /// The lengths of a fragment's own moves in earlier exchanges.
  struct History {
    double exchanges = 0;
    double sum = 0;
    double last_jump = 0;  ///< The last length that far exceeded the mean before it.
    double trust = 1;      ///< Each brake lowers this factor of the bound.
  };
  struct Fragment {
    Arrays arrays;
    History history;
    std::vector<float> gains;  ///< Each array has one.
  };

  Gains() = default;
  /// The first `every_from` exchanges follow single steps.
  Gains(const std::vector<Arrays>& fragments, std::uint64_t every_from);

  /// The histories and the gains are saved with the tensor.
  [[nodiscard]] std::span<Fragment> fragments() noexcept { return fragments_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  /// The number of the fragment with these elements. Throws `corrupt` if there is none.
  [[nodiscard]] std::size_t fragment_of(ElementRange elements) const;
  [[nodiscard]] const Arrays& arrays(std::size_t fragment) const noexcept { return fragments_[fragment].arrays; }
  [[nodiscard]] std::span<const float> of(std::size_t fragment) const noexcept { return fragments_[fragment].gains; }

  // The next two functions are for steps that blend.
  /// How much of what orthogonalising drops an array keeps in the fragment's next exchange, from 0 to 1. The ranks take
  /// `steps` steps between two exchanges.
  [[nodiscard]] float kept_share(const OuterRule& rule, std::size_t fragment, std::size_t array, int ranks,
                                 double steps) const noexcept;
  /// Returns `rule`, with less momentum if this is an early exchange whose moves are far shorter than the earlier
  /// moves. Must be called before brake_if_diverging(), which adds these moves to the history.
  [[nodiscard]] OuterRule damped(const OuterRule& rule, std::size_t fragment, const OwnMoves& own) const noexcept;

  /// Begins a fragment's step. Returns true if the training diverges: this step and all later steps are then smaller.
  bool brake_if_diverging(std::size_t fragment, const OwnMoves& own) noexcept;
  /// Adapts the gains of the fragment's arrays. Returns `rule` for each array, with the factors for that array's step.
  std::vector<OuterRule> adapt(const OuterRule& rule, std::size_t fragment, const OwnMoves& own,
                               std::span<const Products> products);

 private:
  [[nodiscard]] double age_in_steps(std::size_t fragment, double steps) const noexcept;

  std::vector<Fragment> fragments_;
  std::uint64_t every_from_ = 0;
};

}  // namespace gossamer
