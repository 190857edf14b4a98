#pragma once

#include <optional>

#include "lib/outer/model_exchange.hpp"
#include "lib/outer/outer_step.hpp"

namespace gossamer {

/// The exchanges of mixing=mean without fragments= and late=. Each mix is one OuterStep on the tensor's own plan, and
/// the changes have the tensor's type.
class WholeModel final : public ModelExchange {
 public:
  /// `plan` must outlive this object.
  WholeModel(Plan& plan, const std::optional<OuterRule>& rule);

  Task run(Call& call, const CallData& model, MixStep mix) override;
  [[nodiscard]] bool can_defer() const noexcept override { return outlasts_teams_ && common_.is_known(); }
  void commit() override;
  [[nodiscard]] MoveJournal* journal() noexcept override { return &journal_; }
  [[nodiscard]] GossipState state() override;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  using Exchange = OuterStep::Exchange;

  Task run_first(Call& call, Exchange exchange);
  Task run_deferred(Call& call, const Exchange& exchange);

  Plan& plan_;
  bool outlasts_teams_;  // The common model is all of the state, and the tensor has that model on every team.
  CommonModel common_;
  MoveJournal journal_{common_};
  Buffer changes_;  // A mix in place never touches these pages.
  OuterStep outer_step_;
  std::optional<Exchange> deferred_;  // The mean of this exchange has yet to move the common model.
};

}  // namespace gossamer
