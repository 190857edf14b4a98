#pragma once

#include <memory>
#include <optional>

#include "lib/communicator/steps/state_transfer.hpp"

namespace gossamer {

/// A newcomer has this team until it is let in. The team opens no port of its own.
std::unique_ptr<Team> team_of_one(Config config, std::shared_ptr<group::NodeListener> listener);

/// The steps of a process that is no member. The process asks to join, receives the members' StateTransfer, and follows
/// their steps until they let it in. All functions block, and throw Error.
class Newcomer {
 public:
  /// All references must outlive the use of this object. Without `can_follow` the members wait for this process.
  Newcomer(group::NodeThread& node, const Config& config, KeptMemory& kept, Communicator& comm, bool can_follow)
      : node_(node), config_(config), kept_(kept), comm_(comm), request_{.step = {}, .can_follow = can_follow} {}

  /// Returns the number of the step to follow. Returns nothing once this process is a member, or has been left out.
  std::optional<std::uint64_t> begin_step();
  /// Writes the members' results for the calls in the log. Returns false if the results do not fit these calls.
  [[nodiscard]] bool end_step(StepLog& log);

  /// Whether the program has changed a common model since the last step, as a reset for new weights does.
  [[nodiscard]] bool has_reset_tensors() const;
  [[nodiscard]] bool can_follow() const noexcept { return request_.can_follow; }
  /// So many members have sent the last chunks.
  [[nodiscard]] int members() const noexcept { return members_; }

 private:
  void mind_obstacle(const std::string& obstacle, double seconds);
  void await_members(FunctionRef<bool(group::LocalNode&)> is_over);
  bool take_state(group::LocalNode& node, std::vector<group::SnapshotChunk>& chunks);
  void restore_tensors(std::span<const CarriedTensor> carried);
  void arrive(std::span<group::SnapshotChunk> chunks);
  std::optional<std::vector<group::SnapshotChunk>> await_chunks(std::uint64_t step);
  void await_followup();

  group::NodeThread& node_;
  const Config& config_;
  KeptMemory& kept_;
  Communicator& comm_;
  group::JoinRequest request_;
  group::TransferId transfer_;  // This process has the state of that transfer.
  int members_ = 0;
  bool is_awaited_ = false;                     // See SnapshotChunk::is_awaited.
  bool lacks_followup_ = false;                 // See SnapshotChunk::has_followup.
  std::optional<std::uint64_t> common_models_;  // They had this checksum after the last followed step.
  double blocked_seconds_ = 0;                  // A data connection has failed for so long.
};

}  // namespace gossamer
