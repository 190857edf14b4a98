#pragma once

#include <array>
#include <cstring>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "lib/collectives/call_header.hpp"
#include "lib/engine/call.hpp"
#include "lib/team/team.hpp"

namespace gossamer {

/// One blocking collective call whose messages belong to no registered tensor. All ranks must make such calls in the
/// same order, and a rank makes one at a time. The functions throw Error.
class TeamCall {
 public:
  /// Waits for other threads' calls. Throws if the team has failed.
  TeamCall(const Team& team, CallHeader::Kind kind);
  /// The registration of a single tensor goes by the tensor's name, and so may come in any order.
  TeamCall(const Team& team, const std::string& tensor);

  /// Returns if all ranks make the same kind of call: nothing if their arguments have the same bytes, and otherwise the
  /// arguments of all ranks, by rank.
  ///
  /// A rank that cannot make the call passes a `refusal`, and throws it when the others have heard of it. The others
  /// throw "rank R " + `trouble` with the refusal's status. Without `trouble` they throw `argument`.
  template <typename Arguments>
  std::vector<Arguments> differences(const Arguments& mine, const std::optional<Error>& refusal = {},
                                     std::string_view trouble = {}) {
    static_assert(sizeof(Arguments) <= sizeof(Entry::arguments));
    Entry entry;
    std::memcpy(entry.arguments.data(), &mine, sizeof mine);
    const std::vector<Entry> entries = compare_entries(entry, refusal, trouble);
    std::vector<Arguments> all;
    all.reserve(entries.size());
    for (const Entry& each : entries) all.push_back(ByteReader(each.arguments).get<Arguments>());
    return all;
  }
  /// Like differences(), but always returns the arguments of all ranks.
  template <typename Arguments>
  std::vector<Arguments> compare(const Arguments& mine, const std::optional<Error>& refusal = {},
                                 std::string_view trouble = {}) {
    std::vector<Arguments> all = differences(mine, refusal, trouble);
    all.resize(static_cast<std::size_t>(team_.size), mine);
    return all;
  }
  /// Returns when all ranks have come. A barrier compares nothing.
  void wait_for_all();

  // The next functions are for ranks that have compared their calls.

  /// Returns the records of all ranks, by rank.
  template <typename Record>
  std::vector<Record> gather(const Record& mine) {
    std::vector<Record> all(static_cast<std::size_t>(team_.size));
    gather(std::as_bytes(std::span(&mine, 1)), sizeof mine,
           [&](std::size_t rank, Bytes record) { all[rank] = ByteReader(record).get<Record>(); });
    return all;
  }
  /// Pads `mine` to `each` bytes, and calls take(rank, bytes) for every rank.
  void gather(Bytes mine, std::size_t each, FunctionRef<void(std::size_t, Bytes)> take);
  void broadcast(MutableBytes data, int root);
  /// Runs a coroutine of call(), and waits for it.
  void run(Task body);
  /// Makes this call the rank's last, before any message is sent. The call then matches only the last calls of other
  /// ranks, and ends this rank's team if no rank answers for so long. Ranks that go on hear nothing of that.
  void make_last(double patience_seconds) noexcept;
  [[nodiscard]] Call& call() noexcept { return call_; }

  [[nodiscard]] const Team& team() const noexcept { return team_; }
  [[nodiscard]] const Traffic& traffic() const noexcept { return call_.traffic; }

 private:
  struct Entry {
    CallHeader header;
    std::array<std::byte, 24> arguments{};
  };

  std::vector<Entry> compare_entries(Entry mine, const std::optional<Error>& refusal, std::string_view trouble);
  bool are_all_alike(Bytes mine);
  [[nodiscard]] Tag next_tag() const noexcept;

  const Team& team_;
  std::unique_lock<std::mutex> one_at_a_time_;
  CallHeader::Kind kind_;
  Call call_;
  std::optional<double> patience_seconds_;
};

/// Runs `work`, and returns what it throws: see current_error().
std::optional<Error> error_of(FunctionRef<void()> work);

}  // namespace gossamer
