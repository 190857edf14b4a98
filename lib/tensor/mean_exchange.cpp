#include "lib/tensor/mean_exchange.hpp"

#include <algorithm>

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
      common_(plan.shape(), rule, {plan.matrices().arrays_in({0, plan.shape().count()})}),
      changes_(plan.shape().bytes()) {
  if (rule && rule->is_isotropic && !plan.matrices().empty()) isotropic_.emplace(plan);
  if (rule && rule->is_adaptive && !changes_.empty())
    own_moves_.emplace(plan, common_, ElementRange{0, common_.count()});
}

std::vector<std::span<float>> MeanOfChanges::state() {
  std::vector<std::span<float>> all = isotropic_ ? isotropic_->state() : std::vector<std::span<float>>();
  all.push_back(common_.state());
  return all;
}

std::size_t MeanOfChanges::memory_bytes() const noexcept {
  return common_.memory_bytes() + changes_.size() + (isotropic_ ? isotropic_->memory_bytes() : 0) +
         (own_moves_ ? own_moves_->memory_bytes() : 0);
}

Task MeanOfChanges::run(Call& call, const CallData& model, MixStep step) {
  const MutableBytes values(model.data, changes_.size());
  const SumRequest request{
      .data = changes_.data(), .op = Op::mean_of_changes, .flushes = step.flushes, .refusal = model.refusal};
  Task work = common_.is_known() ? move(call, values, request, step) : begin(call, values, request);
  co_await work;
  const Stopwatch watch(call.time.decode);
  common_.get({plan_.shape().dtype, values});
}

Task MeanOfChanges::begin(Call& call, Bytes model, SumRequest request) {
  const DType type = plan_.shape().dtype;
  request.op = plan_.exact() ? Op::mean : Op::mean_of_models;
  std::ranges::copy(model, changes_.begin());
  request.transcript = journal_.next_transcript();
  co_await plan_.reduce(request);
  journal_.move(std::nullopt, {type, changes_}, plan_);
  if (type != common_.precision()) {
    // A sum of 16-bit floats is rounded in every hop, so that even equal models have another mean. The mean of the
    // models' distances from that mean corrects it.
    call.tag = plan_.next_tag();
    co_await move(call, model, request, MixStep{.flushes = true});
  }
  common_.mark_known();
}

Task MeanOfChanges::move(Call& call, Bytes model, SumRequest request, MixStep step) {
  const CommonModel::Part changes{plan_.shape().dtype, changes_};
  {
    const Stopwatch watch(call.time.encode);
    common_.find_moves(changes.type, model, changes);
  }
  const bool adapts = own_moves_ && !step.flushes;
  request.transcript = journal_.next_transcript();
  Task mean = isotropic_ && !step.flushes ? isotropic_->run(request) : plan_.reduce(request);
  if (adapts) mean = own_moves_->run_after(std::move(mean), changes, plan_.team().gossip.own_steps(step));
  co_await mean;
  const Stopwatch watch(call.time.reduce);
  journal_.move(step.flushes ? CommonModel::Step::flush : CommonModel::Step::outer, changes, plan_,
                adapts ? &own_moves_->result() : nullptr);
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
