#include "lib/tensor/gossip.hpp"

#include <algorithm>
#include <utility>

#include "base/number.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/gossip/stability.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/outer/whole_model.hpp"
#include "lib/tensor/host_exchange.hpp"
#include "lib/tensor/late_rounds.hpp"
#include "lib/tensor/mean_exchange.hpp"
#include "lib/tensor/neighbour_exchange.hpp"

namespace gossamer {
namespace {

/// A gossip round that exchanges notes, but no models.
class NotesOnly final : public Mixer {
 public:
  /// `capacity`: of an ordinary round's messages, in case a neighbour is in such a round.
  explicit NotesOnly(std::size_t capacity) noexcept : capacity_(capacity) {}
  [[nodiscard]] std::size_t messages() const noexcept override { return 1; }
  [[nodiscard]] std::size_t capacity() const noexcept override { return capacity_; }
  [[nodiscard]] std::size_t ahead() const noexcept override { return 1; }
  Bytes encode(std::size_t, MutableBytes) override { return {}; }
  void receive(std::size_t, std::span<const Bytes>) override {}

 private:
  std::size_t capacity_;
};

std::unique_ptr<ModelExchange> make_rounds(Plan& plan, const GossipMethod& method, std::uint32_t fingerprint) {
  if (plan.host_mixing() != nullptr) return std::make_unique<HostExchange>(plan, method, fingerprint);
  return std::make_unique<NeighbourExchange>(
      plan, method, fingerprint, NeighbourExchange::Values{plan.shape(), plan.codec_spec(), plan.team().dimensions});
}

std::unique_ptr<ModelExchange> make_exchange(Plan& plan, std::uint32_t fingerprint, std::string_view outer) {
  const Team& team = plan.team();
  const GossipMethod& method = find_gossip_method(team.gossip.mixing);
  check_graph(sentence("mixing=", method.name), method.graph, mixing_graph_of(plan).topology);
  if (std::holds_alternative<NeighbourRounds>(method.kind)) {
    std::unique_ptr<ModelExchange> rounds = make_rounds(plan, method, fingerprint);
    if (std::string warning = rounds->mixer()->warning(); !warning.empty()) team.warn_once(std::move(warning));
    if (method.name == "powergossip" && plan.shape().dims.size() == 1 && !plan.matrices().empty() && team.rank == 0) {
      team.warn_once(sentence("mixing=powergossip compresses nothing of '", plan.name(), "', since its matrices are ",
                              "packed into a vector: register each matrix as a tensor, or take mixing=choco"));
    }
    if (team.gossip.late == 0) return rounds;
    return std::make_unique<LateRounds>(plan, std::move(rounds));
  }
  if (std::holds_alternative<MeanOfGroup>(method.kind)) return std::make_unique<GroupMean>(plan);
  std::optional<OuterRule> rule = outer_rule(outer, team.size);
  if (rule && (!plan.exact() || team.config.shrinks)) rule = stable_under(*rule, plan.registered_codec(), plan.shape());
  if (team.gossip.in_fragments()) return std::make_unique<Fragments>(plan, rule.value_or(OuterRule()));
  const bool loses_nothing = plan.exact() && size_of(plan.shape().dtype) > 2;
  if (loses_nothing && !rule) return std::make_unique<MeanOfAllRanks>(plan);
  return std::make_unique<WholeModel>(plan, rule);
}

}  // namespace

Gossip::Gossip(Plan& plan, GossipRounds& rounds, std::string_view outer)
    : plan_(plan), rounds_(rounds), exchange_(make_exchange(plan, fingerprint(), outer)) {
  const Team& team = plan.team();
  const std::optional<OuterRule> asked = outer_rule(outer, team.size);
  if (!asked || journal() != nullptr) return;
  const OuterRule rule =
      stable_between(team.neighbours_rule.value_or(*asked), team.gossip.mixing, plan.codec_spec(), plan.shape());
  common_.emplace(plan.shape(), team.size > 1 ? rule : asked);
  if (team.rank == 0 && team.size > 1 && (rule.alpha != asked->alpha || rule.beta != asked->beta)) {
    team.log.info("the outer steps of '", plan.name(), "' have the rate ", general(rule.alpha, 3), " and the momentum ",
                  general(rule.beta, 3), ", since more would drive the ranks apart");
  }
}

void Gossip::go_on_from(MutableBytes model) noexcept {
  forget_late_exchange();
  if (common_) common_->follow(CommonModel::Step::flush, {plan_.shape().dtype, model});
}

Fragments* Gossip::fragments() const noexcept {
  return dynamic_cast<Fragments*>(exchange_.get());
}

std::uint32_t Gossip::fingerprint() const {
  const Team& team = plan_.team();
  const GossipChoice& choice = team.gossip;
  const std::uint64_t parts[] = {fnv1a(choice.mixing.data(), choice.mixing.size()),
                                 fnv1a(choice.outer.data(), choice.outer.size()), team.graph_of_ranks().fingerprint(),
                                 static_cast<std::uint64_t>(team.size),
                                 (team.config.survives ? 1U : 0U) + (plan_.kept_graph() ? 2U : 0U)};
  return static_cast<std::uint32_t>(fnv1a(reinterpret_cast<const char*>(parts), sizeof parts));
}

std::uint64_t Gossip::graph() const {
  const Team& team = plan_.team();
  const bool has_hosts = mixer() == nullptr || plan_.host_mixing() != nullptr;
  std::string text = sentence(team.size, ' ', team.config.survives ? 1 : 0, ' ', has_hosts ? plan_.placement() : 0);
  if (mixer() != nullptr) {
    // The spec stands for a graph without a fingerprint. A method that survives failures follows other weights.
    const Topology& vertices = mixing_graph_of(plan_).topology;
    text += sentence(' ', vertices.fingerprint(), ' ', vertices.fingerprint() == 0 ? vertices.spec() : "");
    const bool has_fixed_sums = find_gossip_method(team.gossip.mixing).graph.constant && !team.config.survives;
    if (has_fixed_sums) text += sentence(' ', team.config.weights);
    if (plan_.kept_graph()) text += " kept";
  }
  const std::span<const int> order = depends_on_positions() ? team.graph_of_ranks().order() : std::span<const int>();
  return fnv1a(reinterpret_cast<const char*>(order.data()), order.size_bytes(), fnv1a(text.data(), text.size()));
}

bool Gossip::depends_on_positions() const {
  const Team& team = plan_.team();
  if (mixer() == nullptr || mixer()->state().empty() || team.size <= 2) return false;
  if (plan_.host_mixing() == nullptr && !team.graph_of_ranks().follows_order()) return false;
  return find_gossip_method(team.gossip.mixing).graph.constant || mixer()->learns_from_neighbours();
}

Task Gossip::mix(Call& call, const CallData& model, MixStep step) {
  if (fragments() == nullptr) {  // fragments have plans of their own, which number their calls themselves
    if (!std::exchange(rounds_.are_compared, true) && mixing_graph_of(plan_).topology.period() > 1) {
      call.tag = rounds_.next_tag(plan_);
      co_await compare_rounds(call);
    }
    call.tag = mixer() != nullptr ? rounds_.next_tag(plan_) : plan_.next_tag();
  }
  co_await exchange_->run(call, model, step);
  if (!common_) co_return;
  const Stopwatch watch(call.time.reduce);
  const Shape& shape = plan_.shape();
  common_->follow(step.flushes ? CommonModel::Step::flush : CommonModel::Step::outer,
                  {shape.dtype, {model.data, shape.bytes()}});
}

/// Throws `mismatch` unless every rank that is a neighbour of this rank in some round is about to make the same round
/// as this rank. On a graph that changes, ranks in different rounds could otherwise wait for messages that nobody
/// sends.
Task Gossip::compare_rounds(Call& call) {
  const Team& team = plan_.team();
  const MixingGraph graph = mixing_graph_of(plan_);
  Neighbourhood around;
  for (const int vertex : graph.neighbours()) around.in.push_back({vertex, 0});
  around = graph.ranks_of(std::move(around));
  std::erase_if(around.in, [&](const Edge& edge) { return team.engine->failed(edge.rank); });
  around.out = around.in;
  NotesOnly notes(mixer() != nullptr ? mixer()->capacity() : 0);
  const GossipRound round{around, {}, {}};
  notes.begin(round);
  MessageSlots slots(*team.engine, notes);
  const Note note{.method = fingerprint(), .round = static_cast<std::uint32_t>(plan_.progress().rounds)};
  co_await slots.exchange(call, around, notes, note);
}

std::size_t Gossip::memory_bytes() const noexcept {
  return exchange_->memory_bytes() + (common_ ? common_->memory_bytes() : 0);
}

GossipState Gossip::state() {
  GossipState state = exchange_->state();
  if (common_) state.add(*common_);
  return state;
}

}  // namespace gossamer
