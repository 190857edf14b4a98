#include "transport/mpi/inbox.hpp"

#include <algorithm>
#include <utility>

namespace gossamer::mpi {

void Inbox::receive(std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  Entry* const early = early_.take(peer_, tag);
  Entry& entry = early != nullptr ? *early : new_entry(tag);
  entry.transfer = &transfer;
  entry.buffer = buffer;
  entry.is_early = false;
  make_pending(transfer, peer_, &entry);
  if (early == nullptr) return expected_.put(entry);
  if (entry.fits()) std::ranges::copy(entry.kept, buffer.begin());
  if (early == arriving_) return;
  settle(transfer, entry.fits() ? Status::ok : Status::corrupt, entry.fits() ? entry.length : 0);
  recycle(entry);
}

void Inbox::on_packet(const Head& head, Bytes piece) {
  if (head.offset == 0) begin_message(head);
  if (arriving_ == nullptr || head.offset != arriving_->arrived || piece.size() > arriving_->length - head.offset) {
    fail(Status::corrupt, "transport mpi: rank ", peer_, " has sent a piece that continues no message");
  }
  Entry& entry = *arriving_;
  if (entry.is_early) {
    entry.kept.reserve(entry.length);
    entry.kept.insert(entry.kept.end(), piece.begin(), piece.end());
  } else if (entry.transfer != nullptr && entry.fits()) {
    std::ranges::copy(piece, entry.buffer.subspan(entry.arrived).begin());
  }
  entry.arrived += piece.size();
  received_.bytes += piece.size();
  if (entry.arrived < entry.length) return;
  ++received_.messages;
  if (entry.is_early) {
    arriving_ = nullptr;
  } else {
    end_message(entry.fits() ? Status::ok : Status::corrupt);
  }
}

void Inbox::abandon(const Transfer& transfer) noexcept {
  Entry& entry = *static_cast<Entry*>(transfer.handle);
  entry.transfer = nullptr;
  if (&entry == arriving_) return;
  expected_.remove(entry);
  recycle(entry);
}

bool Inbox::fail_all(Status status) noexcept {
  bool has_any = arriving_ != nullptr && arriving_->transfer != nullptr;
  if (has_any) settle_and_notify(*std::exchange(arriving_->transfer, nullptr), status, 0);
  expected_.drain([&](Entry& entry) {
    settle_and_notify(*entry.transfer, status, 0);
    recycle(entry);
    has_any = true;
  });
  return has_any;
}

Inbox::Entry& Inbox::new_entry(std::uint64_t tag) {
  Entry& entry = unused_ != nullptr ? *std::exchange(unused_, unused_->next) : entries_.emplace_back();
  entry.sender = peer_;
  entry.tag = tag;
  return entry;
}

void Inbox::recycle(Entry& entry) noexcept {
  entry.transfer = nullptr;
  entry.is_early = false;
  entry.kept.clear();
  if (entry.kept.capacity() > kShortBytes) entry.kept = std::vector<std::byte>();
  entry.next = std::exchange(unused_, &entry);
}

void Inbox::begin_message(const Head& head) {
  if (arriving_ != nullptr) end_message(Status::peer);  // The peer has abandoned that message.
  arriving_ = expected_.take(peer_, head.tag);
  if (arriving_ == nullptr) {
    arriving_ = &new_entry(head.tag);
    arriving_->is_early = true;
    early_.put(*arriving_);
  }
  arriving_->length = head.length;
  arriving_->arrived = 0;
}

void Inbox::end_message(Status status) noexcept {
  Entry& entry = *std::exchange(arriving_, nullptr);
  if (entry.is_early) early_.remove(entry);
  if (entry.transfer != nullptr) settle_and_notify(*entry.transfer, status, status == Status::ok ? entry.length : 0);
  recycle(entry);
}

}  // namespace gossamer::mpi
