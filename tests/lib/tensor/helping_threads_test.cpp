// Threads that help a rank to compress.
#include <doctest/doctest.h>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::helping_threads_test {
namespace {

constexpr std::uint64_t kSeed = 20261221;

/// The results of two calls and the residual after them, on rank 0.
std::vector<std::vector<float>> results_with(int threads, const std::string& codec, const Dims& dims) {
  constexpr int kRanks = 2;
  std::vector<std::vector<float>> results;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, sentence("transport=inproc node=off threads=", threads));
    const TensorHandle tensor = make_tensor(comm.get(), "w", dims, codec);
    for (int call = 0; call < 2; ++call) {
      std::vector<float> data = normal_values(kSeed, rank, call, count_of(dims));
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), codec);
      if (rank == 0) results.push_back(std::move(data));
    }
    if (rank == 0) results.push_back(residual_of(tensor.get(), count_of(dims)));
  });
  return results;
}

}  // namespace

TEST_CASE("threads change no bit of a result") {
  INFO("seed " << kSeed);
  for (const std::string codec :
       {"topk:ratio=0.01", "powersgd:rank=4", "int8", "int8:rounding=stochastic", "bf16:ef=on", "fp8"}) {
    for (const Dims& dims : {Dims{1021, 1543}, Dims{3, 700001}, Dims{300007, 7}}) {
      if (codec.starts_with("powersgd") && std::min(dims[0], dims[1]) < 4) continue;  // its rank is 4
      const std::vector<std::vector<float>> alone = results_with(1, codec, dims);
      const std::vector<std::vector<float>> helped = results_with(5, codec, dims);
      for (std::size_t i = 0; i < alone.size(); ++i) {
        CHECK_MESSAGE(same_bits(alone[i], helped[i]), codec, ", ", dims[0], " x ", dims[1], ", result ", i);
      }
    }
  }
}

}  // namespace gossamer::test::helping_threads_test
