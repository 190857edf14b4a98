#pragma once

#include <signal.h>
#include <unistd.h>

#include <array>
#include <string_view>
#include <vector>

#include "tests/support/stalls.hpp"
#include "tests/transport/transport_conformance.hpp"

/// What becomes of a rank whose peer dies or stops.
namespace gossamer::test {

inline constexpr double kFarewellSeconds = 5.0;  // generous: an endpoint promises to take a second at most

inline void close_in_time(World& world) {
  const Stalls stalls;
  const Clock::time_point start = Clock::now();
  world.close();
  expect(seconds_since(start) - stalls.seconds() < kFarewellSeconds, "destroying the endpoint took ",
         seconds_since(start), " s");
}

/// Rank 1 is killed with messages in flight. Rank 0 goes on sending, and then destroys its endpoint.
inline void survives_a_killed_peer(World& world, std::string_view transport, Hosts hosts, bool must_notice) {
  world.open(transport, hosts);
  std::array<conformance::Incoming, 2> in = {conformance::Incoming(1000), conformance::Incoming(500000)};
  std::vector<conformance::Outgoing> out;
  for (std::uint32_t i = 0; i < 60; ++i) out.emplace_back(i % 3 == 0 ? 400000 : 100 * i, i);
  if (world.rank() == 1) {
    world.send(0, 1, out[0].buffer, out[0].transfer);
    ::kill(::getpid(), SIGKILL);
  }
  for (std::uint32_t i = 0; i < in.size(); ++i) world.receive(1, 100 + i, in[i].buffer, in[i].transfer);
  const Deadline patience = Deadline::in(must_notice ? 20.0 : 1.0);
  std::size_t posted = 0;
  while (!patience.expired() && in[0].transfer.state != Transfer::State::done) {
    if (posted < out.size()) {
      world.send(1, 200 + posted, out[posted].buffer, out[posted].transfer);
      ++posted;
    }
    world.endpoint().progress();
    ::usleep(1000);
  }
  if (must_notice) {
    for (conformance::Incoming& message : in) world.complete(message.transfer, "a receive from the dead", Status::peer);
    conformance::Outgoing late(100, 1);
    world.send(1, 999, late.buffer, late.transfer);
    world.complete(late.transfer, "a send to the dead", Status::peer);
  }
  for (conformance::Incoming& message : in) world.endpoint().abandon(message.transfer);
  for (std::size_t i = 0; i < posted; ++i) world.endpoint().abandon(out[i].transfer);
  close_in_time(world);
}

}  // namespace gossamer::test
