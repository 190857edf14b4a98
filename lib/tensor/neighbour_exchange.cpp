#include "lib/tensor/neighbour_exchange.hpp"

#include "compress/kernels/kernels.hpp"
#include "compress/staging.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/engine/data_error.hpp"
#include "lib/gossip/survivors.hpp"

namespace gossamer {
namespace {

std::unique_ptr<Mixer> mixer_of(const Team& team, const MixingGraph& graph, const NeighbourExchange::Values& values) {
  return make_mixer(team.gossip.mixing, {values.shape, values.codec, graph.topology, graph.vertex, team.config.survives,
                                         team.gossip.outer != "none"});
}

}  // namespace

NeighbourExchange::NeighbourExchange(Plan& plan, const GossipMethod& method, std::uint32_t fingerprint, Values values)
    : plan_(plan),
      values_(std::move(values)),
      graph_(mixing_graph_of(plan)),
      sums_(method.graph.sums),
      fingerprint_(fingerprint),
      mixer_(mixer_of(plan.team(), graph_, values_)),
      slots_(*plan.team().engine, *mixer_),
      dtype_(std::get<NeighbourRounds>(method.kind).own_type ? values_.shape.dtype : DType::float32),
      nonfinite_may_pass_(std::get<NeighbourRounds>(method.kind).own_type && !plan.team().config.nonfinite_is_error),
      staged_(dtype_ == values_.shape.dtype ? 0 : values_.shape.count()) {}

const Neighbourhood& NeighbourExchange::neighbours(std::uint64_t round) {
  const Team& team = plan_.team();
  const bool any_failed = team.engine->any_failed();
  if (!around_ || any_failed || graph_.topology.period() != 1) around_ = graph_.at(round);
  if (!any_failed) return *around_;
  around_ = among_survivors(*around_, sums_, [&](int rank) {
    const bool failed = team.engine->failed(rank);
    if (failed) missing_since_.emplace(rank, round);
    return failed;
  });
  return *around_;
}

Task NeighbourExchange::run(Call& call, const CallData& model, MixStep step) {
  std::optional<Culprit> culprit;
  if (model.refusal) culprit = {plan_.team().rank, model.refusal.status()};
  return run(call, model.data, culprit, step);
}

Task NeighbourExchange::run(Call& call, std::byte* data, std::optional<Culprit> culprit, MixStep step) {
  const Shape& shape = values_.shape;
  const MutableBytes own(data, shape.bytes());
  if (!staged_.empty()) stage_in(shape.dtype, own, staged_);
  const MutableBytes model = staged_.empty() ? own : std::as_writable_bytes(std::span(staged_));
  const std::uint64_t number = plan_.progress().rounds++;
  const Neighbourhood& around = neighbours(number);
  StepContext context = plan_.random().at(number + 1);
  context.ranks = 1;
  if (!culprit && !nonfinite_may_pass_ && !kernels::all_finite(shape.dtype, own)) {
    culprit = {plan_.team().rank, Status::numeric};
  }
  const GossipRound round{around, {model.data(), shape.count()}, context, !culprit};
  {
    const Stopwatch watch(call.time.encode);
    mixer_->begin(round);
  }
  Note note{.method = fingerprint_, .round = static_cast<std::uint32_t>(number)};
  if (step.flushes) note.method ^= Note::kFlushes;
  if (culprit) {
    note.flags = Note::nonfinite;
    if (culprit->status == Status::unsupported) note.flags |= Note::unsupported;
    if (culprit->status == Status::argument) note.flags |= Note::argument;
  }
  mixer_->write_note(note);
  const Neighbourhood partners = graph_.partners.empty() ? Neighbourhood() : graph_.ranks_of(around);
  const Neighbourhood& ranks = graph_.partners.empty() ? around : partners;
  co_await slots_.exchange(call, ranks, *mixer_, note);
  co_await settle_proposals(call);
  {
    const Stopwatch watch(call.time.reduce);
    mixer_->end();
  }
  expect_finite(model, culprit);
  if (!staged_.empty()) stage_out(shape.dtype, staged_, own);
}

/// `own`: the culprit whom this rank has told the others about.
void NeighbourExchange::expect_finite(Bytes model, const std::optional<Culprit>& own) const {
  if (const std::optional<Culprit> culprit = own ? own : slots_.culprit()) {
    if (culprit->status != Status::numeric) fail_for_data(plan_.name(), culprit->rank, culprit->status);
    const bool of_host = !own && plan_.host_mixing() != nullptr && culprit->rank != plan_.team().rank;
    fail(Status::numeric, "the input of ", of_host ? "a rank on the host of rank " : "rank ", culprit->rank, " to '",
         plan_.name(), "' has NaN or Inf");
  }
  if (nonfinite_may_pass_) return;
  const std::optional<bool> finite = mixer_->result_finite();
  if (finite ? *finite : kernels::all_finite(dtype_, model)) return;
  fail(Status::numeric, "the round has made NaN or Inf of '", plan_.name(), "' on rank ", plan_.team().rank,
       ": its step size is too large, or a neighbour sends nonsense");
}

Task NeighbourExchange::settle_proposals(Call& call) {
  const std::optional<float> mine = mixer_->proposal();
  if (!mine || values_.shape.count() == 0) co_return;  // who has no values would never propose a number
  const std::vector<RankDimension>& dimensions = values_.dimensions;
  proposals_.resize(static_cast<std::size_t>(graph_.topology.size()));
  proposals_[own_record(dimensions)] = *mine;
  co_await gather_records(call, dimensions, Phase::agree,
                          {std::as_writable_bytes(std::span(proposals_)), sizeof(float)});
  mixer_->settle(proposals_);
}

GossipState NeighbourExchange::state() {
  GossipState state;
  state.add(mixer_->state(), {0, values_.shape.count()});
  return state;
}

std::optional<std::uint64_t> NeighbourExchange::missing_since(int rank) const {
  const auto place = missing_since_.find(rank);
  return place == missing_since_.end() ? std::nullopt : std::optional(place->second);
}

std::size_t NeighbourExchange::memory_bytes() const noexcept {
  return staged_.size() * sizeof(float) + mixer_->memory_bytes() + slots_.memory_bytes();
}

}  // namespace gossamer
