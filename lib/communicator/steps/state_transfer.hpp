#pragma once

#include <limits>
#include <map>

#include "lib/communicator/steps/training.hpp"
#include "lib/membership/group/node_thread.hpp"

namespace gossamer {

/// A member's part in bringing newcomers up to date. Each member sends its chunk of the kept memory, and then of the
/// results of every step, by which the newcomer follows the group. When it has caught up, or will not, the members wait
/// for it, and add the states of their tensors.
class StateTransfer {
 public:
  /// Before a step: sends the kept memory to newcomers that are new among the invited.
  void begin_step(group::NodeThread& node, const group::GroupStatus& now, Training& training);
  /// Ends the transfers of earlier views, and those to newcomers that some member has lost.
  void drop_uninvited(const group::GroupStatus& now);
  [[nodiscard]] bool any() const noexcept { return !receivers_.empty(); }
  struct Moment {
    std::uint64_t step;
    std::size_t state_bytes;  ///< The kept memory has this size.
    bool can_be_followed;     ///< The step's calls allow that.
    bool owes_exchange;       ///< A late exchange is under way.
  };
  /// When this member has all sums of a step: the newcomers for whom it would wait. A new view voids all transfers, so
  /// those who are ready wait some steps for the others.
  [[nodiscard]] group::NodeIds ready(const std::map<group::NodeId, group::JoinRequest>& requests, const Moment& moment);
  /// When the step has ended: sends its results to those who are still invited.
  void end_step(group::NodeThread& node, const group::GroupStatus& now, const StepLog::Results& results,
                const Training& training);

  struct JoinedResults {
    Blob bytes;
    std::vector<std::uint64_t> checksums;  ///< by rank
  };
  /// Joins the members' chunks of a step's results. Throws `corrupt` if they do not belong together.
  static JoinedResults results_in(std::span<const group::SnapshotChunk> chunks);
  /// Returns the members' ArrayLists::lists_of_members(), from chunks that have tensors. Throws `corrupt`.
  static std::vector<ArrayLists::Description> lists_in(std::span<const group::SnapshotChunk> chunks);
  /// Returns the codecs and states of all tensors. The states refer to the chunks. Throws `corrupt`.
  static std::vector<CarriedTensor> tensors_in(std::span<group::SnapshotChunk> chunks, const Communicator& comm);

 private:
  struct Receiver {
    group::TransferId transfer;
    std::size_t result_bytes = 0;  // of all members, so far
    std::uint64_t least_lag = std::numeric_limits<std::uint64_t>::max();
    std::uint64_t gained_at = 0;  // the step in which the lag has last shrunk
  };
  /// The newcomers of one transfer get the same chunks.
  using Audiences = std::map<group::TransferId, group::NodeIds>;

  [[nodiscard]] Audiences audiences() const;
  [[nodiscard]] static bool is_ready(Receiver& receiver, const group::JoinRequest& request, const Moment& moment);
  void send(group::NodeThread& node, Audiences::value_type audience, const group::GroupStatus& now, Blob bytes,
            const Training& training);

  std::map<group::NodeId, Receiver> receivers_;
  Audiences lacking_followup_;
  std::uint64_t put_off_ = 0;  // steps for which newcomers have been ready while others were not
  bool has_awaited_exchange_ = false;
};

}  // namespace gossamer
