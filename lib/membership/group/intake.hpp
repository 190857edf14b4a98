#pragma once

#include <map>
#include <optional>
#include <vector>

#include "lib/membership/group/messages.hpp"

namespace gossamer::group {

/// The shares that a newcomer has got, of the newest hand-over.
class Intake {
 public:
  void add(Share share) {
    if (share.feed < feed_ || share.rank >= share.ranks || share.ranks > kMostMembers) return;
    if (std::exchange(feed_, share.feed) != share.feed) shares_.clear();
    shares_[share.step].insert_or_assign(share.rank, std::move(share));
  }
  [[nodiscard]] const FeedId& feed() const noexcept { return feed_; }
  /// The shares of all members for this step, in rank order, once they are all here.
  std::optional<std::vector<Share>> take(std::uint64_t step) {
    const auto found = shares_.find(step);
    if (found == shares_.end() || found->second.size() != found->second.begin()->second.ranks) return std::nullopt;
    std::vector<Share> all;
    for (auto& [rank, share] : found->second) all.push_back(std::move(share));
    shares_.erase(found);
    return all;
  }

 private:
  FeedId feed_;
  std::map<std::uint64_t, std::map<std::uint32_t, Share>> shares_;  // by step and rank
};

}  // namespace gossamer::group
