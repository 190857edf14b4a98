// Threads that help a rank to compress.
#include <doctest/doctest.h>

#include <cmath>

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

/// Sums a tensor for each codec, all at once, twice. Rank 0 spoils one tensor in the first call. Returns the last
/// rank's results and residuals.
std::vector<std::vector<float>> concurrent_results(int ranks, const std::string& config,
                                                   const std::vector<std::string>& codecs) {
  const Dims dims = {2053, 257};
  const std::size_t count = count_of(dims);
  std::vector<std::vector<float>> results;
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc timeout=300 " + config);
    std::vector<TensorHandle> tensors;
    for (const std::string& codec : codecs)
      tensors.push_back(make_tensor(comm.get(), sentence(tensors.size()), dims, codec));
    for (int call = 0; call < 2; ++call) {
      std::vector data(codecs.size(), normal_values(kSeed, rank, call, count));
      if (rank == 0 && call == 0) data[0].back() = NAN;
      std::vector<goss_request*> requests(codecs.size());
      for (std::size_t i = 0; i < codecs.size(); ++i) {
        const std::size_t each = rank == 1 ? codecs.size() - 1 - i : i;
        ok(goss_iallreduce(tensors[each].get(), data[each].data(), GOSS_MEAN, &requests[each]), codecs[each]);
      }
      for (std::size_t i = 0; i < codecs.size(); ++i) {
        expect(goss_wait(&requests[i]) == (i == 0 && call == 0 ? GOSS_ERR_NUMERIC : GOSS_OK), codecs[i], ": ",
               goss_last_error());
        if (rank == ranks - 1 && call == 1)
          results.insert(results.end(), {data[i], residual_of(tensors[i].get(), count)});
      }
    }
  });
  return results;
}

}  // namespace

TEST_CASE("threads that work on several calls side by side change no bit") {
  const auto compare = [](int ranks, const std::string& config, int threads, const std::vector<std::string>& codecs) {
    const auto alone = concurrent_results(ranks, config + " threads=1", codecs);
    const auto helped = concurrent_results(ranks, sentence(config, " threads=", threads), codecs);
    for (std::size_t i = 0; i < alone.size(); ++i)
      CHECK_MESSAGE(same_bits(alone[i], helped[i]), config, ", ", codecs[i / 2]);
  };
  std::vector<std::string> codecs = {"int4", "qsgd:ef=on", "efsign", "randomk"};
  std::ranges::copy_if(lossy_codecs(), std::back_inserter(codecs), [](const std::string& codec) {
    return !codec.starts_with("atomo") && codec != "gradiveq";
  });  // These are slow.
  compare(3, "node=off topology=ring", 3, codecs);
  const std::vector<std::string> few = {"int8", "topk", "int4", "topk:merge=reselect", "powersgd:rank=4"};
  compare(4, "node=off topology=torus:2x2 progress=polling", 2, few);
  compare(3, "node=off topology=complete", 2, few);
  compare(4, "node=2", 2, few);
  compare(1, "progress=polling", 2, std::vector<std::string>(11, "int8"));
}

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
