#include "lib/membership/group/share_inbox.hpp"

#include "net/spare_memory.hpp"

namespace gossamer::group {
namespace {

constexpr std::size_t kBookkeeping = 256;  // bytes

std::size_t bytes_of(const Share& share) noexcept {
  std::size_t bytes = kBookkeeping + share.bytes.size();
  if (!share.tensors) return bytes;
  for (const HandedTensor& tensor : *share.tensors) bytes += kBookkeeping + tensor.codec.size() + tensor.state.size();
  return bytes;
}

}  // namespace

void ShareInbox::add(Share share, std::size_t kept_bytes) {
  if (share.rank >= share.ranks || share.ranks > kMostMembers || has_overflowed_ || share.transfer < transfer_) return;
  if (share.transfer != transfer_) *this = ShareInbox();
  transfer_ = share.transfer;
  bytes_ += bytes_of(share);
  if (bytes_ > kept_bytes + spare_memory()) {
    has_overflowed_ = true;
    shares_.clear();
    if (share.step == transfer_.step) expect_spare_memory(bytes_ - kept_bytes, "the members' shares");
  } else {
    shares_[share.step].insert_or_assign(share.rank, std::move(share));
  }
}

std::optional<std::vector<Share>> ShareInbox::take(std::uint64_t step) {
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

}  // namespace gossamer::group
