#include "lib/bootstrap/rendezvous_children.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "net/round_trip.hpp"
#include "net/spare_memory.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

/// Appends the child's frames. Returns whether the child has gone.
bool read_child(RendezvousChildren::Child& child, std::size_t most_bytes, std::vector<Frame>& frames) {
  try {
    while (std::optional<Frame> frame = child.stream.next()) {
      child.bytes += sizeof(Frame) + frame->payload.size();
      if (child.bytes > most_bytes) return true;
      child.has_sent_all |= frame->kind == wire::last_blobs;
      frames.push_back(std::move(*frame));
    }
  } catch (const Error&) {
    return true;
  }
  return child.stream.ended();
}

}  // namespace

std::size_t RendezvousChildren::largest_frame() const noexcept {
  const auto most_ranks = static_cast<std::size_t>(rendezvous_.is_star() ? 1 : rendezvous_.size);
  return std::min(most_ranks * (sizeof(wire::BlobHead) + wire::kLargestBlob), spare_memory());
}

void RendezvousChildren::add(Child child) {
  child.stream.accept_up_to(largest_frame());
  children_.push_back(std::move(child));
}

std::vector<Frame> RendezvousChildren::read() {
  std::vector<Frame> frames;
  const std::size_t most_bytes = largest_frame() + wire::kLargestBlob;  // The second part is for news.
  children_.remove_if([&](Child& child) {
    if (!read_child(child, most_bytes, frames)) return false;
    has_lost_packets_ |= repeats_in_vain(child.stream.fd());
    frames.push_back({wire::left, blob_with(wire::Left{child.seat, rendezvous_.rank})});
    return true;
  });
  return frames;
}

void RendezvousChildren::add_to(std::vector<pollfd>& ready) {
  for (Child& child : children_) ready.push_back(wire::flushed(child.stream));
}

bool RendezvousChildren::have_sent_all() const noexcept {
  return std::ranges::all_of(children_, &Child::has_sent_all);
}

bool RendezvousChildren::loses_packets() const noexcept {
  return has_lost_packets_ ||
         std::ranges::any_of(children_, [](const Child& each) { return repeats_in_vain(each.stream.fd()); });
}

void RendezvousChildren::tell(wire::Kind kind) {
  for (Child& child : children_) child.stream.send(kind, {});
}

void RendezvousChildren::deliver(Bytes result, int exchange) {
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  for (Child& child : children_) {
    child.has_sent_all = false;
    child.bytes = 0;
    child.stream.send(wire::result, result);
  }
  for (;;) {
    std::vector<pollfd> ready;
    std::vector<int> slow;
    for (Child& child : children_) {
      child.stream.flush();
      if (!child.stream.wants_write()) continue;
      ready.push_back({child.stream.fd(), POLLOUT, 0});
      slow.push_back(child.rank);
    }
    if (slow.empty()) return;
    if (deadline.expired()) rendezvous_.fail_for_late(slow, "take the result of", exchange);
    wire::wait_a_moment(ready, deadline);
  }
}

void RendezvousChildren::dismiss(const Error& error) {
  for (Child& child : children_) {
    wire::send_failure(child.stream, error);
    if (!child.stream.wants_write()) shutdown(child.stream.fd(), SHUT_WR);
  }
  // To close a socket with unread input resets the connection, which may destroy the message on its way. So this reads
  // on until the children have closed their ends, but not for long: some may be busy elsewhere.
  const Deadline deadline = Deadline::in(wire::kGraceSeconds);
  for (read(); !children_.empty() && !deadline.expired(); read()) {
    std::vector<pollfd> ready;
    add_to(ready);
    wait_for(ready, deadline.remaining_seconds());
  }
  children_.clear();
}

}  // namespace gossamer
