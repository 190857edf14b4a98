#include "lib/communicator/report/link_rates.hpp"

#include "lib/collectives/direct_exchange.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLongestMessage = std::size_t{1} << 20;
constexpr double kLongTrip = 0.05;  // seconds
constexpr int kLongTrips = 3;

/// Sends ever longer messages, and waits for an answer to each. The first byte says whether more messages follow.
Task send_probes(Call& call, int peer, std::uint32_t dimension, double& rate) {
  MessageVector<> message(kLongestMessage, call.engine.memory());
  MessageVector<> answer(1, call.engine.memory());
  Flight out(call.engine);
  Flight in(call.engine);
  double round_trip = 0;
  std::size_t bytes = 1;
  for (int trip = 0, long_trips = 0; long_trips < kLongTrips; ++trip) {
    message.front() = long_trips + 1 < kLongTrips ? std::byte{1} : std::byte{0};
    const Clock::time_point start = Clock::now();
    in.receive(peer, call.tag.at(Phase::broadcast, 0, 0, dimension, 0), answer);
    out.send(peer, call.tag.at(Phase::mix, 0, 0, dimension, 0), Bytes(message).first(bytes), call.traffic);
    co_await out.done(call);
    co_await in.done(call);
    const double seconds = seconds_since(start);
    if (trip < 2) {  // The first trip also waits for the peer to begin.
      round_trip = seconds;
      bytes = trip == 0 ? 1 : 16384;
    } else if (long_trips > 0 || bytes == kLongestMessage || seconds > round_trip * 4 + kLongTrip) {
      ++long_trips;
      rate = std::max(rate, static_cast<double>(bytes) / std::max(seconds - round_trip, seconds / 4));
    } else {
      bytes *= 4;
    }
  }
}

Task answer_probes(Call& call, int peer, std::uint32_t dimension) {
  MessageVector<> message(kLongestMessage, call.engine.memory());
  const MessageVector<> answer(1, call.engine.memory());
  Flight flight(call.engine);
  do {
    flight.receive(peer, call.tag.at(Phase::mix, 0, 0, dimension, 0), message);
    co_await flight.done(call);
    flight.send(peer, call.tag.at(Phase::broadcast, 0, 0, dimension, 0), answer, call.traffic);
    co_await flight.done(call);
  } while (message.front() != std::byte{0});
}

}  // namespace

LinkRates measure_link_rates(TeamCall& call) {
  const Team& team = call.team();
  LinkRates rates;
  for (const RankDimension& dimension : team.dimensions) {
    const int next = dimension.next();
    const int previous = dimension.previous();
    double rate = 0;
    Call& own = call.call();
    call.run(side_by_side(own, team.is_on_this_host(next) ? Task() : send_probes(own, next, dimension.index, rate),
                          team.is_on_this_host(previous) ? Task() : answer_probes(own, previous, dimension.index)));
    if (rate == 0) continue;
    if (rates.slowest_to < 0 || rate < rates.slowest) rates.slowest_to = next, rates.slowest = rate;
    rates.fastest = std::max(rates.fastest, rate);
  }
  return rates;
}

}  // namespace gossamer
