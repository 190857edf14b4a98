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
  bool operator==(const View&) const = default;
};

}  // namespace gossamer::group
