#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <vector>

/// A group whose members come and go: on_failure=shrink.
namespace gossamer::group {

/// Of a process, at random. A process that returns to the group has a new one.
using Name = std::uint64_t;

constexpr std::size_t kMostMembers = 256;
/// A process has lines to so many members, newcomers and processes that have just gone.
constexpr std::size_t kMostLines = 4 * kMostMembers;

/// A set of names, ascending.
class Names {
 public:
  Names() = default;
  explicit Names(std::vector<Name> names) : names_(std::move(names)) {
    std::ranges::sort(names_);
    names_.erase(std::unique(names_.begin(), names_.end()), names_.end());
  }

  [[nodiscard]] bool contains(Name name) const noexcept { return std::ranges::binary_search(names_, name); }
  [[nodiscard]] bool empty() const noexcept { return names_.empty(); }
  [[nodiscard]] std::size_t size() const noexcept { return names_.size(); }
  [[nodiscard]] auto begin() const noexcept { return names_.begin(); }
  [[nodiscard]] auto end() const noexcept { return names_.end(); }

  void insert(Name name) {
    if (!contains(name)) names_.insert(std::ranges::lower_bound(names_, name), name);
  }
  void erase(Name name) { std::erase(names_, name); }
  void clear() noexcept { names_.clear(); }

  bool operator==(const Names&) const = default;
  friend Names operator&(Names some, const Names& others) {
    std::erase_if(some.names_, [&](Name name) { return !others.contains(name); });
    return some;
  }
  friend Names operator-(Names some, const Names& others) {
    std::erase_if(some.names_, [&](Name name) { return others.contains(name); });
    return some;
  }
  friend Names operator|(Names some, const Names& others) {
    for (const Name name : others) some.insert(name);
    return some;
  }

 private:
  std::vector<Name> names_;
};

/// Who belongs to the group. Members change only by a new view, on which those of the last one vote.
struct View {
  std::uint64_t number = 0;   ///< from 1; 0: no view
  std::vector<Name> members;  ///< in rank order
  std::uint64_t step = 0;     ///< the first that these members make
  std::uint64_t batch = 0;    ///< of rank 0 in that step
  /// Newcomers that have ended no step as members before `step`. Never all members.
  Names on_probation{};
  /// Those who were on probation in the last view, and are no members now because that view has made no sums.
  Names dropped{};

  /// −1 for a process that is no member.
  [[nodiscard]] int rank_of(Name name) const noexcept {
    const auto place = std::ranges::find(members, name);
    return place == members.end() ? -1 : static_cast<int>(place - members.begin());
  }
  /// The batch of rank 0 in a step from `step` on. The other ranks have the following ones.
  [[nodiscard]] std::uint64_t first_batch(std::uint64_t of_step) const noexcept {
    return batch + (of_step - step) * members.size();
  }
  /// The next view may have so many members. The old members stay the majority, unless there is only one.
  [[nodiscard]] std::size_t most_with_newcomers() const noexcept {
    return std::min(std::max<std::size_t>(2 * members.size() - 1, 2), kMostMembers);
  }
  /// Returns the likely next view if the members wait for these newcomers before `next_step`. The members keep their
  /// batches of that step. The newcomers get the following batches, which no view gives out: see Promise::free_batch.
  [[nodiscard]] View forecast(std::uint64_t next_step, const Names& admitted) const {
    View next{number + 1, members, next_step, first_batch(next_step)};
    for (const Name newcomer : admitted) {
      if (next.members.size() < most_with_newcomers()) next.members.push_back(newcomer);
    }
    return next;
  }
  /// Whether a team that was built for this view or forecast serves the other view, too.
  [[nodiscard]] bool has_team_of(const View& other) const noexcept {
    return number == other.number && members == other.members;
  }
  bool operator==(const View&) const = default;
};

}  // namespace gossamer::group
