#include "lib/membership/group/chunk_inbox.hpp"

#include "net/spare_memory.hpp"

namespace gossamer::group {
namespace {

constexpr std::size_t kBookkeeping = 256;  // bytes

std::size_t bytes_of(const SnapshotChunk& chunk) noexcept {
  std::size_t bytes = kBookkeeping + chunk.bytes.size();
  if (!chunk.tensors) return bytes;
  for (const TensorSnapshot& tensor : *chunk.tensors) bytes += kBookkeeping + tensor.codec.size() + tensor.state.size();
  return bytes;
}

}  // namespace

void ChunkInbox::add(SnapshotChunk chunk, std::size_t kept_bytes) {
  if (chunk.rank >= chunk.ranks || chunk.ranks > kMostMembers || has_overflowed_ || chunk.transfer < transfer_) return;
  if (chunk.transfer != transfer_) *this = ChunkInbox();
  transfer_ = chunk.transfer;
  bytes_ += bytes_of(chunk);
  if (bytes_ > kept_bytes + spare_memory()) {
    has_overflowed_ = true;
    chunks_.clear();
    if (chunk.step == transfer_.step) expect_spare_memory(bytes_ - kept_bytes, "the members' shares");
  } else {
    chunks_[chunk.step].insert_or_assign(chunk.rank, std::move(chunk));
  }
}

std::optional<std::vector<SnapshotChunk>> ChunkInbox::take(std::uint64_t step) {
  const auto found = chunks_.find(step);
  if (found == chunks_.end()) return std::nullopt;
  const auto counts_these = [&](const auto& each) { return each.second.ranks == found->second.size(); };
  if (!std::ranges::all_of(found->second, counts_these)) return std::nullopt;
  std::vector<SnapshotChunk> all;
  for (auto& [rank, chunk] : found->second) {
    bytes_ -= bytes_of(chunk);
    all.push_back(std::move(chunk));
  }
  chunks_.erase(found);
  return all;
}

}  // namespace gossamer::group
