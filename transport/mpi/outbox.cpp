#include "transport/mpi/outbox.hpp"

#include <algorithm>
#include <utility>

namespace gossamer::mpi {

void Outbox::add(std::uint64_t tag, Bytes data, Transfer& transfer) {
  if (spare_.empty()) spare_.emplace_back();
  spare_.front() = {&transfer, {.tag = tag, .length = data.size()}, data};
  queued_.splice(queued_.end(), spare_, spare_.begin());
  make_pending(transfer, peer_, nullptr);
  transfer.bytes = data.size();
}

void Outbox::flush() {
  while (!queued_.empty() && started_ - ended_ < kWindow) {
    Send& send = queued_.front();
    send.next.bytes = std::min<std::uint64_t>(piece_bytes_, send.next.length - send.next.offset);
    packets_.send(peer_, send.next, send.data.subspan(send.next.offset, send.next.bytes));
    send.next.offset += send.next.bytes;
    const bool is_last = send.next.offset == send.next.length;
    ending_[started_++ % kWindow] = is_last ? send.transfer : nullptr;
    if (is_last) spare_.splice(spare_.begin(), queued_, queued_.begin());
  }
}

void Outbox::on_sent() {
  if (Transfer* const transfer = std::exchange(ending_[ended_++ % kWindow], nullptr)) {
    settle_and_notify(*transfer, Status::ok, transfer->bytes);
  }
  flush();
}

void Outbox::abandon(const Transfer& transfer) noexcept {
  std::ranges::replace(ending_, &transfer, nullptr);
  queued_.remove_if([&](const Send& send) { return send.transfer == &transfer; });
}

bool Outbox::fail_all(Status status) noexcept {
  bool has_any = !queued_.empty();
  for (Transfer*& transfer : ending_) {
    if (transfer == nullptr) continue;
    settle_and_notify(*std::exchange(transfer, nullptr), status, 0);
    has_any = true;
  }
  for (const Send& send : queued_) settle_and_notify(*send.transfer, status, 0);
  queued_.clear();
  return has_any;
}

}  // namespace gossamer::mpi
