#pragma once

#include "base/long_wait.hpp"
#include "lib/communicator/steps/state_transfer.hpp"
#include "lib/communicator/steps/training.hpp"

namespace gossamer {

/// A newcomer has this team until it is let in. The team opens no listener of its own.
std::unique_ptr<Team> team_of_one(Config config, std::shared_ptr<group::NodeListener> listener);

/// The steps of a process that is no member. The process asks to join, receives the members' StateTransfer, and follows
/// their steps until they let it in. Functions may block, and throw Error.
class Newcomer {
 public:
  enum class Outcome { can_follow, let_in, left_out };

  /// `training` must outlive the newcomer. Without `can_follow` the members wait for this process.
  Newcomer(std::unique_ptr<group::NodeThread> node, Training& training, bool can_follow) noexcept
      : node_(std::move(node)), training_(training), request_{.step = {}, .can_follow = can_follow} {}

  [[nodiscard]] group::NodeThread& node() const noexcept { return *node_; }
  /// The newcomer is of no use afterwards.
  [[nodiscard]] std::unique_ptr<group::NodeThread> release_node() noexcept { return std::move(node_); }
  /// Takes snapshots, until the members go on from one of them, or have voted on this process.
  Outcome join();
  /// Returns the number of the step to follow, or nothing if join() is due.
  std::optional<std::uint64_t> begin_step();
  /// Writes the members' results for the step's calls. Returns false if the results do not fit these calls.
  [[nodiscard]] bool end_step();

  /// Whether the program has changed a common model since the last step, as a reset for new weights does.
  [[nodiscard]] bool has_reset_tensors() const;
  [[nodiscard]] bool can_follow() const noexcept { return request_.can_follow; }
  /// So many members have sent the last chunks.
  [[nodiscard]] int members() const noexcept { return members_; }

 private:
  using Chunks = std::vector<group::SnapshotChunk>;

  void mind_obstacle(const std::string& obstacle, double seconds);
  void await_members(FunctionRef<bool(group::LocalNode&)> is_over);
  [[nodiscard]] std::string whom_it_awaits(std::uint64_t bytes_done, std::uint64_t bytes_to_come) const;
  [[nodiscard]] bool follows(group::LocalNode& node) const;
  bool take_snapshot(group::LocalNode& node, Chunks& chunks) const;
  void restore_tensors(std::span<const CarriedTensor> carried);
  void arrive(Chunks& chunks);
  std::optional<Chunks> await_next_chunks();

  std::unique_ptr<group::NodeThread> node_;
  Training& training_;
  group::JoinRequest request_;  // It holds a step only while the members wait for this process.
  group::TransferId transfer_;  // If request_ has a step, the state comes from this transfer.
  int members_ = 0;
  bool is_awaited_ = false;                     // See SnapshotChunk::is_awaited.
  bool lacks_followup_ = false;                 // See SnapshotChunk::has_followup.
  std::optional<std::uint64_t> common_models_;  // They had this checksum after the last followed step.
  double blocked_seconds_ = 0;                  // A data connection has failed for so long.
  LongWait wait_{Log(-1, training_.config.log), training_.config.timeout_seconds};
};

}  // namespace gossamer
