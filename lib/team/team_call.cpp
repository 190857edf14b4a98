#include "lib/team/team_call.hpp"

#include <algorithm>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/collectives/record_merge.hpp"

namespace gossamer {

TeamCall::TeamCall(const Team& team, CallHeader::Kind kind)
    : team_(team), one_at_a_time_(team.team_call_mutex_), kind_(kind), call_(*team.engine, "") {
  team.expect_working();
  call_.begin(name_of(kind), next_tag());
}

TeamCall::TeamCall(const Team& team, const std::string& tensor)
    : team_(team), kind_(CallHeader::Kind::registration), call_(*team.engine, tensor) {
  team.expect_working();
  call_.begin("registration", Tag::of_call(Tag::id_of(tensor), 63));
}

/// A barrier's records are shorter than those of other calls, and must not be taken for them. So barriers have the tags
/// of a name that no C string can have.
Tag TeamCall::next_tag() const noexcept {
  const std::string_view name = kind_ == CallHeader::Kind::barrier ? std::string_view("\0", 1) : "";
  return Tag::of_call(Tag::id_of(name), team_.team_calls_++);
}

void TeamCall::make_last(double patience_seconds) noexcept {
  patience_seconds_ = patience_seconds;
  call_.tag = Tag::of_call(Tag::id_of(std::string_view("\0last", 5)), 0);
  team_.engine->keep_failures_private();
}

std::vector<TeamCall::Entry> TeamCall::compare_entries(Entry mine, const std::optional<Error>& refusal,
                                                       std::string_view trouble) {
  mine.header = CallHeader{.rank = team_.rank, .kind = kind_};
  if (refusal) mine.header.refusal = static_cast<std::uint8_t>(refusal->status());
  // A refusal is a part of the entry, and the rank is not.
  const auto but_rank = [](const Entry& entry) { return std::as_bytes(std::span(&entry, 1)).subspan(sizeof(int)); };
  const auto is_alike = [&](const Entry& theirs) { return std::ranges::equal(but_rank(theirs), but_rank(mine)); };
  const bool is_settled = merges_records(team_.owners.size()) && are_all_alike(but_rank(mine));
  std::vector<Entry> all = is_settled ? std::vector<Entry>() : gather(mine);
  if (std::ranges::all_of(all, is_alike)) all.clear();
  if (refusal) throw Error(*refusal);
  for (const Entry& each : all) {
    const CallHeader& theirs = each.header;
    if (theirs.refusal == 0) continue;
    const std::string what = trouble.empty() ? sentence("cannot make ", name_of(theirs.kind)) : std::string(trouble);
    throw OthersError(trouble.empty() ? Status::argument : static_cast<Status>(theirs.refusal),
                      sentence("rank ", theirs.rank, " ", what, "; its goss_last_error() says why"));
  }
  for (const Entry& each : all) expect_same_call(call_.name(), each.header, mine.header);
  return all;
}

/// A record has the bytes, and then a byte that says whether any rank has other bytes.
bool TeamCall::are_all_alike(Bytes mine) {
  MessageVector<> own(mine.size() + 1, team_.engine->memory());
  RecordMerge merge(team_.engine->memory(), team_.shortcuts.for_records(team_.dimensions), own.size());
  std::ranges::copy(mine, own.begin());
  const auto note_differences = [&](const std::vector<const std::byte*>& records) {
    for (const std::byte* const theirs : records) {
      own.back() |= std::equal(mine.begin(), mine.end(), theirs) ? theirs[mine.size()] : std::byte{1};
    }
  };
  run(merge.run(call_, {own, note_differences}));
  call_.all_joined();
  return own.back() == std::byte{0};
}

void TeamCall::wait_for_all() {
  if (merges_records(team_.owners.size())) {
    are_all_alike({});
  } else {
    gather({}, 1, [](std::size_t, Bytes) {});
  }
}

void TeamCall::gather(Bytes mine, std::size_t each, FunctionRef<void(std::size_t, Bytes)> take) {
  MessageVector<> records(team_.owners.size() * each, team_.engine->memory());
  std::ranges::copy(mine, &records[own_record(team_.dimensions) * each]);
  run(gather_records(call_, team_.shortcuts.for_records(team_.dimensions), Phase::agree, {records, each}));
  call_.all_joined();
  for (std::size_t i = 0; i < team_.owners.size(); ++i) {
    take(static_cast<std::size_t>(team_.owners[i]), Bytes(records).subspan(i * each, each));
  }
}

void TeamCall::run(Task body) {
  Engine& engine = *team_.engine;
  if (kind_ != CallHeader::Kind::report) {
    const TimeBlocked::Span blocked(team_.observations->blocked);
    return engine.run(call_, std::move(body));
  }
  Job job;
  engine.submit(job, call_, std::move(body), true);
  if (patience_seconds_) engine.wait_while_answered(job, *patience_seconds_);
  if (patience_seconds_ && !job.done) {
    engine.abort({team_.rank, Status::peer, sentence("rank ", team_.rank, " has destroyed its communicator")});
  }
  engine.wait(job);
  job.task = Task();
  if (job.status != Status::ok) throw Error(job.status, job.sentence);
}

void TeamCall::broadcast(MutableBytes data, int root) {
  if (data.empty()) return;
  call_.tag = next_tag();
  run(gossamer::broadcast(call_, team_.dimensions, digits_of(*team_.topology, root), data));
}

std::optional<Error> error_of(FunctionRef<void()> work) {
  try {
    work();
  } catch (...) {
    return current_error();
  }
  return std::nullopt;
}

}  // namespace gossamer
