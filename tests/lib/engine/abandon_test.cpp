// A rank that leaves by an exception does not wait out the timeout.
#include <doctest/doctest.h>

#include <gossamer/gossamer.hpp>
#include <latch>
#include <stdexcept>
#include <vector>

#include "tests/support/run_ranks.hpp"

namespace gossamer::test::abandon_test {
namespace {

TEST_CASE("a request that an exception destroys ends with its call, or else ends the communicator") {
  ThreadGroup group(2);
  std::latch have_left(2);
  run_ranks(2, [&](int rank) {
    goss::Comm comm(group.bootstrap(rank), "transport=tcp timeout=100000");
    goss::Tensor tensor = comm.tensor("values", GOSS_FLOAT32, {3});
    std::vector<float> values(3, 1);
    const auto start_and_throw = [&] {
      try {
        const goss::Request request = tensor.iallreduce(values, GOSS_SUM);
        throw std::runtime_error("the solver has diverged");
      } catch (const std::runtime_error&) {
        return values[0];
      }
    };
    expect(start_and_throw() == 2, "a sum that both ranks have started has not ended");
    if (rank == 0) start_and_throw();
    have_left.arrive_and_wait();
    expect(goss_barrier(comm.get()) == GOSS_ERR_PEER, "rank ", rank, " does not hear of the abandoned call");
  });
}

}  // namespace
}  // namespace gossamer::test::abandon_test
