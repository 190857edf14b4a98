#include "lib/communicator/steps/newcomer.hpp"

#include <cstring>

#include "lib/team/team_builder.hpp"
#include "lib/tensor/checkpoint.hpp"
#include "lib/tensor/fragments.hpp"

namespace gossamer {

using group::LocalNode;

namespace {

std::uint64_t checksum_of_common_models(const Communicator& comm) {
  std::uint64_t sum = 0;
  for (const TensorSlot* const slot : comm.tensors().registered()) {
    if (const MoveJournal* const journal = slot->tensor->journal()) sum += journal->checksum();
  }
  return sum;
}

bool reaches_all_members(LocalNode& node) {
  const auto is_reached = [&](group::NodeId member) {
    const auto link = node.links().all().find(member);
    return link != node.links().all().end() && link->second.reach() == group::Reach::alive;
  };
  return !node.known_members().empty() && std::ranges::all_of(node.known_members(), is_reached);
}

}  // namespace

std::unique_ptr<Team> team_of_one(Config config, std::shared_ptr<group::NodeListener> listener) {
  const auto copy = [](void*, const void* mine, void* all, std::size_t bytes) {
    std::memcpy(all, mine, bytes);
    return 0;
  };
  config.trace.clear();
  const std::unique_ptr<Bootstrap> alone = callback_bootstrap({0, 1, copy, nullptr});
  alone->listener = std::move(listener);
  return build_team(*alone, [&] { return config; });
}

bool Newcomer::has_reset_tensors() const {
  return common_models_ && common_models_ != checksum_of_common_models(comm_);
}

/// `seconds` have passed since the last call. A connection may fail for a while because a member is dying, or a link is
/// down.
void Newcomer::mind_obstacle(const std::string& obstacle, double seconds) {
  constexpr double kWarningSeconds = 2;
  constexpr std::string_view kCure = "; interface= must name a network that all members share";
  const double before = blocked_seconds_;
  const double now = blocked_seconds_ = obstacle.empty() ? 0 : before + seconds;
  if (now > config_.timeout_seconds) fail(Status::system, "this process cannot join: ", obstacle, kCure);
  if (before <= kWarningSeconds && now > kWarningSeconds) {
    Log(-1, config_.log).warn("this process cannot join yet: ", obstacle, kCure);
  }
}

/// Asks to join until `is_over`. The members may be in a long step: while all of them answer, this process is more
/// patient.
void Newcomer::await_members(FunctionRef<bool(LocalNode&)> is_over) {
  constexpr double kRequestSeconds = 0.05;
  constexpr double kSearchSeconds = 1;
  constexpr double kWhileAllAnswer = 10;  // times the timeout
  double waited = 0;                      // since the last bytes of chunks
  Clock::time_point searched = Clock::now();
  std::uint64_t bytes = 0;
  do {
    mind_obstacle(node_.look([](LocalNode& node) { return node.obstacle(); }), kRequestSeconds);
    const bool all_answer = node_.with([&](LocalNode& node) {
      if (!node.refusal().empty()) fail(Status::mismatch, "this process cannot join: ", node.refusal());
      node.expect_group();
      node.ask_to_join(request_);
      if (const std::uint64_t now = node.bytes_taken_in(); std::exchange(bytes, now) != now) waited = 0;
      return reaches_all_members(node);
    });
    const double most = config_.timeout_seconds * (all_answer ? kWhileAllAnswer : 1);
    waited += kRequestSeconds;
    if (waited > most) {
      const std::string missing = node_.look([](LocalNode& node) { return node.missing_link(); });
      fail(Status::timeout, "this process has not been let in within ", most, " s: ",
           all_answer ? "the members end no step, or are as many as can be"
                      : "it must reach every member, and looks for them at " + node_.seeds().words(),
           missing.empty() ? "" : "; ", missing);
    }
    if (!all_answer && seconds_since(searched) > kSearchSeconds) {
      node_.search_again(Log(-1, config_.log));
      searched = Clock::now();
    }
  } while (!node_.wait(kRequestSeconds, is_over));
}

/// Takes the chunks of a state that is newer than this process's, which then holds none until it has written them.
bool Newcomer::take_state(LocalNode& node, std::vector<group::SnapshotChunk>& chunks) {
  const group::TransferId transfer = node.chunk_inbox().transfer();
  if (transfer == transfer_) return false;
  std::optional<std::vector<group::SnapshotChunk>> all = node.chunk_inbox().take(transfer.step);
  if (!all) return false;
  chunks = std::move(*all);
  node.ballots().hold(std::nullopt);
  return true;
}

/// A newcomer has registered its tensors alone, and may have chosen other codecs than the members have.
void Newcomer::restore_tensors(std::span<const CarriedTensor> carried) {
  const std::vector<TensorSlot*> slots = comm_.tensors().registered();
  const auto codec_of = [](const TensorSlot* slot) { return slot->tensor->plan().registered_codec(); };
  if (std::ranges::equal(carried, slots, {}, &CarriedTensor::codec, codec_of)) {
    for (std::size_t i = 0; i < slots.size(); ++i) Checkpoint(*slots[i]->tensor).restore(carried[i].state);
  } else {
    comm_.change_team(team_of_one(config_, node_.listener()), carried);
  }
  for (const TensorSlot* const slot : slots) {
    Fragments* const parts = slot->tensor->fragments();
    if (parts != nullptr && parts->owed()) parts->owe_as_newcomer(parts->owed());
  }
}

/// Notes that the chunks have brought this process to the beginning of their step.
void Newcomer::arrive(std::span<group::SnapshotChunk> chunks) {
  transfer_ = chunks.front().transfer;
  request_.step = chunks.front().step;
  request_.holds = false;
  is_awaited_ = chunks.front().is_awaited;
  lacks_followup_ = chunks.front().has_followup;
  members_ = static_cast<int>(chunks.size());
  if (chunks.front().tensors) restore_tensors(StateTransfer::tensors_in(chunks, comm_));
}

/// Returns the chunks that lead to `step`, or nothing if the transfer has become void.
std::optional<std::vector<group::SnapshotChunk>> Newcomer::await_chunks(std::uint64_t step) {
  std::optional<std::vector<group::SnapshotChunk>> chunks;
  await_members([&](LocalNode& node) {
    if (node.chunk_inbox().transfer() != transfer_ || node.is_out()) return true;
    chunks = node.chunk_inbox().take(step);
    return chunks.has_value();
  });
  if (!chunks) request_.step.reset();
  return chunks;
}

void Newcomer::await_followup() {
  if (const auto chunks = await_chunks(*request_.step + 1)) kept_.write(*chunks, KeptMemory::Blocks::small);
}

std::optional<std::uint64_t> Newcomer::begin_step() {
  if (std::exchange(lacks_followup_, false)) await_followup();
  for (;;) {
    request_.holds = is_awaited_;
    std::vector<group::SnapshotChunk> chunks;
    bool is_decided = false;
    await_members([&](LocalNode& node) {
      is_decided = node.is_member() || node.is_out();
      const bool follows = request_.step && !is_awaited_ && node.chunk_inbox().transfer() == transfer_;
      return is_decided || follows || take_state(node, chunks);
    });
    if (is_decided) return std::nullopt;
    if (chunks.empty()) return request_.step;
    kept_.write(chunks, KeptMemory::Blocks::all);
    arrive(chunks);
    Log(-1, config_.log).info("has the ", kept_.bytes(), " bytes of the state before step ", chunks.front().step);
  }
}

/// Without results the step is void: the next one begins with a new state.
bool Newcomer::end_step(StepLog& log) {
  std::optional<std::vector<group::SnapshotChunk>> chunks = await_chunks(*request_.step + 1);
  common_models_.reset();
  if (!chunks) return true;
  try {
    const auto [results, checksums] = StateTransfer::results_in(*chunks);
    log.take_results(results, checksums);
    arrive(*chunks);
    common_models_ = checksum_of_common_models(comm_);
  } catch (const Error& error) {
    if (error.status() != Status::corrupt) throw;
    Log(-1, config_.log).info("cannot follow the members, who will wait instead: ", error.what());
    request_.can_follow = false;
    return false;
  }
  return true;
}

}  // namespace gossamer
