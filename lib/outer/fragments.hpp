#pragma once

#include <memory>
#include <vector>

#include "lib/outer/background_exchange.hpp"
#include "lib/outer/model_exchange.hpp"
#include "lib/outer/outer_step.hpp"

namespace gossamer {

/// The exchanges of mixing=mean under fragments= and late=. Parts of the model take turns, and one at a time is under
/// way while the program makes its next steps (Douillard et al., "Streaming DiLoCo with overlapping communication",
/// 2025). Each fragment has an OuterStep, and a plan with a codec and a residual. The changes have the precision of the
/// common model a. A late exchange has three stages:
///
///   begin   m = mean of the ranks' x − a, through the codec;  x' = x
///   arrive  a <- the outer optimiser's step from a by m: the same bits on all ranks
///   apply   x <- x + (a − x'), which keeps what this rank has learnt since the beginning
///
/// Under on_failure=shrink a death may cut a late exchange short on some members only. So the exchange is *owed* until
/// a call applies it: the saved state has x', and the common model and the residual from before the exchange. A tensor
/// that gets such a state makes the exchange again, among its own team.
class Fragments final : public ModelExchange {
 public:
  /// `plan` must outlive this object.
  Fragments(Plan& plan, const OuterRule& rule);
  /// The name of a fragment's plan.
  static std::string name_of(const std::string& model, std::size_t fragment);

  /// Does what is due in the call of goss_mix that the tensor has just counted.
  Task run(Call& call, const CallData& model, MixStep step) override;
  /// What run() will touch in the call with this number, unless that call flushes. Empty stands for the whole model.
  /// It needs no wait().
  [[nodiscard]] std::optional<MixRanges> ranges(std::uint64_t call) const noexcept;
  [[nodiscard]] MoveJournal* journal() noexcept override { return &journal_; }
  /// It is also due before add_residual().
  void wait() override { background_.wait(); }

  /// The state has no traces of an owed exchange. So saving needs no wait() under on_failure=shrink. Otherwise wait()
  /// is due first, and before a load also forget_late_exchange().
  [[nodiscard]] GossipState state() override;
  /// Names each algorithm that some fragment takes.
  [[nodiscard]] std::string describe_algorithm() const;
  /// Adds the residuals of the elements from number `first` on.
  void add_residual(std::span<float> out, std::size_t first) const;
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return memory_bytes_; }
  void forget_late_exchange() noexcept override {
    background_.take_failure();
    owed_ = nullptr;
    has_applied_ = false;
  }
  /// Takes the late exchange of a saved state.
  void resume(LateResult saved);
  /// The number of the fragment whose exchange is owed.
  [[nodiscard]] std::optional<std::uint64_t> owed() const noexcept;
  /// A newcomer has no x'. So an exchange that it owes sends the model of the call that applies the exchange.
  void owe_as_newcomer(std::optional<std::uint64_t> fragment) noexcept;
  /// Of coroutines, which the driving thread may make while the program's makes those of the next call.
  [[nodiscard]] CoroutineHome& home() noexcept { return home_; }

 private:
  struct Fragment {
    ElementRange range;
    std::unique_ptr<Plan> plan;
    std::unique_ptr<OuterStep> outer_step;
  };
  /// A fragment's own state from before its owed exchange.
  struct BeforeOwed {
    std::vector<float> residual;
    Measured measured;
  };
  using Exchange = OuterStep::Exchange;
  using Stage = LateResult::Stage;

  [[nodiscard]] bool shrinks() const noexcept { return plan_.team().config.shrinks; }
  [[nodiscard]] const std::string& codec_of_model() const noexcept;
  void cut_evenly();
  void cut_between_blocks();
  void add_fragment(ElementRange range, PlanSpec spec);
  [[nodiscard]] CommonModel::Part part_of(const CallData& model, ElementRange range) const noexcept;
  /// As much of `room`, which is changes_ or the late correction, as the range needs.
  [[nodiscard]] CommonModel::Part part_of(MutableBytes room, ElementRange range) const noexcept;
  void begin_call(const Fragment& fragment);
  Task exchange_now(Call& call, const CallData& model, std::span<const Fragment> fragments, MixStep mix);
  void begin(Call& call, const CallData& model, const Fragment& fragment);
  void begin_again(Call& call, const CallData& model, const Fragment& fragment);
  void start(Call& call, const Fragment& fragment, const CommonModel::Part& sent, const DataRefusal& refusal);
  Task exchange_late(const Fragment& fragment, Exchange exchange);
  void take_late(const Fragment& fragment);
  Task apply(Call& call, const CallData& model);
  void enter(Stage stage, const Fragment& fragment) noexcept;
  /// The fragment of late_. It is null without late=.
  [[nodiscard]] const Fragment* late_fragment() const noexcept;

  CoroutineHome home_;
  Plan& plan_;
  CommonModel common_;
  MoveJournal journal_{common_};
  std::vector<Fragment> fragments_;
  std::vector<std::byte> changes_;  // It has x − a, and then m, for the longest fragment.
  LateResult late_;
  bool has_applied_ = false;        // A call has run since the state was made or replaced.
  double share_made_ = 1;           // See MixStep.
  const Fragment* owed_ = nullptr;  // It is null unless this object has begun the owed exchange.
  BeforeOwed before_owed_;
  BackgroundExchange background_{plan_.team()};
  std::size_t memory_bytes_ = 0;
};

}  // namespace gossamer
