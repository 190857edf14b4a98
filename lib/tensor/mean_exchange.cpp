#include "lib/tensor/mean_exchange.hpp"

#include <algorithm>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/plan/sums/exact_sum.hpp"
#include "lib/plan/sums/gathered_sum.hpp"

namespace gossamer {

namespace {

/// Returns `rank` and its neighbours in a round, in the order of their positions. All members of a group get the same
/// list, since each receives with equal weights from all other members, and from nobody else; see GraphNeeds::groups.
std::vector<int> group_of(const Topology& topology, int rank, std::uint64_t round) {
  std::vector<int> group = {rank};
  for (const Edge& edge : topology.at(rank, round).in) group.push_back(edge.rank);
  std::ranges::sort(group, {}, [&](int member) { return topology.position(member); });
  return group;
}

/// A small tensor comes with the records by which the members compare their calls.
std::unique_ptr<Summation> make_sum(Plan& plan, const std::vector<RankDimension>& ring) {
  if (plan.headers().extras().shown_bytes > 0) return std::make_unique<GatheredSum>(plan.team(), plan.shape());
  return std::make_unique<ExactSum>(plan.team(), ring, plan.shape());
}

}  // namespace

MeanOfChanges::MeanOfChanges(Plan& plan, const std::optional<OuterRule>& rule)
    : plan_(plan),
      outlasts_teams_(rule && plan.team().config.shrinks && plan.team().config.granularity == Granularity::tensor),
      common_(plan.shape(), rule, {plan.matrices().arrays_in({0, plan.shape().count()})}),
      changes_(plan.shape().bytes()) {
  if (rule && rule->is_isotropic && !plan.matrices().empty()) isotropic_.emplace(plan);
  if (rule && rule->is_adaptive && common_.count() > 0)
    own_moves_.emplace(plan, common_, ElementRange{0, common_.count()});
}

std::vector<std::span<float>> MeanOfChanges::state() {
  std::vector<std::span<float>> all = isotropic_ ? isotropic_->state() : std::vector<std::span<float>>();
  all.push_back(common_.state());
  return all;
}

std::size_t MeanOfChanges::memory_bytes() const noexcept {
  return common_.memory_bytes() + changes_.bytes().size() + (isotropic_ ? isotropic_->memory_bytes() : 0) +
         (own_moves_ ? own_moves_->memory_bytes() : 0);
}

Task MeanOfChanges::run(Call& call, const CallData& model, MixStep step) {
  const MutableBytes values(model.data, plan_.shape().bytes());
  // The first exchange of 16-bit floats needs the model twice.
  const bool in_place = model.mode != MixMode::apart && common_.type() == common_.precision();
  const SumRequest request{.data = in_place ? model.data : changes_.bytes().data(),
                           .op = Op::mean_of_changes,
                           .flushes = step.flushes,
                           .refusal = model.refusal};
  mean_.reset();
  Task work = common_.is_known() ? find_mean(call, values, request, step) : begin(call, values, request);
  try {
    co_await work;
  } catch (const Error& error) {
    if (in_place && common_.is_known() && is_about_data(error)) common_.get({common_.type(), values});
    throw;
  }
  const Stopwatch watch(call.time.reduce);
  if (model.mode != MixMode::deferred) commit();
}

Task MeanOfChanges::begin(Call& call, MutableBytes model, SumRequest request) {
  const DType type = common_.type();
  request.op = plan_.exact() ? Op::mean : Op::mean_of_models;
  if (request.data != model.data()) std::ranges::copy(model, request.data);
  request.transcript = journal_.next_transcript();
  co_await plan_.reduce(request);
  journal_.move(std::nullopt, {type, {request.data, model.size()}}, plan_);
  if (type == common_.precision()) {
    common_.get({type, model});
  } else {
    // A sum of 16-bit floats is rounded in every hop, so that even equal models have another mean. The mean of the
    // models' distances from that mean corrects it.
    call.tag = plan_.next_tag();
    co_await find_mean(call, model, request, MixStep{.flushes = true});
  }
  common_.mark_known();
}

Task MeanOfChanges::find_mean(Call& call, MutableBytes model, SumRequest request, MixStep step) {
  const CommonModel::Part changes{common_.type(), {request.data, model.size()}};
  {
    const Stopwatch watch(call.time.encode);
    common_.find_moves(changes.type, model, changes);
  }
  request.transcript = journal_.next_transcript();
  Task mean = isotropic_ && !step.flushes ? isotropic_->run(request) : plan_.reduce(request);
  if (own_moves_ && !step.flushes)
    mean = own_moves_->run_after(std::move(mean), changes, plan_.team().gossip.own_steps(step));
  co_await mean;
  mean_ = Mean{changes, model, step.flushes};
}

void MeanOfChanges::commit() {
  const std::optional<Mean> mean = std::exchange(mean_, std::nullopt);
  if (!mean) return;
  journal_.move(mean->flushes ? CommonModel::Step::flush : CommonModel::Step::outer, mean->changes, plan_,
                own_moves_ && !mean->flushes ? &own_moves_->result() : nullptr);
  common_.get({common_.type(), mean->model});
}

GroupMean::Group::Group(Plan& plan, std::size_t size)
    : ring(size > 1 ? 1 : 0, RankDimension{{.size = size}, 0, 1, 0, {}}),
      headers(plan.team().engine->memory(), ring, plan.headers().extras()),
      sum(make_sum(plan, ring)) {}

GroupMean::GroupMean(Plan& plan) : plan_(plan) {
  const Team& team = plan.team();
  for (std::uint64_t round = 0; round < team.topology->period(); ++round) {
    const std::size_t size = group_of(*team.topology, team.rank, round).size();
    by_size_.try_emplace(size, plan, size);
  }
}

GroupMean::Group& GroupMean::in_round(std::uint64_t round) {
  const Team& team = plan_.team();
  std::vector<int> group = group_of(*team.topology, team.rank, round);
  Group& found = by_size_.at(group.size());
  if (found.ring.empty()) return found;
  RankDimension& dimension = found.ring.front();
  dimension.digit = static_cast<std::size_t>(std::ranges::find(group, team.rank) - group.begin());
  dimension.peers = std::move(group);
  return found;
}

Task GroupMean::run(Call& call, const CallData& model, MixStep /*step*/) {
  const Team& team = plan_.team();
  const Shape& shape = plan_.shape();
  const std::uint64_t round = plan_.progress().rounds++;
  Group& group = in_round(round);
  const bool finite = !team.config.nonfinite_is_error || kernels::all_finite(shape.dtype, {model.data, shape.bytes()});
  const CallHeader mine{.rank = team.rank,
                        .kind = CallHeader::Kind::gossip,
                        .refusal = static_cast<std::uint8_t>(model.refusal.status()),
                        .is_finite = finite,
                        .step = static_cast<std::uint32_t>(round)};
  co_await group.headers.run(call, mine, {}, {model.data, group.sum->shown_bytes()});
  group.sum->take_shown(group.headers.shown());
  const std::size_t ranks = group.ring.empty() ? 1 : group.ring.front().size;
  co_await group.sum->run(call, model.data, 1.0 / static_cast<double>(ranks), {});
}

std::size_t GroupMean::memory_bytes() const noexcept {
  std::size_t bytes = 0;
  for (const auto& [size, each] : by_size_) bytes += each.sum->memory_bytes();
  return bytes;
}

}  // namespace gossamer
