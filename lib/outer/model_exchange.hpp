#pragma once

#include <optional>

#include "lib/gossip/gossip_choice.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/outer/gossip_state.hpp"
#include "lib/plan/plan.hpp"

namespace gossamer {

class MoveJournal;

/// The exchange that goss_mix makes. There is a subclass for each kind of gossip method.
class ModelExchange {
 public:
  virtual ~ModelExchange() = default;
  /// One round: replaces the model, in the tensor's own type, by the method's mix of this model and those of
  /// other ranks. A flush differs only where the exchange takes outer steps itself.
  virtual Task run(Call& call, const CallData& model, MixStep step) = 0;
  /// Whether the next run() takes MixMode::deferred. state() then has only the common model, which that run leaves
  /// alone.
  [[nodiscard]] virtual bool can_defer() const noexcept { return false; }
  /// Ends a deferred run() that has succeeded.
  virtual void commit() {}

  // Under late= an exchange goes on between two calls.
  /// Blocks until no exchange is under way. The call that applies the exchange hears of a failure. Not for the driving
  /// thread, and not during a call. It is due before the next two functions, before state(), and before the destructor.
  virtual void wait() {}
  /// Adds what a round between neighbours has changed, unless a call has applied that.
  virtual void add_late_round(MutableBytes /*model*/) const noexcept {}
  /// Forgets how the last exchange has ended, since the model or the state is replaced.
  virtual void forget_late_exchange() noexcept {}

  /// Null if rounds are all-reduces.
  [[nodiscard]] virtual Mixer* mixer() const noexcept { return nullptr; }
  /// Null unless the exchange has a CommonModel, and moves it by the outer optimiser. Otherwise Gossip does that.
  [[nodiscard]] virtual MoveJournal* journal() noexcept { return nullptr; }
  [[nodiscard]] virtual GossipState state() { return {}; }
  /// Where hosts mix: until the next round, state() has the memory of these elements in place of that of this rank's
  /// share. That round hands each value to the rank that mixes its element.
  virtual void hold(ElementRange /*elements*/) {}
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

}  // namespace gossamer
