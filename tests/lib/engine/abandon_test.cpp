// A rank that leaves by an exception or an early return does not wait out the timeout.
#include <doctest/doctest.h>

#include <gossamer/gossamer.hpp>
#include <latch>
#include <stdexcept>
#include <thread>
#include <vector>

#include "tests/support/run_ranks.hpp"

namespace gossamer::test::abandon_test {
namespace {

void leave_with_a_request(bool throws) {
  ThreadGroup group(2);
  std::latch have_left(2);
  run_ranks(2, [&](int rank) {
    goss::Comm comm(group.bootstrap(rank), "transport=tcp timeout=100000");
    goss::Tensor tensor = comm.tensor("values", GOSS_FLOAT32, {3});
    std::vector<float> values(3, 1);
    const auto start_and_leave = [&] {
      try {
        const goss::Request request = tensor.iallreduce(values, GOSS_SUM);
        if (throws) throw std::runtime_error("the solver has diverged");
      } catch (const std::runtime_error&) {
      }
      return values[0];
    };
    expect(start_and_leave() == 2, "a sum that both ranks have started has not ended");
    if (rank == 0) start_and_leave();
    have_left.arrive_and_wait();
    expect(goss_barrier(comm.get()) == GOSS_ERR_PEER, "rank ", rank, " does not hear of the abandoned call");
  });
}

TEST_CASE("a request that an exception destroys ends with its call, or else ends the communicator") {
  leave_with_a_request(true);
}

TEST_CASE("a request that goes out of scope ends with its call, or else ends the communicator") {
  leave_with_a_request(false);
}

TEST_CASE("a request's destructor returns with its call, while another thread waits for a later call") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    goss::Comm comm(group.bootstrap(rank), "transport=tcp timeout=100000");
    goss::Tensor first = comm.tensor("first", GOSS_FLOAT32, {3});
    goss::Tensor middle = comm.tensor("middle", GOSS_FLOAT32, {3});
    goss::Tensor last = comm.tensor("last", GOSS_FLOAT32, {3});
    std::vector<float> values(3, 1);
    std::vector<float> others(3, 1);
    std::jthread waiter;
    if (rank == 0) waiter = std::jthread([&] { last.allreduce(others, GOSS_SUM); });
    std::this_thread::sleep_for(std::chrono::milliseconds(rank == 0 ? 100 : 200));  // The waiter is likely to drive.
    static_cast<void>(first.iallreduce(values, GOSS_SUM));
    middle.allreduce(values, GOSS_SUM);
    if (rank == 1) last.allreduce(others, GOSS_SUM);
    expect(values[0] == 4, "rank ", rank, " has ", values[0]);
  });
}

TEST_CASE("assigning to a request waits for a rank that is later than a destructor allows") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    goss::Comm comm(group.bootstrap(rank), "transport=tcp timeout=100000");
    goss::Tensor tensor = comm.tensor("values", GOSS_FLOAT32, {3});
    std::vector<float> values(3, 1);
    if (rank == 1) std::this_thread::sleep_for(std::chrono::seconds(6));
    goss::Request request = tensor.iallreduce(values, GOSS_SUM);
    request = {};
    expect(values[0] == 2, "rank ", rank, " has ", values[0]);
  });
}

}  // namespace
}  // namespace gossamer::test::abandon_test
