#include "lib/communicator/steps/newcomer.hpp"

#include <cassert>
#include <cstring>

#include "lib/checkpoint/load.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/team/team_builder.hpp"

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
  return common_models_ && common_models_ != checksum_of_common_models(*training_.comm);
}

/// `seconds` have passed since the last call. A connection may fail for a while because a member is dying, or a link is
/// down.
void Newcomer::mind_obstacle(const std::string& obstacle, double seconds) {
  constexpr double kWarningSeconds = 2;
  constexpr std::string_view kCure = "; interface= must name a network that all members share";
  const double before = blocked_seconds_;
  const double now = blocked_seconds_ = obstacle.empty() ? 0 : before + seconds;
  if (now > training_.config.timeout_seconds) fail(Status::system, "this process cannot join: ", obstacle, kCure);
  if (before <= kWarningSeconds && now > kWarningSeconds) {
    Log(-1, training_.config.log).warn("this process cannot join yet: ", obstacle, kCure);
  }
}

std::string Newcomer::whom_it_awaits(std::uint64_t bytes_done, std::uint64_t bytes_to_come) const {
  const auto megabytes = [](std::uint64_t bytes) { return fixed(static_cast<double>(bytes) / 1e6, 1); };
  if (bytes_to_come > 0) {
    return sentence("the members' state: ", megabytes(bytes_done), " of ", megabytes(bytes_done + bytes_to_come),
                    " MB have come");
  }
  return node_->look([&](LocalNode& node) {
    if (node.newcomer().reaches_all_members()) return sentence("the members to end a step, and to let this process in");
    const std::string missing = node.newcomer().missing_link();
    return sentence("an answer of every member, and looks for them at ", node_->where_it_looks(),
                    missing.empty() ? "" : "; ", missing);
  });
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
  const std::uint64_t before = node_->look([](LocalNode& node) { return node.newcomer().bytes_taken_in(); });
  std::uint64_t to_come = 0;
  wait_.begin();
  do {
    mind_obstacle(node_->look([](LocalNode& node) { return node.newcomer().obstacle(); }), kRequestSeconds);
    const bool all_answer = node_->with([&](LocalNode& node) {
      node.newcomer().ask_to_join(request_);
      node.expect_group();
      if (const std::uint64_t now = node.newcomer().bytes_taken_in(); std::exchange(bytes, now) != now) waited = 0;
      to_come = node.newcomer().bytes_to_come();
      return node.newcomer().reaches_all_members();
    });
    const std::uint64_t done = bytes - std::min(bytes, before);
    wait_.remind([&] { return whom_it_awaits(done, to_come); });
    const double most = training_.config.timeout_seconds * (all_answer ? kWhileAllAnswer : 1);
    waited += kRequestSeconds;
    if (waited > most) {
      const std::string missing = node_->look([](LocalNode& node) { return node.newcomer().missing_link(); });
      fail(Status::timeout, "this process has not been let in within ", most, " s: ",
           all_answer ? "the members end no step, or are as many as can be"
                      : "it must reach every member, and looks for them at " + node_->where_it_looks(),
           missing.empty() ? "" : "; ", missing);
    }
    if (!all_answer && seconds_since(searched) > kSearchSeconds) {
      node_->search_again(Log(-1, training_.config.log));
      searched = Clock::now();
    }
  } while (!node_->wait(kRequestSeconds, is_over));
}

/// Whether this process has the state before a step that the members make without waiting for it.
bool Newcomer::follows(LocalNode& node) const {
  return request_.step && !is_awaited_ && node.newcomer().inbox().transfer() == transfer_ && !node.is_member() &&
         !node.is_out();
}

/// Takes the chunks of a snapshot that is newer than this process's, which then holds none until it has written them.
bool Newcomer::take_snapshot(LocalNode& node, Chunks& chunks) const {
  group::ChunkInbox& inbox = node.newcomer().inbox();
  if (inbox.transfer() == transfer_) return false;
  std::optional<Chunks> all = inbox.take(inbox.transfer().step);
  if (!all) return false;
  chunks = std::move(*all);
  node.newcomer().withdraw_state();
  return true;
}

