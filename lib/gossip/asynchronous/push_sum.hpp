#pragma once

#include <deque>
#include <optional>

#include "lib/engine/buffer.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/gossip/weight_ledger.hpp"

namespace gossamer {

/// Push-sum without rounds: ranks send each other shares of their models' mass.
///
/// Every rank has a weight w, at first 1. A push sends every out-neighbour j the share a_ji of the mass, that is the
/// model and the weight a_ji·w, which the sender then lacks. A pull makes the model the mean, by weight, of itself and
/// the models that have arrived. The weights of all ranks and of all messages under way always sum to the number of
/// ranks.
///
/// A rank answers each message that it has taken with an empty one, a credit. Until the credit comes, the sender keeps
/// that neighbour's share: so no messages pile up, and no mass is lost. It also keeps the share of a neighbour that has
/// failed; only a message that was under way to the neighbour is lost.
///
/// With bounded staleness a pull waits until every in-neighbour has made at least as many pushes as this rank, less the
/// bound. Each message says how many pushes its sender has made; where the credit is missing, a notice of 16 bytes says
/// it instead. The rank with the fewest pushes never waits, so ranks that push equally often never wait for each other
/// in a circle.
///
/// Under staleness=auto the bound is 1, but the caller of the pull does the waiting, and gives up after a while. A
/// neighbour that comes back after that need not catch up.
class AsynchronousPushSum final : public Asynchronous {
 public:
  explicit AsynchronousPushSum(const AsynchronousSetup& setup);

  void open() override;
  Task push(Call& call, Bytes model) override;
  Task pull(Call& call, MutableBytes model, int& messages) override;
  [[nodiscard]] bool awaits_neighbours(bool is_impatient) noexcept override;
  [[nodiscard]] bool has_messages() const noexcept override;
  void close() override;

  [[nodiscard]] const State& state() const noexcept override { return state_; }
  void restore(const State& state) noexcept override;
  [[nodiscard]] double weight() const noexcept override { return state_.weight; }
  [[nodiscard]] std::optional<double> given_to(int rank) const noexcept override { return ledger_.given_to(rank); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 private:
  /// Comes before the model in a message.
  struct Header {
    double share = 0;          ///< of weight; 0: this is a notice, and no model follows
    std::uint64_t pushes = 0;  ///< that the sender has made, this one included
  };
  struct Notice {
    explicit Notice(Engine& engine) : header(1, engine.memory()), flight(engine) {}
    MessageVector<Header> header;
    Flight flight;
  };
  /// The messages to one out-neighbour or from one in-neighbour, one at a time.
  struct Link {
    Link(Engine& engine, int neighbour, std::size_t model_bytes)
        : rank(neighbour), message(engine.memory(), sizeof(Header) + model_bytes), flight(engine), credit(engine) {}
    int rank;
    MessageBuffer message;
    Flight flight;
    Flight credit;
    std::deque<Notice> notices;  ///< to an out-neighbour; those that have arrived are used again
    std::uint64_t pushes = 0;    ///< of an in-neighbour, as far as this rank knows
    std::uint64_t forgiven = 0;  ///< pushes that an in-neighbour has missed while this rank went on without it
    bool is_left_behind = false;
    std::uint64_t notices_in_a_row = 0;  ///< to an out-neighbour
  };

  void receive(Link& link) const;
  Task send_notice(Call& call, Link& link);
  Task take(Call& call, Link& link, MutableBytes model, int& messages);
  void mix(const Link& link, double share, MutableBytes model);
  /// Whether a pull has to wait for this in-neighbour's pushes.
  [[nodiscard]] bool too_far_behind(const Link& link) const noexcept {
    return staleness_ && pushes_ > link.pushes && pushes_ - link.pushes > *staleness_;
  }

  const Engine& engine_;
  const Topology& topology_;
  int rank_;
  Tag messages_;
  Tag credits_;
  std::optional<std::uint64_t> staleness_;
  bool keeps_pace_;  // staleness=auto
  DType dtype_;
  std::size_t bytes_;  // of a model
  std::deque<Link> incoming_;
  std::deque<Link> outgoing_;
  State state_;
  std::uint64_t pushes_ = 0;  // since this object was made, whatever state is restored: neighbours compare these
  WeightLedger ledger_;
};

}  // namespace gossamer
