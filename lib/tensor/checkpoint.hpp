#pragma once

#include "lib/state/saved_state.hpp"
#include "lib/tensor/gossip_format.hpp"
#include "lib/tensor/state_part.hpp"

namespace gossamer {

/// Saves and restores all that a tensor remembers: its part of the sums' state, and the memory of its gossip. The first
/// tensor of a bucket also has the gossip of the bucket's vector. Make an object for each use, between the tensor's
/// calls.
class Checkpoint {
 public:
  /// Seals the tensor's bucket. Waits for a late exchange, unless a state can say that the exchange is owed.
  explicit Checkpoint(Tensor& tensor);

  [[nodiscard]] std::size_t bytes() const;
  void save(MutableBytes out) const;
  /// Takes a snapshot with room for the tensor's data, and without gossip's memory. The returned state refers to the
  /// snapshot.
  [[nodiscard]] SavedState snapshot(Snapshot& into) const;
  /// Completes such a state, which then refers to this second snapshot, too.
  void add_gossip(SavedState& state, Snapshot& into) const;
  /// Takes only what another rank may need: neither the residual, nor gossip's own parts, nor room for data.
  [[nodiscard]] SavedState snapshot_for_others(Snapshot& into) const;
  /// Restores a state, whoever has saved it and wherever the ranks were; see LoadedStates and CarriedResidual. Throws
  /// `mismatch` if the state is another tensor's, and then nothing has changed.
  void load(const SavedState& saved);
  /// Restores a state that was saved on another team, as this rank's own. Gossip with neighbours begins anew, and keeps
  /// only its common parts. `common` stands in for gossip's memory, unless it is null. Throws like load().
  void restore(const SavedState& saved, const CommonModel::State* common = nullptr);
  /// Restores the state of a new tensor.
  void reset();

 private:
  using Origin = SavedState::Origin;
  /// What the gossip of a saved state is to this tensor.
  enum class GossipFit {
    none,        ///< The state has nothing of use, and the gossip begins anew.
    own,         ///< The tensor takes all parts.
    other_rank,  ///< The tensor takes the common parts, and forgets its residuals.
    other_team,  ///< The gossip begins anew, with the common parts.
  };

  [[nodiscard]] SavedState::Header header() const;
  [[nodiscard]] Origin origin() const;
  [[nodiscard]] std::size_t residual_floats() const noexcept;
  void write_residual(ByteWriter& writer) const;
  [[nodiscard]] bool saves_all_elements() const noexcept;
  [[nodiscard]] std::vector<std::span<float>> codec_memory() const;
  [[nodiscard]] GossipState gossip_state() const;
  [[nodiscard]] Origin origin_of(const SavedState& saved) const;
  void take_mailbox(const SavedState& saved, const Origin& from);
  void take_progress(const SavedState& saved);
  void take_codec_memory(const SavedState& saved, const Origin& from) const;
  void take_residual(const SavedState& saved, const Origin& from, bool adds) const;
  [[nodiscard]] GossipFit fit_of_gossip(const SavedState& saved, const Origin& from) const;
  [[noreturn]] void refuse_gossip(const Origin& from, bool is_of_other_rank) const;
  GossipFit prepare_gossip_for(const SavedState& saved, const Origin& from);
  void take_gossip(const SavedState& saved, const Origin& from, GossipFit fit) const;
  void restore_gossip(const SavedState& saved, const Origin& from) const;

  Tensor& tensor_;
  const Team& team_;
  StatePart part_;
  Tensor& mixed_;  // The checkpoint has the gossip of this tensor.
};

}  // namespace gossamer
