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

/// Returns false if the transfer is void.
bool ShareInbox::follow(TransferId transfer) {
  if (has_overflowed_ || transfer < transfer_) return false;
  if (transfer != transfer_) *this = ShareInbox();
  transfer_ = transfer;
  return true;
}

bool ShareInbox::make_room(std::size_t bytes, std::size_t kept_bytes) {
  const std::size_t most = kept_bytes + spare_memory();
  bytes_ += bytes;
  if (bytes <= most && bytes_ <= most) return true;
  has_overflowed_ = true;
  assemblies_.clear();
  shares_.clear();
  chunks_.clear();
  return false;
}

void ShareInbox::add(Share share, std::size_t kept_bytes) {
  if (share.rank >= share.ranks || share.ranks > kMostMembers || !follow(share.transfer)) return;
  if (!make_room(bytes_of(share), kept_bytes)) {
    if (share.step == transfer_.step) expect_spare_memory(bytes_ - kept_bytes, "the members' shares");
  } else if (share.is_chunk) {
    chunks_[share.step].push_back(std::move(share));
  } else {
    shares_[share.step].insert_or_assign(share.rank, std::move(share));
  }
}

void ShareInbox::add(Parcel parcel, std::size_t kept_bytes) {
  if (parcel.rank >= kMostMembers || !follow(parcel.transfer)) return;
  Assembly& assembly = assemblies_[parcel.rank];
  const std::uint64_t number = parcel.number;
  if (number < assembly.next || assembly.early.contains(number)) return;
  if (!make_room(kBookkeeping + parcel.bytes.size(), kept_bytes)) return;
  parcel.newcomers = Names();
  assembly.early.emplace(number, std::move(parcel));
  for (Share& share : assemble(assembly, kept_bytes)) add(std::move(share), kept_bytes);
}

/// Returns the shares that have become complete.
std::vector<Share> ShareInbox::assemble(Assembly& assembly, std::size_t kept_bytes) {
  std::vector<Share> complete;
  while (const auto entry = assembly.early.extract(assembly.next)) {
    const Parcel& parcel = entry.mapped();
    if (assembly.rest == 0) {
      if (!make_room(parcel.rest, kept_bytes)) return {};
      assembly.share.reserve(parcel.bytes.size() + parcel.rest);
    } else if (parcel.rest < assembly.rest && parcel.bytes.size() == assembly.rest - parcel.rest) {
      bytes_ -= parcel.bytes.size();
    } else {
      fail(Status::corrupt, "a parcel that does not continue its share");
    }
    bytes_ -= kBookkeeping;
    ++assembly.next;
    assembly.rest = parcel.rest;
    append_bytes(assembly.share, parcel.bytes);
    if (assembly.rest > 0) continue;
    bytes_ -= assembly.share.size();
    complete.push_back(unpack<Share>(std::exchange(assembly.share, {})));
  }
  return complete;
}

std::vector<std::uint64_t> ShareInbox::parcels() const {
  std::vector<std::uint64_t> counts(assemblies_.empty() ? 0 : assemblies_.rbegin()->first + 1);
  for (const auto& [rank, assembly] : assemblies_) counts[rank] = assembly.next;
  return counts;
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

std::vector<Blob> ShareInbox::take_chunks(std::uint64_t step) {
  std::vector<Blob> all;
  for (Share& chunk : chunks_[step]) {
    bytes_ -= bytes_of(chunk);
    all.push_back(std::move(chunk.bytes));
  }
  chunks_.erase(step);
  return all;
}

}  // namespace gossamer::group
