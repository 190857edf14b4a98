#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>

#include "base/dtype.hpp"
#include "base/spec.hpp"
#include "topology/topology.hpp"

namespace gossamer {

class Mixer;

/// Which sums of the mixing matrix must be 1.
enum class Stochastic { nothing, columns, both };

/// What a gossip method needs of the graph.
struct GraphNeeds {
  Stochastic sums = Stochastic::nothing;
  bool constant = false;   ///< the same neighbours in every round: the method remembers something of each
  bool symmetric = false;  ///< edges that go both ways, with equal weights
  bool groups = false;     ///< rounds in which the ranks form groups, each of which takes its members' mean
};

/// The arguments from which a Mixer is made.
struct MixerSetup {
  Shape shape;
  std::string codec;  ///< spec of the tensor's codec
  const Topology& topology;
  int rank = 0;
  bool survives = false;  ///< neighbours may fail without ending the communicator (on_failure=continue)
  bool has_outer_momentum = false;
};

/// The kind of method whose goss_mix is a round of messages between neighbours.
struct NeighbourRounds {
  std::unique_ptr<Mixer> (*make)(const Options& options, const MixerSetup& setup);
  bool compresses = false;  ///< sends payloads of the tensor's codec; otherwise takes uncompressed tensors only
  bool own_type = false;    ///< mixes values in the tensor's own type; otherwise in float32
  bool survives = false;    ///< goes on without neighbours that have failed, see Mixer::neighbour_failed()
  /// Models of hosts mix only if all hosts have the same number of ranks: on others a model goes only part of the way
  /// of a round, which upsets weights that travel along, and replicas that neighbours have of the model.
  bool wants_even_hosts = false;
  /// Even without a codec, a round removes only some directions of the differences.
  bool delays_pull = false;
  /// A round removes the differences that the round before has left, and not those of the present models.
  bool pulls_by_replicas = false;
};

/// The kind of method whose goss_mix is the mean over all ranks, by the tensor's own all-reduce.
struct MeanOfAll {};

/// The kind of method whose goss_mix is the mean over a group of the graph, by an uncompressed all-reduce.
struct MeanOfGroup {};

/// The kind of method without rounds: goss_push and goss_pull average with one neighbour at a time.
struct PairwiseAverages {};

/// One line of the registry of `mixing=`.
struct GossipMethod {
  std::string_view name;
  std::string_view summary;
  std::span<const Key> keys;
  GraphNeeds graph;
  std::variant<NeighbourRounds, MeanOfAll, MeanOfGroup, PairwiseAverages> kind;
};

std::span<const GossipMethod> gossip_methods() noexcept;
/// The method that a spec such as `choco:gamma=0.3` names. Throws `argument` for an unknown method, key or value.
const GossipMethod& find_gossip_method(std::string_view spec);

/// The step size of a spec such as `choco:gamma=0.3`, or 1 if the method has none. Empty if the method measures it.
std::optional<double> step_size_of(std::string_view spec);

/// Whether the method is a weighted mean of the neighbours' uncompressed values.
inline bool sends_plain_values(const GossipMethod& method) noexcept {
  const auto* rounds = std::get_if<NeighbourRounds>(&method.kind);
  return rounds != nullptr && rounds->own_type;
}

/// Whether the method mixes tensors with a lossy codec.
inline bool takes_codecs(const GossipMethod& method) noexcept {
  const auto* rounds = std::get_if<NeighbourRounds>(&method.kind);
  return rounds != nullptr ? rounds->compresses : std::holds_alternative<MeanOfAll>(method.kind);
}

/// Throws `argument` if the graph is not what `needs` asks for, naming a rank where one is to blame. `who` has these
/// needs, in the error's words: "mixing=choco".
void check_graph(std::string_view who, const GraphNeeds& needs, const Topology& topology);

/// The Mixer of a method with NeighbourRounds.
std::unique_ptr<Mixer> make_mixer(std::string_view spec, const MixerSetup& setup);

}  // namespace gossamer
