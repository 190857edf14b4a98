#include "lib/gossip/registry.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <vector>

#include "base/error.hpp"
#include "lib/gossip/mixer.hpp"

/// Every gossip method, in the order of `gossamer info`. A new one is a line here and a source file that defines
/// <name>_method().
#define GOSSAMER_GOSSIP_METHODS(X) \
  X(average)                       \
  X(mean)                          \
  X(push_sum)                      \
  X(choco)                         \
  X(choco_push_sum)                \
  X(deepsqueeze)                   \
  X(dcd)                           \
  X(ecd)                           \
  X(moniqua)                       \
  X(powergossip)                   \
  X(moshpit)                       \
  X(pairwise)

namespace gossamer {

#define GOSSAMER_DECLARE(name) GossipMethod name##_method() noexcept;
GOSSAMER_GOSSIP_METHODS(GOSSAMER_DECLARE)
#undef GOSSAMER_DECLARE

std::span<const GossipMethod> gossip_methods() noexcept {
#define GOSSAMER_ENTRY(name) name##_method(),
  static const std::array kMethods = {GOSSAMER_GOSSIP_METHODS(GOSSAMER_ENTRY)};
#undef GOSSAMER_ENTRY
  return kMethods;
}

namespace {

const GossipMethod& method_named(std::string_view name) {
  const auto place = std::ranges::find(gossip_methods(), name, &GossipMethod::name);
  if (place != gossip_methods().end()) return *place;
  std::vector<std::string_view> known;
  for (const GossipMethod& method : gossip_methods()) known.push_back(method.name);
  refuse_unknown("mixing", name, known);
}

Options options_of(const Spec& spec, const GossipMethod& method) {
  return {"mixing " + spec.name, spec, method.keys};
}

/// `name` is "row" or "column".
void expect_balanced(std::string_view who, const Topology& topology, std::string_view name,
                     const std::optional<MatrixFacts::Line>& unbalanced) {
  if (!unbalanced) return;
  fail(Status::argument, who, " needs ", name, "s of the mixing matrix that sum to 1; rank ", unbalanced->rank, "'s ",
       name, " of topology ", topology.spec(), " sums to ", unbalanced->sum,
       ": choose other weights= (push-sum wants out-uniform, others metropolis or uniform)");
}

}  // namespace

const GossipMethod& find_gossip_method(std::string_view text) {
  const Spec spec = Spec::parse(text);
  const GossipMethod& method = method_named(spec.name);
  static_cast<void>(options_of(spec, method));
  return method;
}

/// A method that can measure its step size has that size as its first key.
std::optional<double> step_size_of(std::string_view text) {
  const Spec spec = Spec::parse(text);
  const GossipMethod& method = method_named(spec.name);
  if (method.keys.empty() || method.keys.front().fallback != "auto") return 1;
  const Options options = options_of(spec, method);
  const std::string_view key = method.keys.front().name;
  return options.text(key) == "auto" ? std::nullopt : std::optional(options.real_above(key, 0, 1));
}

void check_graph(std::string_view who, const GraphNeeds& needs, const Topology& topology) {
  if (needs.constant && topology.period() > 1) {
    fail(Status::argument, who, " needs a graph that stays; ", topology.spec(), " changes for ", topology.period(),
         " rounds before it repeats");
  }
  if (needs.symmetric && !topology.symmetric()) {
    fail(Status::argument, who, " needs edges that go both ways with equal weights; of topology ", topology.spec(),
         " some do not");
  }
  const MatrixFacts& facts = topology.facts();
  if (needs.sums == Stochastic::both) expect_balanced(who, topology, "row", facts.unbalanced_row);
  if (needs.sums != Stochastic::nothing) expect_balanced(who, topology, "column", facts.unbalanced_column);
  if (needs.groups && facts.ungrouped) {
    fail(Status::argument, who, " needs rounds in which groups of ranks average; rank ", facts.ungrouped->rank,
         " and its neighbours in round ", facts.ungrouped->round, " of topology ", topology.spec(),
         " are none: choose moshpit, matching or complete");
  }
}

std::unique_ptr<Mixer> make_mixer(std::string_view text, const MixerSetup& setup) {
  const Spec spec = Spec::parse(text);
  const GossipMethod& method = method_named(spec.name);
  return std::get<NeighbourRounds>(method.kind).make(options_of(spec, method), setup);
}

}  // namespace gossamer
