#pragma once

#include <optional>
#include <string>
#include <vector>

#include "lib/outer/common_model.hpp"
#include "lib/outer/gossip_state.hpp"
#include "lib/outer/move_journal.hpp"
#include "lib/outer/own_moves_sum.hpp"
#include "lib/plan/sharded/isotropic_mean.hpp"

namespace gossamer {

/// Exchanges one part of a model, and moves the common model by the result: the outer step of DiLoCo (Douillard et al.,
/// 2023). The part is the whole model or a fragment. With this rank's weights x and the common model a, DiLoCo's
/// pseudo-gradient is a − x. The *changes* here are x − a.
///
/// What a codec leaves out stays in the plan's residual, and all ranks get the same a.
class OuterStep {
 public:
  struct Exchange {
    CommonModel::Step step;
    CommonModel::Part model;    ///< These are this rank's weights x.
    CommonModel::Part changes;  ///< This memory gets x − a, and then the mean. See CommonModel::find_moves().
    bool flushes = false;       ///< The program has asked for a flush. The ranks compare this flag.
    double own_steps = 1;       ///< This rank has taken so many steps since the part's last exchange.
    DataRefusal refusal{};
  };

  /// `plan` sums the model's `elements`. `model_flattens` is flattens() of the whole model. The references must outlive
  /// this object.
  OuterStep(Plan& plan, ElementRange elements, CommonModel& common, MoveJournal& journal, bool model_flattens);
  OuterStep(OuterStep&&) = delete;

  /// Whether outer steps flatten matrices of the `model`.
  static bool flattens(const Plan& model, const std::optional<OuterRule>& rule) noexcept;
  /// The algorithms of a plan's exchanges, with their reasons.
  static std::string describe_algorithm(const Plan& plan, bool flattens);

  /// Makes a whole exchange, as a part of a call that has begun on the plan. `call` gets the time of this rank's own
  /// work. `exchange` must outlive the coroutine. If the mean fails, the common model stays as it was.
  Task run(Call& call, const Exchange& exchange);

  // Late and deferred exchanges make the stages of run() at different times.
  void find_changes(Call& call, const Exchange& exchange) const;
  Task average(const Exchange& exchange);
  /// Rank 0 warns if this step finds the training diverging.
  void move_common_model(CommonModel::Step step, const CommonModel::Part& mean);

  /// Whether the last average() has left this rank out, because its delta had blown up.
  [[nodiscard]] bool has_dropped_own_delta() const noexcept { return has_dropped_own_delta_; }

  [[nodiscard]] std::vector<std::span<float>> isotropic_state() {
    return isotropic_ ? isotropic_->state() : std::vector<std::span<float>>();
  }
  [[nodiscard]] std::string describe_algorithm() const { return describe_algorithm(plan_, isotropic_.has_value()); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  [[nodiscard]] CoroutineHome& home() noexcept { return plan_.home(); }

 private:
  Task average_once(const Exchange& exchange);
  void note_for_report(const CommonModel::Part& mean) const;

  Plan& plan_;
  bool has_dropped_own_delta_ = false;
  CommonModel& common_;
  MoveJournal& journal_;
  std::optional<IsotropicMean> isotropic_;  // It exists if the model is flattened, and this part has matrices.
  std::optional<OwnMovesSum> own_moves_;    // It exists if the rule is adaptive, and this part has elements.
  std::vector<float> kept_shares_;          // Under an adaptive rule each array of this part has one.
};

}  // namespace gossamer
