// The conformance suite of the transports, over this host's RDMA port. test_rdma.py runs it.
#include <doctest/doctest.h>

#include "tests/transport/transport_conformance.hpp"
#include "tests/transport/transport_processes.hpp"

namespace gossamer::test {
namespace {

TEST_CASE("conformance over RDMA") {
  for (const ConformanceCase& conformance : conformance_cases()) {
    const std::string name(conformance.name);
    SUBCASE(name.c_str()) {
      CHECK_NOTHROW(run_processes(conformance.ranks, [&](World& world) {
        world.open("rdma");
        conformance.run(world);
      }));
    }
  }
}

TEST_CASE("an endpoint closes, or halts, while its peer never answers") {
  const RdmaOffer offer = RdmaOffer::read(Spec::parse("auto"), "");
  EndpointContext context{.size = 2, .interface = {}};
  context.rdma = {.ports = offer.ports, .tls = offer.tls, .peers = {1}, .witnesses = {}};
  for (const bool halts : {false, true}) {
    CHECK_NOTHROW(run_processes(1, [&](World&) {
      const std::unique_ptr<Endpoint> endpoint = open_rdma(context);
      const std::vector<std::byte> gone = open_rdma(context)->address();
      endpoint->connect(1, gone, false);
      Transfer greeting;
      endpoint->send(1, 0, {}, greeting);
      for (int turn = 0; turn < 100; ++turn) endpoint->progress();
      expect(greeting.state == Transfer::State::pending, "a send to nobody is done");
      endpoint->abandon(greeting);
      if (halts) endpoint->halt();
    }));
  }
}

}  // namespace
}  // namespace gossamer::test
