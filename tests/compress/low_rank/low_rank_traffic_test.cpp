#include <doctest/doctest.h>

#include <algorithm>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/world.hpp"

namespace gossamer::test::low_rank_traffic_test {

TEST_CASE("on a ring lowrank sends a right factor for every chunk, powersgd one for the matrix") {
  constexpr int kRanks = 4;
  constexpr double kSide = 256;
  for (const auto& [codec, floats] : {std::pair{"powersgd:rank=2", 2.0 * (kSide + kSide) * 2 * (kRanks - 1) / kRanks},
                                      std::pair{"lowrank:rank=2", 2.0 * (kSide / kRanks + kSide) * 2 * (kRanks - 1)}}) {
    CAPTURE(codec);
    ThreadGroup group(kRanks);
    std::uint64_t sent = 0;
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc topology=ring");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {256, 256}, codec);
      std::mt19937_64 random(static_cast<std::uint64_t>(rank));
      std::normal_distribution<float> normal;
      std::vector<float> data(std::size_t{256} * 256);
      std::ranges::generate(data, [&] { return normal(random); });
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), codec);
      if (rank == 0) sent = stats_of(tensor.get()).bytes_sent;
    });
    // Headers and the agreement: less than 100 bytes for each of at most 15 messages.
    CHECK(static_cast<double>(sent) >= 4 * floats);
    CHECK(static_cast<double>(sent) <= 4 * floats + 1500);
  }
}

}  // namespace gossamer::test::low_rank_traffic_test
