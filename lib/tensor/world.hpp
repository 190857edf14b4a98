#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "lib/collectives/dimension.hpp"
#include "lib/collectives/partition.hpp"
#include "lib/collectives/shortcuts.hpp"
#include "lib/engine/engine.hpp"
#include "lib/gossip/gossip_choice.hpp"
#include "lib/host/host_board.hpp"
#include "lib/host/host_mixing.hpp"

namespace gossamer {

class Tensor;
struct TensorIdentity;

/// Makes a tensor that no rank registers, as the communicator would: for a model's vector or a fragment. Any thread.
using TensorMaker = std::function<std::unique_ptr<Tensor>(const TensorIdentity& identity, const Shape& shape,
                                                          CodecChoice codec, std::shared_ptr<HostBoard> board)>;

/// Between whom gossip rounds go.
struct MixingGraph {
  const Topology& topology;            ///< its vertices are ranks, or hosts
  int vertex = 0;                      ///< this rank, or its host
  std::span<const int> partners = {};  ///< by host: the rank with which this one exchanges messages
  bool alone = false;                  ///< this rank exchanges no messages: other ranks of its host do

  /// This rank's neighbours in a round, as vertices.
  [[nodiscard]] Neighbourhood at(std::uint64_t round) const {
    return alone ? Neighbourhood{{}, {}, 1} : topology.at(vertex, round);
  }
  /// This rank's neighbours in all rounds, as vertices.
  [[nodiscard]] std::vector<int> neighbours() const { return alone ? std::vector<int>() : topology.neighbours(vertex); }
  /// Replaces the vertices by the ranks with which this one exchanges messages.
  [[nodiscard]] Neighbourhood ranks_of(Neighbourhood around) const {
    if (partners.empty()) return around;
    for (Edge& edge : around.in) edge.rank = partners[static_cast<std::size_t>(edge.rank)];
    for (Edge& edge : around.out) edge.rank = partners[static_cast<std::size_t>(edge.rank)];
    return around;
  }
};

/// What all tensors of a communicator share.
struct World {
  Engine& engine;
  const Topology& topology;
  const std::vector<RankDimension>& dimensions;  ///< along which tensors are summed
  const Shortcuts& shortcuts;
  int rank = 0;
  int size = 1;  ///< ranks that a sum is over
  std::uint64_t seed = 0;
  bool nonfinite_is_error = true;
  GossipChoice gossip{};  ///< refers to texts that outlive the tensors
  bool survives = false;  ///< gossip goes on without ranks that fail
  std::size_t message_bytes = kMessageBytes;
  const std::vector<RankDimension>* all_dimensions = nullptr;  ///< if tensors are summed along some only; else null
  std::shared_ptr<HostBoard> board{};                          ///< of this tensor; null where ranks share no memory
  const HostMixing* host_mixing = nullptr;                     ///< null: gossip rounds are between all ranks
  TensorMaker make_tensor{};

  /// Of data that come with every record by which ranks compare calls, whatever the tensor: so that ranks with
  /// different tensors can read each other's. Empty: as many as the tensor needs.
  std::optional<std::size_t> shown_bytes{};

  [[nodiscard]] std::vector<Dimension> summed() const { return {dimensions.begin(), dimensions.end()}; }
  /// Along which an all-reduce of `count` values goes.
  [[nodiscard]] const std::vector<RankDimension>& dimensions_for(Codec& codec, std::size_t count) const noexcept {
    return shortcuts.for_sum(dimensions, codec, count);
  }
  /// Whether uncompressed values are summed on the board.
  [[nodiscard]] bool sums_in_memory() const noexcept {
    return board != nullptr && board->slot_bytes() > 0 && all_dimensions == nullptr;
  }
  [[nodiscard]] MixingGraph mixing_graph() const noexcept {
    if (host_mixing == nullptr) return {topology, rank};
    return {host_mixing->hosts(), host_mixing->host(), host_mixing->partners(), host_mixing->partners().empty()};
  }
  /// By how many ranks a mean divides. Where a group has summed before, it has divided exact values by its own ranks;
  /// for a lossy codec it hands on plain sums, so that residuals always have the unit of the ranks' values.
  [[nodiscard]] int ranks_in_mean(bool exact) const noexcept { return exact ? size : topology.size(); }
  /// Of the ranks that must agree on a call.
  [[nodiscard]] const std::vector<RankDimension>& agreeing() const noexcept {
    return all_dimensions != nullptr ? *all_dimensions : dimensions;
  }
};

/// What an all-reduce makes of the ranks' values. Agreement::op has the same numbers.
enum class Op : int {
  sum = 0,
  mean = 1,
  mean_of_models = 5,   ///< uncompressed, whatever the tensor's codec
  mean_of_changes = 7,  ///< of how far models have moved
};
[[nodiscard]] constexpr bool is_mean(Op op) noexcept {
  return op != Op::sum;
}

}  // namespace gossamer
