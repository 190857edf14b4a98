#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "lib/outer/model_exchange.hpp"

namespace gossamer {

/// Gossip between neighbours under late=. A round runs on a copy x' of the model, while the program makes its next
/// steps. A later call adds to the model what the round has changed in the copy:
///
///   x <- x + (Σ_j w_ij x'_j − x')
///
/// With late=1 that is D-PSGD as Lian et al. wrote it: a gradient is taken at the model from before the mix.
class LateExchange final : public ModelExchange {
 public:
  /// `rounds` makes the rounds. `plan` must outlive this object.
  LateExchange(Plan& plan, std::unique_ptr<ModelExchange> rounds);

  /// Applies the last round, and begins the round that is due. A failed round changes nothing, and fails this call.
  Task run(Call& call, const CallData& model, MixStep step) override;
  /// Blocks until no round is under way. Not for the driving thread, and not during a call. Due before the next
  /// functions and the destructor.
  void wait();

  /// Adds the result that no call has applied yet.
  void add_result(MutableBytes model) const noexcept;
  /// Forgets that result, and the last round's failure.
  void forget_result() noexcept;
  [[nodiscard]] Mixer* mixer() const noexcept override { return rounds_->mixer(); }
  [[nodiscard]] GossipState state() override;
  [[nodiscard]] std::optional<std::uint64_t> missing_since(int rank) const override {
    return rounds_->missing_since(rank);
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  Task arrive(CoroutineHome& home);
  void begin(Tag tag, const CallData& model, MixStep step);
  Task make_round(Call& call, DataRefusal refusal, MixStep step);
  void add_copy_to_result(double factor) noexcept;

  Plan& plan_;
  std::unique_ptr<ModelExchange> rounds_;
  DType precision_;              // of result_
  std::vector<std::byte> copy_;  // x', which the round mixes
  std::vector<float> result_;  // −x' during a round, then what the round has changed, and zeros once that is applied
  Call background_;            // The call of the rounds outlives the calls of the program.
  std::optional<Task> under_way_;
  std::mutex waiting_;          // goss_comm_describe may wait in any thread.
  std::exception_ptr failure_;  // of the last round, until a call throws it
  bool is_counted_ = true;      // A call of the program has taken over the traffic of background_.
};

}  // namespace gossamer
