#include "lib/pool/all_to_all.hpp"

#include "lib/collectives/direct_exchange.hpp"

namespace gossamer {
namespace {

// Messages of one sender and tag keep their order, so all deals have the same tags.
Task send_rows(Call& call, int peer, const Rows& rows) {
  Flight flight(call.engine);
  for (std::size_t number = 0; number < rows.messages(); ++number) {
    flight.send(peer, call.tag.from_rank(Phase::push, call.engine.rank()), rows.message(number), call.traffic);
    co_await flight.done(call);
  }
}

Task receive_rows(Call& call, int peer, Rows& rows) {
  Flight flight(call.engine);
  std::size_t bytes = 0;
  do {
    flight.receive(peer, call.tag.from_rank(Phase::push, peer), rows.receive_buffer());
    bytes = co_await flight.done(call);
    call.traffic.received += bytes;
  } while (rows.take_received(bytes));
}

}  // namespace

AllToAll::AllToAll(std::vector<DealHop> hops, RandomStream random, MessageMemory& memory, std::size_t row_bytes)
    : hops_(std::move(hops)), random_(random), memory_(memory), row_bytes_(row_bytes) {}

std::vector<int> AllToAll::peers() const {
  std::vector<int> peers;
  for (const DealHop& hop : hops_) {
    for (std::size_t to = 1; to < hop.destinations.size(); ++to) peers.push_back(hop.destinations[to].rank);
  }
  return peers;
}

SendBuffers AllToAll::buffers_for(std::uint64_t deal, std::size_t hop) const {
  return {hops_[hop], CounterRandom(random_, deal * hops_.size() + hop), memory_, row_bytes_};
}

Task AllToAll::run(Call& call, std::uint64_t deal, SendBuffers buffers) {
  for (std::size_t hop = 0; hop < hops_.size(); ++hop) {
    if (hop > 0) {
      buffers = buffers_for(deal, hop);
      for_each_in_turn(take_arrived(), [&buffers](const std::byte* row) { buffers.add(row); });
    }
    call.at("exchange of rows", hop, hops_.size());
    co_await exchange(call, hops_[hop], buffers);
  }
}

Task AllToAll::exchange(Call& call, const DealHop& hop, SendBuffers& buffers) {
  arrived_.clear();
  arrived_.reserve(hop.destinations.size());
  arrived_.push_back(std::move(buffers.by_destination().front()));
  std::vector<Task> tasks;
  for (std::size_t to = 1; to < hop.destinations.size(); ++to) {
    tasks.push_back(receive_rows(call, hop.destinations[to].rank, arrived_.emplace_back(memory_, row_bytes_)));
  }
  for (std::size_t to = 1; to < hop.destinations.size(); ++to) {
    tasks.push_back(send_rows(call, hop.destinations[to].rank, buffers.by_destination()[to]));
  }
  co_await side_by_side(call, tasks);
}

}  // namespace gossamer
