#include "lib/outer/whole_model.hpp"

namespace gossamer {

WholeModel::WholeModel(Plan& plan, const std::optional<OuterRule>& rule)
    : plan_(plan),
      outlasts_teams_(rule && plan.team().config.shrinks && plan.team().config.granularity == Granularity::tensor),
      common_(plan.shape(), rule, {plan.matrices().arrays_in({0, plan.shape().count()})},
              plan.team().gossip.every_from),
      changes_(plan.shape().bytes()),
      outer_step_(plan, {0, common_.count()}, common_, journal_, OuterStep::flattens(plan, rule)) {}

Task WholeModel::run(Call& call, const CallData& model, MixStep mix) {
  const CommonModel::Part weights{common_.type(), {model.data, plan_.shape().bytes()}};
  // The first exchange of 16-bit floats needs the model twice.
  const bool in_place = model.mode != MixMode::apart && common_.type() == common_.precision();
  const Exchange exchange{.step = common_.next_step(mix.flushes),
                          .model = weights,
                          .changes = in_place ? weights : CommonModel::Part{weights.type, changes_.bytes()},
                          .flushes = mix.flushes,
                          .own_steps = plan_.team().gossip.own_steps(mix),
                          .refusal = model.refusal};
  deferred_.reset();
  Task work;
  if (!common_.is_known()) {
    work = run_first(call, exchange);
  } else {
    work = model.mode == MixMode::deferred ? run_deferred(call, exchange) : outer_step_.run(call, exchange);
  }
  try {
    co_await work;
  } catch (const Error& error) {
    if (in_place && common_.is_known() && is_about_data(error)) common_.get(weights);
    throw;
  }
}

Task WholeModel::run_first(Call& call, Exchange exchange) {
  if (common_.type() != common_.precision()) {
    // A sum of 16-bit floats is rounded in every hop, so that even equal models have another mean. The mean of the
    // models' distances from that mean corrects it.
    outer_step_.find_changes(call, exchange);
    co_await outer_step_.average(exchange);
    outer_step_.move_common_model(exchange.step, exchange.changes);
    call.tag = plan_.next_tag();
    exchange.step = CommonModel::Step::flush;
  }
  co_await outer_step_.run(call, exchange);
  common_.mark_known();
}

Task WholeModel::run_deferred(Call& call, const Exchange& exchange) {
  outer_step_.find_changes(call, exchange);
  co_await outer_step_.average(exchange);
  deferred_ = exchange;
}

void WholeModel::commit() {
  const std::optional<Exchange> exchange = std::exchange(deferred_, std::nullopt);
  if (!exchange) return;
  outer_step_.move_common_model(exchange->step, exchange->changes);
  common_.get(exchange->model);
}

GossipState WholeModel::state() {
  GossipState state;
  state.add_warm_starts("isotropic", outer_step_.isotropic_state());
  state.add(common_);
  return state;
}

std::size_t WholeModel::memory_bytes() const noexcept {
  return common_.memory_bytes() + changes_.bytes().size() + outer_step_.memory_bytes();
}

}  // namespace gossamer
