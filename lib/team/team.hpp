#pragma once

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/cores.hpp"
#include "base/threads.hpp"
#include "lib/collectives/shortcuts.hpp"
#include "lib/config/codec_choice.hpp"
#include "lib/config/config.hpp"
#include "lib/engine/engine.hpp"
#include "lib/engine/trace.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "lib/host/host_mixing.hpp"
#include "lib/host/host_ranks.hpp"
#include "lib/team/gpu_group.hpp"
#include "lib/team/link_memory.hpp"
#include "lib/team/observations.hpp"
#include "net/fork.hpp"

namespace gossamer {

class Carrier;
namespace group {
class NodeListener;
}

/// One set of connected ranks. build_team() fills the fields, and afterwards the ranks never change: when members come
/// or go, the communicator gets another team. Any thread may call the member functions.
class Team {
 public:
  Team(Config configuration, int own_rank, int ranks);
  ~Team() { disconnect(); }
  Team(Team&&) = delete;

  /// Says farewell to the neighbours, and destroys the engine and the endpoint.
  void disconnect() noexcept;

  /// Throws the failure that has ended the team, if there is one.
  void expect_working() const;
  /// Reads the news of failures, and returns the failure that has ended the team.
  [[nodiscard]] std::optional<Failure> failure() const;
  /// Logs the new failures that the team survives, since no call returns them.
  void log_survived_failures() const;

  /// Rank 0 logs the warning, unless `warnings` has it.
  void warn_once(std::string text) const;
  /// Says that a tensor of `count` values in device memory is summed without kernels. Each reason is given once, and
  /// names its cure. Small tensors cause no warning.
  void warn_of_copy(std::string_view tensor, std::size_t count, std::string_view reason) const;
  void warn_of_shared_memory(std::string_view tensor, std::size_t count) const;

  /// Under Config::finishes_at_start nothing moves between the program's calls. A rank might then wait in MPI for a
  /// rank that waits for this job. So the caller of a non-blocking call does the job at once.
  void finish_at_start(Job& job) const;
  /// Waits for the job while other ranks answer, and otherwise ends the team.
  void abandon(Job& job) const noexcept;

  [[nodiscard]] bool sums_by_nccl() const noexcept {
    return !dimensions.empty() && dimensions.front().summed_by == SummedBy::nccl;
  }
  /// Whether this rank reaches other hosts by TCP, unless UCX's own variables say otherwise. Simulated hosts count.
  [[nodiscard]] bool has_tcp_between_hosts() const;
  [[nodiscard]] bool is_on_this_host(int other) const noexcept;
  /// All ranks to which this rank sends messages, in ascending order.
  [[nodiscard]] std::vector<int> neighbours() const;
  /// This rank's row and column of the mixing matrix in a round of goss_mix.
  [[nodiscard]] Neighbourhood mixing(std::uint64_t round) const {
    return host_mixing ? host_mixing->at(round) : graph_of_ranks().at(rank, round);
  }
  /// The graph of goss_mix between ranks. It is `topology`, unless the configuration has a Config::mix_graph.
  [[nodiscard]] const Topology& graph_of_ranks() const;
  /// The graph of goss_mix. Its vertices are ranks, or hosts.
  [[nodiscard]] const Topology& mixing_graph() const { return host_mixing ? host_mixing->hosts() : graph_of_ranks(); }
  /// The ranks with which this rank exchanges the messages of goss_mix.
  [[nodiscard]] std::vector<int> mixing_peers() const;
  /// Whether the team has those connections from its start. Otherwise the first goss_mix makes them.
  [[nodiscard]] bool is_connected_to_mix() const noexcept { return config.mixes || config.mix_graph.empty(); }
  /// The rounds of goss_mix after which the mixing matrices repeat.
  [[nodiscard]] std::uint64_t mixing_period() const { return mixing_graph().period(); }
  [[nodiscard]] double spectral_gap() const {
    return host_mixing ? host_mixing->spectral_gap() : graph_of_ranks().spectral_gap();
  }
  /// The lines of goss_comm_describe that come before the tensors.
  [[nodiscard]] std::string describe() const;

