#include "tools/simulate/carrier.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.hpp"

namespace gossamer::simulation {
namespace {

/// A send ends when its last byte has left the rank, whether or not its receive has been posted.
class SimulatedEndpoint final : public Endpoint {
 public:
  SimulatedEndpoint(Fabric& fabric, int rank, std::size_t number)
      : fabric_(fabric), rank_(rank), number_(number), own_(fabric.mailbox(rank, number)) {}
  ~SimulatedEndpoint() override {
    own_.close();
    for (const int peer : peers_) fabric_.mailbox(peer, number_).give_up_on(rank_);
  }

  [[nodiscard]] std::vector<std::byte> address() const override { return {}; }
  void connect(int peer, Bytes /*address*/, bool /*same_host*/) override {
    peers_.insert(std::ranges::upper_bound(peers_, peer), peer);
  }
  void send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) override;
  void receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) override;
  bool progress() override;
  void abandon(Transfer& transfer) noexcept override;
  [[nodiscard]] int event_fd() const noexcept override { return -1; }
  bool arm() override { return !own_.has_ended(); }
  [[nodiscard]] std::string describe() const override { return "transport simulated: messages in virtual time\n"; }

 private:
  [[nodiscard]] Mailbox& mailbox_of(int peer) const;
  static std::shared_ptr<Operation> post(int peer, Transfer& transfer);

  Fabric& fabric_;
  int rank_;
  std::size_t number_;
  Mailbox& own_;
  std::vector<int> peers_;  // Ascending.
};

Mailbox& SimulatedEndpoint::mailbox_of(int peer) const {
  if (!std::ranges::binary_search(peers_, peer)) {
    fail(Status::internal, "simulated rank ", rank_, " is not connected to rank ", peer);
  }
  return fabric_.mailbox(peer, number_);
}

std::shared_ptr<Operation> SimulatedEndpoint::post(int peer, Transfer& transfer) {
  auto operation = std::make_shared<Operation>();
  operation->transfer = &transfer;
  transfer.peer = peer;
  transfer.handle = operation.get();
  transfer.state = Transfer::State::pending;
  return operation;
}

void SimulatedEndpoint::send(int peer, std::uint64_t tag, Bytes data, Transfer& transfer) {
  Station& station = fabric_.station(rank_);
  const Freight freight = station.weigh ? station.weigh(data) : Freight{data.size()};
  std::function<void()> arrive = mailbox_of(peer).announce({rank_, tag}, data, freight);
  const double gone = fabric_.network.send(rank_, peer, freight.wire_bytes, std::move(arrive));
  std::shared_ptr<Operation> operation = post(peer, transfer);
  operation->bytes = data.size();
  fabric_.scheduler.at(gone, [own = &own_, sent = std::move(operation)] { own->end(sent); });

  Counts& counts = station.counts;
  ++counts.messages_sent;
  counts.bytes_sent += freight.wire_bytes;
  if (fabric_.cluster.host_of(peer) != fabric_.cluster.host_of(rank_))
    counts.bytes_to_other_hosts += freight.wire_bytes;
}

void SimulatedEndpoint::receive(int peer, std::uint64_t tag, MutableBytes buffer, Transfer& transfer) {
  const bool sender_has_closed = mailbox_of(peer).is_closed();
  std::shared_ptr<Operation> operation = post(peer, transfer);
  operation->buffer = buffer;
  own_.expect({peer, tag}, std::move(operation), sender_has_closed);
}

bool SimulatedEndpoint::progress() {
  if (!own_.has_ended()) return false;
  for (const std::shared_ptr<Operation>& operation : own_.take_ended()) {
    Transfer* const transfer = operation->transfer;
    if (transfer == nullptr) continue;
    transfer->status = operation->status;
    transfer->bytes = operation->bytes;
    transfer->handle = nullptr;
    transfer->state = Transfer::State::done;
    if (transfer->notify != nullptr) transfer->notify(*transfer);
  }
  return true;
}

void SimulatedEndpoint::abandon(Transfer& transfer) noexcept {
  if (transfer.handle == nullptr) return;
  static_cast<Operation*>(std::exchange(transfer.handle, nullptr))->transfer = nullptr;
}

class SimulatedCarrier final : public Carrier {
 public:
  SimulatedCarrier(Fabric& fabric, int rank) noexcept : fabric_(fabric), rank_(rank) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "simulated"; }
  std::unique_ptr<Endpoint> open(const EndpointContext& /*context*/) override {
    return std::make_unique<SimulatedEndpoint>(fabric_, rank_, opened_++);
  }
  [[nodiscard]] Clock::duration round_trip() const noexcept override {
    const Cluster& cluster = fabric_.cluster;
    return std::chrono::round<Clock::duration>(Seconds(cluster.hosts() > 1 ? 2 * cluster.link.latency_seconds : 0));
  }
  [[nodiscard]] std::optional<std::uint64_t> simulated_host() const noexcept override {
    return static_cast<std::uint64_t>(fabric_.cluster.host_of(rank_));
  }

 private:
  Fabric& fabric_;
  int rank_;
  std::size_t opened_ = 0;
};

}  // namespace

Mailbox& Fabric::mailbox(int rank, std::size_t endpoint) {
  std::deque<Mailbox>& of_rank = mailboxes_[static_cast<std::size_t>(rank)];
  while (of_rank.size() <= endpoint) of_rank.emplace_back(scheduler, rank, station(rank));
  return of_rank[endpoint];
}

std::shared_ptr<Carrier> make_carrier(Fabric& fabric, int rank) {
  return std::make_shared<SimulatedCarrier>(fabric, rank);
}

}  // namespace gossamer::simulation
