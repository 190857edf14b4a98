#pragma once

#include <algorithm>
#include <span>
#include <vector>

#include "lib/outer/common_model.hpp"
#include "lib/outer/late_result.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// Refers to all that the mixes of a tensor remember, until the tensor's next call. A part that the tensor lacks is
/// empty or null. lib/tensor/gossip_format.hpp saves and loads the parts.
struct GossipState {
  /// Only the method or the codec that owns these floats knows their meaning.
  using Memory = std::vector<std::span<float>>;

  struct Fragment {
    std::span<float> residual;
    Measured* measured = nullptr;
    std::span<float> codec{};
    Memory isotropic{};  ///< See IsotropicMean::state().
  };
  /// These parts are of use only to the rank that has saved them.
  struct Own {
    Memory method{};            ///< See Mixer::state().
    MutableBytes late_round{};  ///< What a late round has changed, in the common model's precision. See LateRounds.
    Memory isotropic{};         ///< See IsotropicMean::state(). The model is exchanged whole.
    std::vector<Fragment> fragments{};

    [[nodiscard]] bool empty() const noexcept {
      return method.empty() && late_round.empty() && isotropic.empty() && fragments.empty();
    }
    /// Whether a rank can go on without these parts, while other ranks keep theirs.
    [[nodiscard]] bool has_only_residuals() const noexcept {
      const auto has_codec_memory = [](const Fragment& each) { return !each.codec.empty() || !each.isotropic.empty(); };
      return !fragments.empty() && std::ranges::none_of(fragments, has_codec_memory);
    }
    void forget_residuals() const noexcept {
      for (const Fragment& each : fragments) {
        std::ranges::fill(each.residual, 0.0F);
        *each.measured = {};
      }
    }
  };
  /// These parts are of use to any rank of any team.
  struct Common {
    CommonModel::State* model = nullptr;
    LateResult* late = nullptr;
  };

  Own own{};
  Common common{};
};

}  // namespace gossamer
