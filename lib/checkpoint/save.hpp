#pragma once

#include "lib/checkpoint/state.hpp"
#include "lib/tensor/state_part.hpp"

/// Describes what a tensor remembers, between its calls. Each function seals the tensor's bucket. It waits for a late
/// exchange, unless a state can say that the exchange is owed. A state refers to the tensor until the tensor's next
/// call, unless it is a snapshot.
namespace gossamer {

enum class GossipParts { common, all };

[[nodiscard]] SavedState state_of(Tensor& tensor);
/// The state without gossip's memory.
[[nodiscard]] SavedState state_of_sums(Tensor& tensor);
void add_gossip(SavedState& state, Tensor& tensor, GossipParts parts);

/// Like state_of_sums(), but the result refers to copies. The snapshot also gets room for the tensor's data.
[[nodiscard]] SavedState snapshot_of(Tensor& tensor, Snapshot& into);
/// Completes such a state, which then refers to this second snapshot, too.
void add_snapshot_of_gossip(SavedState& state, Tensor& tensor, Snapshot& into);

/// A hash of which ranks sum together before the codec sees anything. It is 0 if each rank compresses its own values.
[[nodiscard]] std::uint64_t placement_of(const Plan& plan) noexcept;
/// The elements that this rank's codec compresses.
[[nodiscard]] ElementRange compressed_elements(const Plan& plan) noexcept;

}  // namespace gossamer
