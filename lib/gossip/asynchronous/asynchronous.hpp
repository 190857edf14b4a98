#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "base/dtype.hpp"
#include "base/log.hpp"
#include "base/philox.hpp"
#include "lib/engine/call.hpp"
#include "lib/gossip/gossip_choice.hpp"
#include "topology/topology.hpp"

namespace gossamer {

/// Gossip without rounds: what goss_push and goss_pull do with one tensor. Only the driving thread opens,
/// pushes, pulls and closes.
class Asynchronous {
 public:
  /// What is saved with the tensor.
  struct State {
    double weight = 1;         ///< this rank's push-sum weight
    std::uint64_t pushes = 0;  ///< calls of push()
  };

  virtual ~Asynchronous() = default;

  /// Begins to receive; once, before the calls below.
  virtual void open() = 0;
  /// Sends `model`, or part of its mass, to neighbours. Waits for no other rank, except to learn whether a neighbour
  /// whose connection is lost has failed.
  virtual Task push(Call& call, Bytes model) = 0;
  /// Mixes into `model` what neighbours have sent. Sets `messages` to the number of models mixed in since the last
  /// pull.
  virtual Task pull(Call& call, MutableBytes model, int& messages) = 0;
  /// For methods that keep pace, after a pull: whether that pull should wait for more messages. Once `is_impatient`,
  /// this rank goes on without the neighbours that lag, until it hears from them again.
  [[nodiscard]] virtual bool awaits_neighbours(bool /*is_impatient*/) noexcept { return false; }
  /// Whether the next pull would take a message. Only for the driving thread.
  [[nodiscard]] virtual bool has_messages() const noexcept { return false; }
  /// For methods with partners, between calls: see goss_tensor_correct_drift().
  virtual void set_learning_rate(double /*rate*/) {}
  /// For methods with partners: this rank begins no exchange until its next push or pull, and tells all ranks that it
  /// waits for the next mean. Any thread.
  virtual void pause() noexcept {}
  /// For methods with partners, between calls: this rank's part of TrailingSteps::share_to_drop().
  virtual void write_trailing_summands(std::span<double> /*out*/) const {}
  /// The next pull will take back this share of the trailing steps.
  virtual void drop_trailing_steps(double /*share*/) {}
  /// Lets a rank reply that has made no push or pull.
  virtual void offer(Bytes /*model*/) {}
  /// Adds to `model` what the next pull will add.
  virtual void add_unpulled(MutableBytes /*model*/) const {}
  /// Gives up on all messages under way. No push or pull may follow.
  virtual void close() = 0;

  /// Whether this rank has a partner or an open invitation; false for methods without partners. Any thread.
  [[nodiscard]] virtual bool is_exchanging() const noexcept { return false; }
  [[nodiscard]] virtual const State& state() const noexcept = 0;
  /// Takes over a saved state, or a new one after a reset. Any thread, between calls.
  virtual void restore(const State& state) noexcept = 0;

  /// This rank's push-sum weight; 1 for methods without weights.
  [[nodiscard]] virtual double weight() const noexcept { return 1; }
  /// Push-sum weight that went to another rank and has not come back, since this object was made or restored; below 0
  /// if more came than went. Empty for methods without weights.
  [[nodiscard]] virtual std::optional<double> given_to(int /*rank*/) const noexcept { return std::nullopt; }

  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept = 0;
};

/// The arguments of make_asynchronous().
struct AsynchronousSetup {
  Engine& engine;
  const Topology& topology;  ///< outlives the object made
  const GossipChoice& gossip;
  const Shape& shape;
  Tag models;                               ///< of messages that carry models; nothing else has this tag
  Tag answers;                              ///< of the short messages beside these; nothing else has this tag
  RandomStream random;                      ///< this rank's own, for the choice of neighbours
  const std::atomic<std::uint32_t>& means;  ///< that the communicator has taken; outlives the object made
  Log log{0, LogLevel::error};
};

/// What the configured gossip method does without rounds: pairwise averages, or else push-sum. Throws `argument` if the
/// graph does not suit the method.
std::unique_ptr<Asynchronous> make_asynchronous(const AsynchronousSetup& setup);

/// All ranks that are this rank's neighbours in any round, ascending: the ranks that it receives from (`side` is
/// &Neighbourhood::in) or sends to (&Neighbourhood::out).
std::vector<int> neighbours_of(const Topology& topology, int rank, std::vector<Edge> Neighbourhood::*side);

}  // namespace gossamer
