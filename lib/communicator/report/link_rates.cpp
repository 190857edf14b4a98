#include "lib/communicator/report/link_rates.hpp"

#include <cmath>

#include "lib/collectives/direct_exchange.hpp"
#include "lib/engine/buffer.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLongestMessage = std::size_t{1} << 20;
constexpr double kLongTrip = 0.05;  // seconds
constexpr int kTrips = 3;

struct Probed {
  double rate = 0;
  double round_trip = HUGE_VAL;
};

/// Sends `message`, and waits for the answer.
Task make_trip(Call& call, int peer, std::uint32_t dimension, Bytes message, double& seconds) {
  MessageVector<> answer(1, call.engine.memory());
  Flight out(call.engine);
  Flight in(call.engine);
  const Clock::time_point start = Clock::now();
  in.receive(peer, call.tag.at(Phase::broadcast, 0, 0, dimension, 0), answer);
  out.send(peer, call.tag.at(Phase::mix, 0, 0, dimension, 0), message, call.traffic);
  co_await out.done(call);
  co_await in.done(call);
  seconds = seconds_since(start);
}

/// Sends ever longer messages, until several of one length have all taken long. A single trip may take long because a
/// rank has lost its core. The first byte says whether more messages follow.
Task send_probes(Call& call, int peer, std::uint32_t dimension, Probed& link) {
  MessageVector<> message(kLongestMessage, call.engine.memory());
  message.front() = std::byte{1};
  double seconds = 0;
  for (int trip = 0; trip < kTrips; ++trip) {
    co_await make_trip(call, peer, dimension, Bytes(message).first(1), seconds);
    link.round_trip = std::min(link.round_trip, seconds);
  }
  std::size_t bytes = 16384;
  for (int long_trips = 0; long_trips < kTrips;) {
    co_await make_trip(call, peer, dimension, Bytes(message).first(bytes), seconds);
    if (bytes == kLongestMessage || seconds > link.round_trip * 4 + kLongTrip) {
      ++long_trips;
      link.rate = std::max(link.rate, static_cast<double>(bytes) / std::max(seconds - link.round_trip, seconds / 4));
    } else {
      bytes *= 4;
      long_trips = 0;
      link.rate = 0;
    }
  }
  message.front() = std::byte{0};
  co_await make_trip(call, peer, dimension, Bytes(message).first(1), seconds);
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
    Probed link;
    Call& own = call.call();
    call.run(side_by_side(own, team.is_on_this_host(next) ? Task() : send_probes(own, next, dimension.index, link),
                          team.is_on_this_host(previous) ? Task() : answer_probes(own, previous, dimension.index)));
    if (link.rate == 0) continue;
    if (rates.slowest_to < 0 || link.rate < rates.slowest) rates.slowest_to = next, rates.slowest = link.rate;
    if (link.round_trip >= rates.round_trip) rates.farthest_to = next, rates.round_trip = link.round_trip;
    rates.fastest = std::max(rates.fastest, link.rate);
  }
  return rates;
}

}  // namespace gossamer
