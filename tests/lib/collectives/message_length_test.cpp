// message_kib= divides tensors differently; the sums stay what they are.
#include "tests/support/library_cases.hpp"

namespace gossamer::test::message_length_test {

TEST_CASE("messages of any length carry the exact sum of whole numbers, and the same bits to all ranks") {
  constexpr int kRanks = 3;
  for (const std::string kib : {"4", "256", "65536"}) {
    for (const std::string topology : {"ring", "complete"}) {
      for (const std::size_t count : {std::size_t{1}, std::size_t{1009}, std::size_t{300007}}) {
        INFO("message_kib=", kib, " topology=", topology, ", ", count, " values");
        std::vector<std::vector<float>> compressed(kRanks);
        ThreadGroup group(kRanks);
        run_ranks(kRanks, [&](int rank) {
          const CommHandle comm =
              make_comm(group, rank, "transport=inproc topology=" + topology + " message_kib=" + kib);
          std::vector<float> values(count);
          std::vector<float> sums(count);
          for (std::size_t i = 0; i < count; ++i) {
            values[i] = static_cast<float>(i % 1000) * static_cast<float>(rank + 1);
            sums[i] = static_cast<float>(i % 1000) * 6;
          }
          std::vector<float>& lossy = compressed[static_cast<std::size_t>(rank)] = values;
          const TensorHandle exact = make_tensor(comm.get(), "exact", {count}, "identity");
          ok(goss_allreduce(exact.get(), values.data(), GOSS_SUM), "identity");
          expect(values == sums, "the sum is wrong");
          const TensorHandle int8 = make_tensor(comm.get(), "int8", {count}, "int8");
          ok(goss_allreduce(int8.get(), lossy.data(), GOSS_SUM), "int8");
        });
        const bool same = compressed[1] == compressed[0] && compressed[2] == compressed[0];
        CHECK(same);
      }
    }
  }
}

}  // namespace gossamer::test::message_length_test
