#pragma once

#include <map>
#include <optional>
#include <vector>

#include "lib/membership/group/messages.hpp"
#include "net/spare_memory.hpp"

namespace gossamer::group {

/// The shares that a newcomer has got, of the newest transfer.
class ShareInbox {
 public:
  /// The shares may take spare_memory() besides `kept_bytes`. Throws `memory` if those of the state alone exceed that.
  void add(Share share, std::size_t kept_bytes) {
    if (has_overflowed_ || share.transfer < transfer_ || share.rank >= share.ranks || share.ranks > kMostMembers)
      return;
    if (share.transfer != transfer_) *this = ShareInbox();
    transfer_ = share.transfer;
    const std::size_t beyond = std::max(bytes_ + bytes_of(share), kept_bytes) - kept_bytes;
    if (share.step == transfer_.step) expect_spare_memory(beyond, "the members' shares");
    has_overflowed_ = beyond > spare_memory();
    if (has_overflowed_) {
      chunks_.clear();
      return shares_.clear();
    }
    bytes_ += bytes_of(share);
    if (share.is_chunk) return chunks_[share.step].push_back(std::move(share));
    shares_[share.step].insert_or_assign(share.rank, std::move(share));
  }
  /// Whether the sums of later steps have piled up beyond the limit. No share is kept then.
  [[nodiscard]] bool has_overflowed() const noexcept { return has_overflowed_; }
  [[nodiscard]] const TransferId& transfer() const noexcept { return transfer_; }
  /// The shares of all members for this step, in rank order, once they are all here.
  std::optional<std::vector<Share>> take(std::uint64_t step) {
    const auto found = shares_.find(step);
    if (found == shares_.end()) return std::nullopt;
    const auto counts_these = [&](const auto& each) { return each.second.ranks == found->second.size(); };
    if (!std::ranges::all_of(found->second, counts_these)) return std::nullopt;
    std::vector<Share> all;
    for (auto& [rank, share] : found->second) {
      bytes_ -= bytes_of(share);
      all.push_back(std::move(share));
    }
    shares_.erase(found);
    return all;
  }
  /// Returns the bytes of the chunks that belong to the shares which take() has returned.
  std::vector<Blob> take_chunks(std::uint64_t step) {
    std::vector<Blob> all;
    for (Share& chunk : chunks_[step]) {
      bytes_ -= bytes_of(chunk);
      all.push_back(std::move(chunk.bytes));
    }
    chunks_.erase(step);
    return all;
  }

 private:
  static std::size_t bytes_of(const Share& share) noexcept {
    constexpr std::size_t kBookkeeping = 256;
    std::size_t bytes = kBookkeeping + share.bytes.size();
    if (!share.tensors) return bytes;
    for (const HandedTensor& tensor : *share.tensors) bytes += kBookkeeping + tensor.codec.size() + tensor.state.size();
    return bytes;
  }

  TransferId transfer_;
  std::size_t bytes_ = 0;
  bool has_overflowed_ = false;
  std::map<std::uint64_t, std::map<std::uint32_t, Share>> shares_;  // by step and rank
  std::map<std::uint64_t, std::vector<Share>> chunks_;              // by step
};

}  // namespace gossamer::group
