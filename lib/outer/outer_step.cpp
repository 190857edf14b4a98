#include "lib/outer/outer_step.hpp"

#include <algorithm>

#include "lib/plan/convert.hpp"

namespace gossamer {

OuterStep::OuterStep(Plan& plan, ElementRange elements, CommonModel& common, MoveJournal& journal, bool model_flattens)
    : plan_(plan), common_(common), journal_(journal) {
  if (model_flattens && !plan.matrices().empty()) isotropic_.emplace(plan);
  if (!common.adapts() || elements.count == 0) return;
  own_moves_.emplace(plan, common, elements);
  kept_shares_.resize(common.arrays_of(elements).size());
}

Task OuterStep::run(Call& call, const Exchange& exchange) {
  find_changes(call, exchange);  // m <- x − a
  co_await average(exchange);    // m <- the mean of the ranks' m, through the codec
  const Stopwatch watch(call.time.reduce);
  move_common_model(exchange.step, exchange.changes);  // a <- the outer optimiser's step from a by m
  common_.get(exchange.model);                         // x <- a
}

/// The first exchange has no a to subtract.
void OuterStep::find_changes(Call& call, const Exchange& exchange) const {
  const Stopwatch watch(call.time.encode);
  const CommonModel::Part& model = exchange.model;
  const CommonModel::Part& changes = exchange.changes;
  if (exchange.step != CommonModel::Step::first) {
    common_.find_moves(model.type, model.values, changes);
  } else if (changes.values.data() != model.values.data()) {
    convert_values(model.type, model.values, changes.type, changes.values);
  }
}

/// A refused exchange changes nothing, so the ranks make it again without the delta that has blown up.
Task OuterStep::average(const Exchange& exchange) {
  NormWatch& watch = plan_.norm_watch();
  const Team& team = plan_.team();
  const ElementRange elements = exchange.changes.elements();
  has_dropped_own_delta_ = false;
  for (;; plan_.call().tag = plan_.next_tag()) {
    watch.expect_deltas([this, elements] { return magnitude_of(common_.precision(), common_.values(elements), {}); });
    try {
      co_await average_once(exchange);
      co_return;
    } catch (const Error& error) {
      if (!watch.blown_up()) throw;
      if (watch.blown_up() != team.rank) continue;
      std::ranges::fill(exchange.changes.values, std::byte{0});
      team.observations->has_dropped_delta = has_dropped_own_delta_ = true;
      team.log.warn(error.what(), ". Its steps since the last exchange are dropped. Check this rank's data");
    }
  }
}

/// Nothing is compressed until the common model is known.
Task OuterStep::average_once(const Exchange& exchange) {
  const Op uncompressed = plan_.exact() ? Op::mean : Op::mean_of_models;
  const SumRequest request{.data = exchange.changes.values.data(),
                           .op = common_.is_known() ? Op::mean_of_changes : uncompressed,
                           .flushes = exchange.flushes,
                           .refusal = exchange.refusal,
                           .transcript = journal_.next_transcript()};
  if (exchange.step != CommonModel::Step::outer) return plan_.reduce(request);
  const bool blends = own_moves_ && common_.rule()->blends;
  const std::span<float> shares = blends ? kept_shares_ : std::span<float>();
  if (blends) common_.find_kept_shares(exchange.changes.elements(), plan_.team().size, exchange.own_steps, shares);
  Task mean = isotropic_ ? isotropic_->run(request, shares) : plan_.reduce(request);
  if (!own_moves_) return mean;
  return own_moves_->run_after(std::move(mean), exchange.changes, exchange.own_steps);
}

void OuterStep::move_common_model(CommonModel::Step step, const CommonModel::Part& mean) {
  const bool is_outer = step == CommonModel::Step::outer;
  const CommonModel::Move move{step, mean, is_outer && own_moves_ ? &own_moves_->result() : nullptr};
  const bool diverges = common_.take(move);
  if (diverges && plan_.team().rank == 0) {
    plan_.team().log.warn("the training of '", plan_.name(), "' diverges: the ranks move ever further between ",
                          "exchanges. The outer steps are smaller from now on. If this warning returns, lower the ",
                          "learning rate or the momentum of the ranks' own optimiser");
  }
  if (is_outer && mean.count() > 0) note_for_report(mean);
  journal_.record(move, plan_);
}

void OuterStep::note_for_report(const CommonModel::Part& mean) const {
  OuterFigures figures{plan_.own_square(), mean_square_of(mean.type, mean.values),
                       mean_square_of(common_.precision(), common_.values(mean.elements()))};
  if (own_moves_) {
    const std::span<const float> gains = common_.gains(mean.elements());
    figures.least_gain = static_cast<double>(std::ranges::min(gains));
    figures.most_gain = static_cast<double>(std::ranges::max(gains));
  }
  Observations& noted = *plan_.team().observations;
  const Lock lock(noted.mutex);
  noted.outer = figures;
}

bool OuterStep::flattens(const Plan& model, const std::optional<OuterRule>& rule) noexcept {
  return rule && rule->is_isotropic && !model.matrices().empty();
}

std::string OuterStep::describe_algorithm(const Plan& plan, bool flattens) {
  if (!flattens) return plan.describe_algorithm();
  return sentence(choose_algorithm({.flattens = true}).describe(), " in outer steps, otherwise ",
                  plan.describe_algorithm());
}

std::size_t OuterStep::memory_bytes() const noexcept {
  return (isotropic_ ? isotropic_->memory_bytes() : 0) + (own_moves_ ? own_moves_->memory_bytes() : 0);
}

}  // namespace gossamer
