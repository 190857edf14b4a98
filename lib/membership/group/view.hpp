#pragma once

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <vector>

/// A group whose members come and go: on_failure=shrink.
namespace gossamer::group {

/// Of a process, at random. A process that returns to the group has a new one.
using NodeId = std::uint64_t;

constexpr std::size_t kMostMembers = 256;
/// A process has control links to so many members, newcomers and processes that have just gone.
constexpr std::size_t kMostLinks = 4 * kMostMembers;

/// A set of ids, ascending.
class NodeIds {
 public:
  NodeIds() = default;
  explicit NodeIds(std::vector<NodeId> ids) : ids_(std::move(ids)) {
    std::ranges::sort(ids_);
    ids_.erase(std::unique(ids_.begin(), ids_.end()), ids_.end());
  }

  [[nodiscard]] bool contains(NodeId id) const noexcept { return std::ranges::binary_search(ids_, id); }
  [[nodiscard]] bool empty() const noexcept { return ids_.empty(); }
  [[nodiscard]] std::size_t size() const noexcept { return ids_.size(); }
  [[nodiscard]] auto begin() const noexcept { return ids_.begin(); }
  [[nodiscard]] auto end() const noexcept { return ids_.end(); }

  void insert(NodeId id) {
    if (!contains(id)) ids_.insert(std::ranges::lower_bound(ids_, id), id);
  }
  void erase(NodeId id) { std::erase(ids_, id); }
  void clear() noexcept { ids_.clear(); }

  bool operator==(const NodeIds&) const = default;
  friend NodeIds operator&(NodeIds some, const NodeIds& others) {
    std::erase_if(some.ids_, [&](NodeId id) { return !others.contains(id); });
    return some;
  }
  friend NodeIds operator-(NodeIds some, const NodeIds& others) {
    std::erase_if(some.ids_, [&](NodeId id) { return others.contains(id); });
    return some;
  }
  friend NodeIds operator|(NodeIds some, const NodeIds& others) {
    for (const NodeId id : others) some.insert(id);
    return some;
  }

 private:
  std::vector<NodeId> ids_;
};

/// What a process knows of its control link to another.
enum class Reach {
  alive,
  lost,  ///< messages may be missing, even if the control link comes back
  dead   ///< proven: the other will never vote again
};

/// Who belongs to the group. Members change only by a new view, on which those of the last one vote.
struct View {
  std::uint64_t number = 0;     ///< from 1; 0: no view
  std::vector<NodeId> members;  ///< in rank order
  std::uint64_t step = 0;       ///< the first that these members make
  std::uint64_t batch = 0;      ///< of rank 0 in that step
  /// Newcomers that have ended no step as members before `step`. Never all members.
  NodeIds on_probation{};
  /// Those who were on probation in the last view, and are no members now because that view has made no sums.
  NodeIds dropped{};

  /// −1 for a process that is no member.
  [[nodiscard]] int rank_of(NodeId id) const noexcept {
    const auto place = std::ranges::find(members, id);
    return place == members.end() ? -1 : static_cast<int>(place - members.begin());
  }
  /// The batch of rank 0 in a step from `step` on. The other ranks have the following ones.
  [[nodiscard]] std::uint64_t first_batch(std::uint64_t of_member) const noexcept {
    return batch + (of_member - step) * members.size();
  }
  bool operator==(const View&) const = default;
};

}  // namespace gossamer::group
