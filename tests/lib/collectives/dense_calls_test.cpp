// dense_calls=N: the first N all-reduces of a tensor are uncompressed, as with `identity`. Then the tensor's codec
// begins.
#include <doctest/doctest.h>

#include <algorithm>

#include "tests/compress/codec_cases.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::dense_calls_test {
namespace {

constexpr std::uint64_t kSeed = 1848;
constexpr int kRanks = 3;
const Dims kDims = {60, 80};  // smaller tensors are summed in another order
constexpr std::size_t kCount = 4800;
const std::string kConfig = "transport=inproc min_compress=0 seed=9";

std::string with_dense_calls(const std::string& codec, int calls) {
  return sentence(codec, codec.find(':') == std::string::npos ? ":" : ",", "dense_calls=", calls);
}

std::vector<float> call(goss_tensor* tensor, int rank, int number) {
  std::vector<float> data = normal_values(kSeed, rank, number, kCount);
  ok(goss_allreduce(tensor, data.data(), number % 2 == 0 ? GOSS_SUM : GOSS_MEAN), "all-reduce");
  return data;
}

/// Specs of all lossy codecs: those that the laws are tested with, and some with other plans.
std::vector<std::string> lossy_specs() {
  std::vector<std::string> specs = law_specs();
  std::erase_if(specs, [](const std::string& spec) { return Spec::parse(spec).name == "identity"; });
  specs.insert(specs.end(), {"topk:reduce=auto", "int8:reduce=allgather", "dgc:warmup=3", "signum"});
  return specs;
}

}  // namespace

TEST_CASE("the first dense_calls= all-reduces give identity's bits, and the next is the codec's first call") {
  INFO("seed " << kSeed);
  for (const std::string topology : {"ring", "complete"}) {
    ThreadGroup group(kRanks);
    run_ranks(
        kRanks,
        [&](int rank) {
          // Random numbers depend on the name of a tensor, so both tensors have the same.
          const std::string config = kConfig + " topology=" + topology;
          const CommHandle exact = make_comm(group, rank, config);
          const CommHandle plain = make_comm(group, rank, config);
          const CommHandle late = make_comm(group, rank, config);
          const TensorHandle identity = make_tensor(exact.get(), "w", kDims, "identity");
          std::vector<std::vector<float>> sums;
          for (int i = 0; i < 3; ++i) sums.push_back(call(identity.get(), rank, i));
          for (const std::string& codec : lossy_specs()) {
            const TensorHandle tensor = make_tensor(late.get(), "w", kDims, with_dense_calls(codec, 3));
            for (int i = 0; i < 3; ++i) {
              expect(same_bits(call(tensor.get(), rank, i), sums[static_cast<std::size_t>(i)]), codec, ": call ", i);
              expect(same_bits(residual_of(tensor.get(), kCount), std::vector<float>(kCount)), codec, ": a residual");
            }
            const TensorHandle reference = make_tensor(plain.get(), "w", kDims, codec);
            for (int i = 3; i < 6; ++i) {
              expect(same_bits(call(tensor.get(), rank, i), call(reference.get(), rank, i)), codec, ": call ", i);
            }
            expect(same_bits(residual_of(tensor.get(), kCount), residual_of(reference.get(), kCount)), codec);
          }
        },
        300);
  }
}

TEST_CASE("float64 tensors keep their precision in dense calls, and a broadcast does not count as one") {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "topk:dense_calls=1", GOSS_FLOAT64);
    std::vector<double> data(kCount, 1 + 0x1p-50 * rank);
    ok(goss_broadcast(tensor.get(), data.data(), 0), "broadcast");
    std::fill(data.begin(), data.end(), 1 + 0x1p-50 * rank);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "all-reduce");
    expect(std::ranges::count(data, 3 + 3 * 0x1p-50) == static_cast<std::ptrdiff_t>(kCount), "rounded");
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "all-reduce");
    expect(std::ranges::count(data, 0.0) > 0, "nothing dropped after the dense call");
  });
}

