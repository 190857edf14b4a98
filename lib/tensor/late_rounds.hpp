#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "lib/outer/background_exchange.hpp"
#include "lib/outer/model_exchange.hpp"

namespace gossamer {

/// Gossip between neighbours under late=. A round runs on a copy x' of the model, while the program makes its next
/// steps. A later call adds to the model what the round has changed in the copy:
///
///   x <- x + (Σ_j w_ij x'_j − x')
///
/// With late=1 that is D-PSGD as Lian et al. wrote it: a gradient is taken at the model from before the mix.
class LateRounds final : public ModelExchange {
 public:
  /// `rounds` makes the rounds. `plan` must outlive this object.
  LateRounds(Plan& plan, std::unique_ptr<ModelExchange> rounds);

  /// Applies the last round, and begins the round that is due. A failed round changes nothing, and fails this call.
  Task run(Call& call, const CallData& model, MixStep step) override;
  void wait() override { background_.wait(); }
  void add_late_round(MutableBytes model) const noexcept override;
  void forget_late_exchange() noexcept override;
  [[nodiscard]] Mixer* mixer() const noexcept override { return rounds_->mixer(); }
  [[nodiscard]] GossipState state() override;
  void hold(ElementRange elements) override { rounds_->hold(elements); }
  [[nodiscard]] std::optional<std::uint64_t> missing_since(int rank) const override {
    return rounds_->missing_since(rank);
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  void apply_result(MutableBytes model, bool round_follows) noexcept;
  Task make_round(Call& call, DataRefusal refusal, MixStep step);
  void clear_result() noexcept;

  Plan& plan_;
  std::unique_ptr<ModelExchange> rounds_;
  std::size_t bytes_of_rounds_;  // It is read between rounds, since a round in the background may allocate.
  DType precision_;              // of result_
  std::vector<std::byte> copy_;  // x', which the round mixes
  std::vector<std::byte>
      result_;       // −x' during a round, then what the round has changed, and zeros once that is applied
  Call round_call_;  // It outlives the calls of the program.
  BackgroundExchange background_{plan_.team()};
};

}  // namespace gossamer
