#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "lib/gossip/exchange.hpp"
#include "lib/tensor/common_model.hpp"
#include "lib/tensor/mixing_graph.hpp"

namespace gossamer {

class Fragments;
class MoveJournal;

/// The exchange that goss_mix makes. There is a subclass for each kind of gossip method.
class ModelExchange {
 public:
  virtual ~ModelExchange() = default;
  /// One round: replaces the model, in the tensor's own type, by the method's mix of this model and those of
  /// other ranks. A flush differs only where the exchange takes outer steps itself.
  virtual Task run(Call& call, const CallData& model, MixStep step) = 0;
  /// Whether the next run() takes MixMode::deferred. state() is then a single span, which that run leaves alone.
  [[nodiscard]] virtual bool can_defer() const noexcept { return false; }
  /// Ends a deferred run() that has succeeded.
  virtual void commit() {}
  /// Null if rounds are all-reduces.
  [[nodiscard]] virtual Mixer* mixer() const noexcept { return nullptr; }
  /// Null unless the exchange has a CommonModel, and moves it by the outer optimiser. Otherwise Gossip does that.
  [[nodiscard]] virtual MoveJournal* journal() noexcept { return nullptr; }
  /// The memory that is saved with the tensor.
  [[nodiscard]] virtual std::vector<std::span<float>> state() {
    return mixer() != nullptr ? mixer()->state() : std::vector<std::span<float>>();
  }
  /// The first round that was made without the failed neighbour `rank`; empty if there is none.
  [[nodiscard]] virtual std::optional<std::uint64_t> missing_since(int /*rank*/) const { return std::nullopt; }
  [[nodiscard]] virtual std::size_t memory_bytes() const noexcept = 0;
};

/// The elements that a mix touches. See goss_mix_ranges().
struct MixRanges {
  ElementRange read;
  ElementRange written;
  ElementRange corrected;
};

/// What a tensor knows of its gossip rounds even after it has forgotten its Gossip.
struct GossipRounds {
  /// Rounds have their own numbers in tags, because a failure may leave ranks with different numbers of collectives.
  std::uint64_t made = 0;
  /// This rank has compared its round with all its neighbours of any round, since it last loaded a state.
  bool are_compared = false;
};

/// The gossip rounds of a tensor.
class Gossip {
 public:
  /// Throws `argument` if the team's graph does not suit the gossip method. All arguments must outlive the calls.
  /// `outer` is the spec of the outer optimiser.
  Gossip(Plan& plan, GossipRounds& rounds, std::string_view outer);

  /// Makes the exchange of a call of goss_mix that is due. Then the outer optimiser, if there is one, makes its step.
  Task mix(Call& call, const CallData& model, MixStep step);

  /// Null without fragments= and late=.
  [[nodiscard]] Fragments* fragments() const noexcept;
  /// See ModelExchange.
  [[nodiscard]] bool can_defer() const noexcept { return exchange_->can_defer(); }
  void commit() { exchange_->commit(); }
  [[nodiscard]] Mixer* mixer() const noexcept { return exchange_->mixer(); }
  [[nodiscard]] MoveJournal* journal() const noexcept { return exchange_->journal(); }
  [[nodiscard]] std::optional<std::uint64_t> missing_since(int rank) const { return exchange_->missing_since(rank); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;

  // What goes into goss_tensor_save.
  /// Hash of the method, the graph, the outer optimiser, the turns of fragments, and whether the communicator survives
  /// failures. State that was saved under one fingerprint is of no use under another.
  [[nodiscard]] std::uint32_t fingerprint() const noexcept { return fingerprint_of(plan_.team(), outer_); }
  static std::uint32_t fingerprint_of(const Team& team, std::string_view outer) noexcept;
  /// Whether the state has more than all ranks have in common.
  [[nodiscard]] bool has_own_state() const { return mixer() != nullptr || exchange_->state().size() > 1; }
  /// The same, and where gossip is between hosts also which share of the model this rank mixes, and with whom.
  [[nodiscard]] std::uint32_t state_fingerprint() const;
  [[nodiscard]] std::vector<std::span<float>> state();

 private:
  Task compare_rounds(Call& call);
  Tag next_round_tag() noexcept { return Tag::of_call(Tag::id_of(plan_.name()), rounds_.made++ % 63); }

  Plan& plan_;
  GossipRounds& rounds_;
  std::string_view outer_;
  std::unique_ptr<ModelExchange> exchange_;
  std::optional<CommonModel> common_;  // for an outer optimiser after an exchange that takes no outer steps itself
};

}  // namespace gossamer
