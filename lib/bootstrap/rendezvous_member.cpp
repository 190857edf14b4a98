#include <algorithm>
#include <optional>
#include <utility>

#include "base/long_wait.hpp"
#include "lib/bootstrap/rendezvous_arrival.hpp"
#include "lib/bootstrap/speakers.hpp"
#include "net/round_trip.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

class MemberBootstrap final : public Bootstrap {
 public:
  MemberBootstrap(Rendezvous rendezvous, const Log& log)
      : rendezvous_(std::move(rendezvous)),
        log_(speakers_log(log, false, rendezvous_.size)),
        parent_(arrive_at(rendezvous_, log, children_)) {}
  [[nodiscard]] int rank() const noexcept override { return rendezvous_.rank; }
  [[nodiscard]] int size() const noexcept override { return rendezvous_.size; }
  std::vector<std::byte> allgather(Bytes mine) override;
  [[nodiscard]] std::string device() const override { return parent_.device; }
  [[nodiscard]] SocketAddress outer_address() const override { return parent_.outer_address; }
  [[nodiscard]] Secret secret() const override { return rendezvous_.secret; }

 private:
  std::vector<std::byte> relay(Bytes mine);
  std::optional<std::vector<std::byte>> hear_parent(std::size_t bytes, Deadline& deadline);
  void hear_children(std::vector<std::byte>& held);
  void deliver(Bytes all);
  [[nodiscard]] Deadline patience() const {
    return Deadline::in(rendezvous_.timeout_seconds + wire::kGraceSeconds * (parent_.depth + 1));
  }

  Rendezvous rendezvous_;
  Log log_;  // The root speaks for the job.
  RendezvousChildren children_{rendezvous_};
  RendezvousParent parent_;
  int exchange_ = 0;  // number of the last allgather()
};

std::vector<std::byte> MemberBootstrap::allgather(Bytes mine) {
  ++exchange_;
  try {
    std::vector<std::byte> all = relay(mine);
    deliver(all);
    return all;
  } catch (const Error& error) {
    const bool loses_packets = children_.loses_packets() || repeats_in_vain(parent_.stream.fd());
    children_.dismiss(error);
    if (loses_packets) throw wire::with_lost_packets(error);
    throw;
  }
}

/// Sends up the blobs of this rank's subtree, and returns the result.
std::vector<std::byte> MemberBootstrap::relay(Bytes mine) {
  const std::size_t bytes = mine.size() * static_cast<std::size_t>(rendezvous_.size);
  parent_.stream.accept_up_to(std::max(bytes, wire::kLargestFailure));
  Blob held = blob_with(wire::BlobHead{rendezvous_.rank, static_cast<std::uint32_t>(mine.size())}, mine);
  Deadline deadline = patience();
  std::optional<Deadline> holding = Deadline::in(wire::kHoldingSeconds);
  LongWait wait(log_, rendezvous_.timeout_seconds);
  for (;;) {
    if (std::optional<std::vector<std::byte>> all = hear_parent(bytes, deadline)) return std::move(*all);
    hear_children(held);
    wait.remind([] { return "the other ranks to go on with making the communicator; rank 0 says who is late"; });
    if (holding && holding->expired()) {
      children_.tell(wire::present);
      holding.reset();
    }
    const bool is_last = children_.have_sent_all();
    if (!held.empty() && (is_last || !holding)) {
      parent_.stream.send(is_last ? wire::last_blobs : wire::blobs, std::exchange(held, {}));
    }
    std::vector<pollfd> ready = {wire::flushed(parent_.stream)};
    children_.add_to(ready);
    wire::wait_a_moment(ready, holding.value_or(deadline));
  }
}

/// Returns the result of `bytes` bytes if it has come. A parent that is present will name the missing ranks itself,
/// so `deadline` then begins anew: only the child of an absent rank blames its parent.
std::optional<std::vector<std::byte>> MemberBootstrap::hear_parent(std::size_t bytes, Deadline& deadline) {
  while (std::optional<Frame> frame = parent_.stream.next()) {
    if (frame->kind == wire::result && frame->payload.size() == bytes) return std::move(frame->payload);
    if (frame->kind == wire::failure) throw wire::error_in(frame->payload);
    if (frame->kind != wire::present) {
      fail(Status::corrupt, parent_.name, " sent a message that is not due; is it a rank of this job?");
    }
    deadline = patience();
    children_.tell(wire::present);
  }
  if (parent_.stream.ended()) {
    fail(Status::peer, parent_.name, " died or gave up before exchange ", exchange_, " of the bootstrap");
  }
  if (!deadline.expired()) return std::nullopt;
  if (parent_.rank != 0) rendezvous_.fail_for_late({parent_.rank}, "take part in", exchange_);
  fail(Status::timeout, parent_.name, " did not answer within ", rendezvous_.timeout_seconds, " s");
}

/// Appends the children's blobs to `held`, and passes their news on to the root.
void MemberBootstrap::hear_children(std::vector<std::byte>& held) {
  for (const Frame& frame : children_.read()) {
    if (frame.kind == wire::blobs || frame.kind == wire::last_blobs) {
      append_bytes(held, frame.payload);
    } else {
      parent_.stream.send(frame.kind, frame.payload);
    }
  }
}

void MemberBootstrap::deliver(Bytes all) {
  try {
    children_.deliver(all, exchange_);
  } catch (const Error& error) {
    wire::send_failure(parent_.stream, error);
    throw;
  }
}

}  // namespace

std::unique_ptr<Bootstrap> member_rendezvous(const Rendezvous& rendezvous, const Log& log) {
  return std::make_unique<MemberBootstrap>(rendezvous, log);
}

}  // namespace gossamer
