// Many large all-reduces at once, of which each rank wants others first.
#include <doctest/doctest.h>

#include <random>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::priority_ucx_test {
namespace {

constexpr std::size_t kTensors = 48;  // several times as many parts as may be under way
constexpr std::size_t kCount = 200000;
constexpr std::uint64_t kSeed = 2212;

struct Item {
  TensorHandle tensor;
  std::vector<float> data;
  goss_request* request = nullptr;
};

std::vector<Item> make_items(goss_comm* comm) {
  std::vector<Item> items;
  for (std::size_t t = 0; t < kTensors; ++t)
    items.push_back({make_tensor(comm, "w" + std::to_string(t), {kCount}, "identity"), std::vector<float>(kCount)});
  return items;
}

void post(Item& item, goss_op op) {
  ok(goss_iallreduce(item.tensor.get(), item.data.data(), op, &item.request), "goss_iallreduce");
}

/// Of tensor `t` in call `call`: opposite on odd ranks, then random ones.
int priority_of(std::size_t t, int rank, int call) {
  const int place = static_cast<int>(t);
  if (call == 0) return rank % 2 == 0 ? place : -place;
  return static_cast<int>(std::mt19937(mixed_seed(kSeed + t, rank, call))() % 100) - 50;
}

}  // namespace

TEST_CASE("ranks with different priorities neither wait for ever nor get other sums") {
  for (const std::string transport : {"inproc", "ucx"}) {
    for (const int ranks : {2, 3, 4}) {
      ThreadGroup group(ranks);
      run_ranks(ranks, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "timeout=60 transport=" + transport);
        std::vector<Item> items = make_items(comm.get());
        for (int call = 0; call < 3; ++call) {
          for (std::size_t t = 0; t < kTensors; ++t) {
            std::ranges::fill(items[t].data, static_cast<float>(t + static_cast<std::size_t>(rank)));
            ok(goss_tensor_set_priority(items[t].tensor.get(), priority_of(t, rank, call)), "priority");
            post(items[t], GOSS_SUM);
          }
          for (std::size_t t = 0; t < kTensors; ++t) {
            ok(goss_wait(&items[t].request), "goss_wait");
            const auto sum = static_cast<float>(ranks * (2 * static_cast<int>(t) + ranks - 1)) / 2;
            expect(std::ranges::count(items[t].data, sum) == kCount, "tensor ", t, " of ", ranks, " ranks by ",
                   transport, ": ", items[t].data[0], " instead of ", sum);
          }
        }
      });
    }
  }
}

TEST_CASE("when the communicator fails, calls that wait for more urgent ones end, too") {
  for (const std::string transport : {"inproc", "ucx"}) {
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "timeout=20 transport=" + transport);
      std::vector<Item> items = make_items(comm.get());
      for (Item& item : items) post(item, rank == 1 && &item == &items.back() ? GOSS_MEAN : GOSS_SUM);
      goss_status last = GOSS_OK;
      for (Item& item : items) last = goss_wait(&item.request);
      expect(last == GOSS_ERR_MISMATCH, transport, ": ", goss_status_string(last));
    });
  }
}

}  // namespace gossamer::test::priority_ucx_test