TEST_CASE("the number of dense calls made is saved and reset, and a call that fails does not count") {
  for (const std::string config : {"", " granularity=model node=off"}) {
    CAPTURE(config);
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kConfig + config);
      const TensorHandle identity = make_tensor(comm.get(), "exact", kDims, "identity");
      const auto is_dense = [&](goss_tensor* tensor, int number) {
        return same_bits(call(tensor, rank, number), call(identity.get(), rank, number));
      };
      std::vector<std::byte> saved;
      {
        const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "topk:dense_calls=3");
        expect(is_dense(tensor.get(), 0) && is_dense(tensor.get(), 1), "not dense");
        saved = save(tensor.get());
      }
      ok(goss_barrier(comm.get()), "barrier");
      const CommHandle later = make_comm(group, rank, kConfig + config);
      const TensorHandle tensor = make_tensor(later.get(), "w", kDims, "topk:dense_calls=3");
      load(tensor.get(), saved);
      std::vector<float> poisoned(kCount, rank == 1 ? std::nanf("") : 1.0F);
      fails(goss_allreduce(tensor.get(), poisoned.data(), GOSS_SUM), GOSS_ERR_NUMERIC, {"rank 1"}, "NaN");
      expect(is_dense(tensor.get(), 2), "the third call is not dense");
      expect(!is_dense(tensor.get(), 3), "the fourth call is dense");
      ok(goss_tensor_reset(tensor.get()), "reset");
      ok(goss_barrier(later.get()), "barrier");
      for (int i = 0; i < 3; ++i) expect(is_dense(tensor.get(), i), "not dense after a reset: ", i);
      expect(!is_dense(tensor.get(), 3), "the fourth call after a reset is dense");
    });
  }
}

TEST_CASE("gossip by all-reduces counts dense calls; other gossip refuses dense_calls=") {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    std::vector<float> model = normal_values(kSeed, rank, 0, kCount);
    const CommHandle mean = make_comm(group, rank, kConfig + " mixing=mean");
    const TensorHandle identity = make_tensor(mean.get(), "exact", kDims, "identity");
    const TensorHandle averaged = make_tensor(mean.get(), "w", kDims, "topk:dense_calls=1");
    std::vector<float> exact = model;
    ok(goss_mix(identity.get(), exact.data()), "mix");
    ok(goss_mix(averaged.get(), model.data()), "mix");
    expect(same_bits(model, exact), "the first mean is not dense");
    const CommHandle choco = make_comm(group, rank, kConfig + " mixing=choco");
    const TensorHandle tensor = make_tensor(choco.get(), "w", kDims, "topk:dense_calls=1");
    fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_UNSUPPORTED, {"'w'", "mixing=choco", "dense_calls=1"},
          "choco");
  });
}

TEST_CASE("goss_codec_apply ignores dense_calls=") {
  const std::vector<float> in = normal_values(kSeed, 0, 0, kCount);
  std::vector<float> with(kCount);
  std::vector<float> without(kCount);
  std::size_t bytes = 0;
  ok(goss_codec_apply("topk:dense_calls=5", in.data(), with.data(), 2, kDims.data(), 1, &bytes), "apply");
  ok(goss_codec_apply("topk", in.data(), without.data(), 2, kDims.data(), 1, &bytes), "apply");
  CHECK(same_bits(with, without));
}

TEST_CASE("dense_calls= out of range is refused, with the valid range") {
  for (const std::string calls : {"-1", "1000000001", "few"}) {
    CAPTURE(calls);
    const Shape shape{DType::float32, kDims};
    CHECK_THROWS_WITH_AS(make_codec("topk:dense_calls=" + calls, shape), doctest::Contains("from 0 to 1000000000"),
                         Error);
  }
}

}  // namespace gossamer::test::dense_calls_test
