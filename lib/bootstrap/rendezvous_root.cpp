#include <algorithm>
#include <optional>
#include <utility>

#include "base/long_wait.hpp"
#include "lib/bootstrap/rendezvous_acceptor.hpp"
#include "lib/bootstrap/some_ranks.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

class RootBootstrap final : public Bootstrap {
 public:
  RootBootstrap(Rendezvous rendezvous, const Log& log);
  [[nodiscard]] int rank() const noexcept override { return 0; }
  [[nodiscard]] int size() const noexcept override { return rendezvous_.size; }
  std::vector<std::byte> allgather(Bytes mine) override;
  [[nodiscard]] std::string device() const override { return device_; }
  [[nodiscard]] SocketAddress outer_address() const override { return outer_address_; }
  [[nodiscard]] Secret secret() const override { return rendezvous_.secret; }

 private:
  /// The blobs of one exchange, as far as they have come.
  struct Collection {
    std::size_t bytes;  // of each blob
    std::vector<std::byte> all;
    std::vector<bool> has_come;  // by rank
    std::size_t lacking;
  };

  void collect(Collection& collection);
  void take(const Frame& frame, Collection& collection) const;
  void take_blobs(Bytes blobs, Collection& collection) const;
  [[nodiscard]] std::vector<int> absent(const Collection& collection) const;

  Rendezvous rendezvous_;
  Log log_;
  RendezvousSeats seats_{rendezvous_};
  RendezvousChildren children_{rendezvous_};
  std::string device_;
  SocketAddress outer_address_;
  int exchange_ = 0;  // number of the last allgather()
};

RootBootstrap::RootBootstrap(Rendezvous rendezvous, const Log& log) : rendezvous_(std::move(rendezvous)), log_(log) {
  constexpr double kTurnSeconds = 0.1;
  const Rendezvous with_all_ports = rendezvous_;
  RendezvousAcceptor acceptor(with_all_ports, log, seats_, children_);
  rendezvous_.ports = {acceptor.port()};
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  LongWait wait(log_, rendezvous_.timeout_seconds);
  while (!seats_.have_all_arrived()) {
    wait.mind([&] {
      return sentence(some_of(seats_.missing(), rendezvous_.size), " to arrive at ", rendezvous_.place(),
                      ". Start each rank with this MASTER_ADDR and port", acceptor.refusals());
    });
    rendezvous_.expect_wanted();  // The members then go back to the port, and find out for themselves.
    try {
      if (deadline.expired()) {
        fail(Status::timeout, some_of(seats_.missing(), rendezvous_.size), " did not arrive at ", rendezvous_.place(),
             " within ", rendezvous_.timeout_seconds, " s", acceptor.incidents());
      }
      acceptor.serve(std::min(deadline.remaining_seconds(), kTurnSeconds));
    } catch (const Error& error) {
      acceptor.close();
      children_.dismiss(error);
      throw;
    }
  }
  acceptor.close();
  device_ = acceptor.device();
  outer_address_ = acceptor.outer_address();
  children_.tell(wire::welcome);
}

std::vector<std::byte> RootBootstrap::allgather(Bytes mine) {
  ++exchange_;
  const auto ranks = static_cast<std::size_t>(rendezvous_.size);
  Collection collection{mine.size(), std::vector<std::byte>(mine.size() * ranks), std::vector<bool>(ranks), ranks - 1};
  std::ranges::copy(mine, collection.all.begin());
  collection.has_come.front() = true;
  try {
    collect(collection);
    children_.deliver(collection.all, exchange_);
  } catch (const Error& error) {
    const bool loses_packets = children_.loses_packets();
    children_.dismiss(error);
    if (loses_packets) throw wire::with_lost_packets(error);
    throw;
  }
  return std::move(collection.all);
}

void RootBootstrap::collect(Collection& collection) {
  const Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  std::optional<Deadline> silence = Deadline::in(std::min(wire::kHoldingSeconds, rendezvous_.timeout_seconds));
  LongWait wait(log_, rendezvous_.timeout_seconds);
  for (;;) {
    for (const Frame& frame : children_.read()) take(frame, collection);
    if (collection.lacking == 0) return;
    if (deadline.expired()) rendezvous_.fail_for_late(absent(collection), "take part in", exchange_);
    wait.remind([&] {
      return sentence(some_of(absent(collection), rendezvous_.size), ", who came to ", rendezvous_.place(),
                      ", to go on with making the communicator");
    });
    if (silence && silence->expired()) {
      children_.tell(wire::present);
      silence.reset();
    }
    std::vector<pollfd> ready;
    children_.add_to(ready);
    wire::wait_a_moment(ready, silence.value_or(deadline));
  }
}

void RootBootstrap::take(const Frame& frame, Collection& collection) const {
  if (frame.kind == wire::blobs || frame.kind == wire::last_blobs) return take_blobs(frame.payload, collection);
  if (frame.kind == wire::failure) throw wire::error_in(frame.payload);
  if (frame.kind != wire::left) fail(Status::corrupt, "a rank sent rank 0 a message that is not due in the bootstrap");
  const auto left = ByteReader(frame.payload).get<wire::Left>();
  if (!seats_.is_child_of(left.seat, left.parent)) return;  // The member has found another parent.
  fail(Status::peer, seats_.name_of(left.seat), " died or gave up before exchange ", exchange_, " of the bootstrap");
}

void RootBootstrap::take_blobs(Bytes blobs, Collection& collection) const {
  for (ByteReader reader(blobs); reader.remaining() > 0;) {
    const auto head = reader.get<wire::BlobHead>();
    const auto rank = static_cast<std::size_t>(head.rank);
    if (rank >= collection.has_come.size() || collection.has_come[rank]) {
      fail(Status::corrupt, "a blob of rank ", head.rank, " came that is not due in the bootstrap");
    }
    if (head.bytes != collection.bytes) {
      fail(Status::mismatch, seats_.name_of(*seats_.seat_of(head.rank)), " brought ", head.bytes, " bytes to exchange ",
           exchange_, " of the bootstrap, rank 0 ", collection.bytes);
    }
    std::ranges::copy(reader.take(head.bytes), MutableBytes(collection.all).subspan(rank * head.bytes).begin());
    collection.has_come[rank] = true;
    --collection.lacking;
  }
}

/// The ranks below an absent rank are not to blame that their blobs have not come.
std::vector<int> RootBootstrap::absent(const Collection& collection) const {
  const auto has_come = [&](int rank) -> bool { return collection.has_come[static_cast<std::size_t>(rank)]; };
  std::vector<int> ranks;
  for (int rank = 1; rank < rendezvous_.size; ++rank) {
    const int parent = seats_[seats_[*seats_.seat_of(rank)].parent].member.rank;
    if (!has_come(rank) && has_come(parent)) ranks.push_back(rank);
  }
  return ranks;
}

}  // namespace

std::unique_ptr<Bootstrap> root_rendezvous(const Rendezvous& rendezvous, const Log& log) {
  return std::make_unique<RootBootstrap>(rendezvous, log);
}

}  // namespace gossamer