/// A newcomer has registered its tensors alone, and may have chosen other codecs than the members have.
void Newcomer::restore_tensors(std::span<const CarriedTensor> carried) {
  const std::vector<TensorSlot*> slots = training_.comm->tensors().registered();
  const auto codec_of = [](const TensorSlot* slot) { return slot->tensor->plan().registered_codec(); };
  if (std::ranges::equal(carried, slots, {}, &CarriedTensor::codec, codec_of)) {
    for (std::size_t i = 0; i < slots.size(); ++i) restore_state(*slots[i]->tensor, carried[i].state);
  } else {
    training_.comm->change_team(team_of_one(training_.config, node_->listener()), carried);
  }
  for (const TensorSlot* const slot : slots) {
    Fragments* const parts = slot->tensor->fragments();
    if (parts != nullptr && parts->owed()) parts->owe_as_newcomer(parts->owed());
  }
}

/// Notes that the chunks have brought this process to the beginning of their step.
void Newcomer::arrive(Chunks& chunks) {
  transfer_ = chunks.front().transfer;
  request_.step = chunks.front().step;
  request_.holds = false;
  is_awaited_ = chunks.front().is_awaited;
  lacks_followup_ = is_awaited_ && chunks.front().has_followup;
  members_ = static_cast<int>(chunks.size());
  if (!chunks.front().tensors) return;
  training_.lists.set_lists_of_members(*training_.comm, StateTransfer::lists_in(chunks));
  restore_tensors(StateTransfer::tensors_in(chunks, *training_.comm));
}

/// Returns the chunks that lead to the next step, or nothing if the transfer has become void.
std::optional<Newcomer::Chunks> Newcomer::await_next_chunks() {
  assert(request_.step && !request_.holds);
  std::optional<Chunks> chunks;
  await_members([&](LocalNode& node) {
    if (node.newcomer().inbox().transfer() != transfer_ || node.is_out()) return true;
    chunks = node.newcomer().inbox().take(*request_.step + 1);
    return chunks.has_value();
  });
  if (!chunks) request_.step.reset();
  return chunks;
}

Newcomer::Outcome Newcomer::join() {
  common_models_.reset();  // A snapshot replaces them.
  if (std::exchange(lacks_followup_, false)) {
    if (const auto chunks = await_next_chunks()) training_.kept.write(*chunks, KeptMemory::Blocks::small);
  }
  for (;;) {
    request_.holds = is_awaited_;
    Chunks chunks;
    std::optional<Outcome> outcome;
    await_members([&](LocalNode& node) {
      if (node.is_out()) outcome = Outcome::left_out;
      if (node.is_member()) outcome = Outcome::let_in;
      if (follows(node)) outcome = Outcome::can_follow;
      return outcome || take_snapshot(node, chunks);
    });
    if (outcome) return *outcome;
    training_.kept.write(chunks, KeptMemory::Blocks::all);
    arrive(chunks);
    Log(-1, training_.config.log)
        .info("has the ", training_.kept.bytes(), " bytes of the state before step ", chunks.front().step);
  }
}

/// The request tells the members how far this process has come.
std::optional<std::uint64_t> Newcomer::begin_step() {
  bool goes_on = false;
  if (is_awaited_) return std::nullopt;
  await_members([&](LocalNode& node) {
    goes_on = follows(node);
    return true;
  });
  return goes_on ? request_.step : std::nullopt;
}

/// Without results the step is void: the next one begins with a new snapshot.
bool Newcomer::end_step() {
  std::optional<Chunks> chunks = await_next_chunks();
  common_models_.reset();
  training_.exchanged_between_steps.clear();
  if (!chunks) {
    training_.log.restore();
    return true;
  }
  try {
    const auto [results, checksums] = StateTransfer::results_in(*chunks);
    training_.log.take_results(results, checksums);
    arrive(*chunks);
    common_models_ = checksum_of_common_models(*training_.comm);
  } catch (const Error& error) {
    if (error.status() != Status::corrupt) throw;
    Log(-1, training_.config.log).info("cannot follow the members, who will wait instead: ", error.what());
    request_.can_follow = false;
    training_.log.restore();
    return false;
  }
  return true;
}

}  // namespace gossamer
