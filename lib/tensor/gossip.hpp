#pragma once

#include <memory>
#include <optional>

#include "lib/gossip/exchange.hpp"
#include "lib/outer/model_exchange.hpp"
#include "lib/tensor/mixing_graph.hpp"

namespace gossamer {

class Fragments;

/// What a tensor knows of its gossip rounds even after it has forgotten its Gossip.
struct GossipRounds {
  /// Rounds have their own numbers in tags, because a failure may leave ranks with different numbers of collectives.
  std::uint64_t made = 0;
  /// This rank has compared its round with all its neighbours of any round, since it last loaded a state.
  bool are_compared = false;

  Tag next_tag(const Plan& plan) noexcept { return Tag::of_call(plan.id(), made++ % 63); }
};

/// The gossip rounds of a tensor.
class Gossip {
 public:
  /// Throws `argument` if the team's graph does not suit the gossip method. All arguments must outlive the calls.
  /// `outer` is the spec of the outer optimiser.
  Gossip(Plan& plan, GossipRounds& rounds, std::string_view outer);

  /// Makes the exchange of a call of goss_mix that is due. Then the outer optimiser, if there is one, makes its step.
  Task mix(Call& call, const CallData& model, MixStep step);

  /// Says that `model` replaces the model of the last round, and is no step of the training.
  void go_on_from(MutableBytes model) noexcept;

  /// Null unless fragments= or late= is set under mixing=mean.
  [[nodiscard]] Fragments* fragments() const noexcept;
  /// See ModelExchange.
  void wait() { exchange_->wait(); }
  void add_late_round(MutableBytes model) const noexcept { exchange_->add_late_round(model); }
  void forget_late_exchange() noexcept { exchange_->forget_late_exchange(); }
  [[nodiscard]] bool can_defer() const noexcept { return exchange_->can_defer(); }
  void hold(ElementRange elements) { exchange_->hold(elements); }
  void commit() { exchange_->commit(); }
  [[nodiscard]] Mixer* mixer() const noexcept { return exchange_->mixer(); }
  [[nodiscard]] MoveJournal* journal() const noexcept { return exchange_->journal(); }
  [[nodiscard]] std::optional<std::uint64_t> missing_since(int rank) const { return exchange_->missing_since(rank); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;

  // What goes into goss_tensor_save.
  /// Hash of all that decides with whom this rank exchanges what. Only common memory is of use under another hash.
  [[nodiscard]] std::uint64_t graph() const;
  /// Whether the state has something of certain neighbours, and ranks at other positions would bring other neighbours.
  [[nodiscard]] bool depends_on_positions() const;
  [[nodiscard]] GossipState state();

 private:
  /// Hash of the method, the graph, the outer optimiser, and whether the communicator survives failures.
  [[nodiscard]] std::uint32_t fingerprint() const;
  Task compare_rounds(Call& call);

  Plan& plan_;
  GossipRounds& rounds_;
  std::unique_ptr<ModelExchange> exchange_;
  std::optional<CommonModel> common_;  // for an outer optimiser after an exchange that takes no outer steps itself
};

}  // namespace gossamer
