// A rank that leaves by an exception does not wait out the timeout. Other ranks wait for their requests.
#include <doctest/doctest.h>

#include <array>
#include <cstdint>
#include <gossamer/gossamer.hpp>
#include <latch>
#include <stdexcept>
#include <thread>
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
    const auto start_and_leave = [&] {
      try {
        const goss::Request request = tensor.iallreduce(values, GOSS_SUM);
        throw std::runtime_error("the solver has diverged");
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
    try {
      const goss::Request request = first.iallreduce(values, GOSS_SUM);
      throw std::runtime_error("the solver has diverged");
    } catch (const std::runtime_error&) {
    }
    middle.allreduce(values, GOSS_SUM);
    if (rank == 1) last.allreduce(others, GOSS_SUM);
    expect(values[0] == 4, "rank ", rank, " has ", values[0]);
  });
}

/// Makes a sum in its destructor.
struct LastSum {
  ~LastSum() { static_cast<void>(tensor.iallreduce(values, GOSS_SUM)); }

  goss::Tensor& tensor;
  std::vector<float>& values;
};

TEST_CASE("a request that no exception destroys waits for a rank that is later than goss_abandon allows") {
  enum Ending : std::uint8_t { out_of_scope, assigned_to, made_during_an_exception, endings };
  std::array<ThreadGroup, endings> groups = {ThreadGroup(2), ThreadGroup(2), ThreadGroup(2)};
  run_ranks(2 * endings, [&](int thread) {  // The endings share their six seconds.
    const int ending = thread / 2;
    const int rank = thread % 2;
    goss::Comm comm(groups.at(ending).bootstrap(rank), "transport=tcp timeout=100000");
    goss::Tensor tensor = comm.tensor("values", GOSS_FLOAT32, {3});
    std::vector<float> values(3, 1);
    if (rank == 1) std::this_thread::sleep_for(std::chrono::seconds(6));
    if (ending == made_during_an_exception) {
      try {
        const LastSum sum{.tensor = tensor, .values = values};
        throw std::runtime_error("the solver has diverged");
      } catch (const std::runtime_error&) {
      }
    } else {
      goss::Request request = tensor.iallreduce(values, GOSS_SUM);
      if (ending == assigned_to) request = {};
    }
    expect(values[0] == 2, "after ending ", ending, " rank ", rank, " has ", values[0]);
  });
}

}  // namespace
}  // namespace gossamer::test::abandon_test