  Config config;  ///< It gets a secret that rank 0 has drawn, and never changes afterwards.
  GossipChoice gossip = config.gossip();
  const int rank;
  const int size;
  const Log log;

  std::vector<Place> places;
  Cores cores = Cores::usable();
  std::size_t ranks_on_cores = 0;         ///< The ranks that share these cores, including this rank.
  std::string links_text;                 ///< The measured links in words; empty if none were measured.
  LinkMemory link_memory;                 ///< The next team need not measure these links.
  std::optional<CodecCosts> codec_costs;  ///< Only under codec=auto.

  std::unique_ptr<Topology> topology;
  std::vector<RankDimension> dimensions;
  std::vector<int> owners;  ///< All ranks, in the order of their records in a gather.
  Shortcuts shortcuts;
  std::optional<OuterRule> neighbours_rule;   ///< The rule of outer= between neighbours, as the graph bears it.
  bool has_rdma = false;                      ///< This rank reaches some rank by RDMA.
  bool lacks_rdma = false;                    ///< Some ranks do without RDMA, and rank 0 has warned of that.
  mutable std::vector<std::string> warnings;  ///< Rank 0 of this team or of an earlier one has given these.

  std::unique_ptr<FailureDetector> failure_detector;  ///< Null between threads, and over a carrier.
  ForkGuard fork_guard;
  std::unique_ptr<Trace> trace;
  std::shared_ptr<Observations> observations = std::make_shared<Observations>();
  std::optional<Threads> threads;

  std::shared_ptr<Sleeper> sleeper = std::make_shared<Sleeper>();
  mutable SharedArrays arrays;
  std::unique_ptr<HostRanks> host;        ///< Null unless the ranks of some host sum in shared memory.
  std::optional<HostMixing> host_mixing;  ///< Empty if gossip goes between all ranks.
  std::unique_ptr<Nccl> nccl;             ///< Null unless sums_by_nccl().
  std::unique_ptr<GpuGroup> gpus;

  std::shared_ptr<Carrier> carrier;               ///< See Bootstrap::carrier.
  std::shared_ptr<group::NodeListener> listener;  ///< See Bootstrap::listener.
  /// See Bootstrap::tls_seconds. The next team goes on counting.
  std::shared_ptr<std::atomic<double>> tls_seconds = std::make_shared<std::atomic<double>>();
  MessageMemory message_memory;
  std::unique_ptr<Endpoint> endpoint;
  std::string device;  ///< See Bootstrap::device().
  mutable bool reaches_proxies = false;
  mutable std::atomic<bool> reaches_mixing_peers = false;
  /// Only connect_further() uses these two fields. Each endpoint passes on to the endpoint before.
  mutable std::vector<int> further_peers;
  mutable std::vector<std::unique_ptr<Endpoint>> further_endpoints;
  std::unique_ptr<Engine> engine;

 private:
  friend class TeamCall;

  [[nodiscard]] std::vector<int> ranks_cut_off() const;

  mutable std::mutex graph_mutex_;
  mutable std::unique_ptr<Topology> mix_graph_;  // graph_mutex_ guards it. Most programs never need it.

  // Order of memory: these two publish no data, and need no order.
  mutable std::atomic<bool> has_warned_at_start_{false};
  mutable std::atomic<bool> has_stalled_at_start_{false};
  mutable std::mutex team_call_mutex_;  // A TeamCall holds this mutex, and counts itself in the next field.
  mutable std::uint64_t team_calls_ = 0;
  mutable std::mutex mutex_;  // This mutex guards the next fields.
  mutable std::size_t logged_failures_ = 0;
  mutable std::vector<std::string> reasons_for_copies_;
};

}  // namespace gossamer
