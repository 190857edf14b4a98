// goss_tensor_set_residual.
#include <doctest/doctest.h>

#include <cmath>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::set_residual_test {
namespace {

constexpr std::uint64_t kSeed = 20261225;
constexpr int kRanks = 4;
constexpr std::size_t kCount = 61 * 40;

/// Each rank sets a residual and sums zeros. What was set must be in the sum, or still in a residual.
void expect_conserved(const std::string& config, const std::string& codec) {
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {61, 40}, codec);
    std::vector<float> sum = normal_values(kSeed, rank, 1, kCount);
    ok(goss_allreduce(tensor.get(), sum.data(), GOSS_SUM), "an all-reduce whose residual is replaced");
    std::vector<float> lost = normal_values(kSeed, rank, 0, kCount);
    ok(goss_tensor_set_residual(tensor.get(), lost.data()), "goss_tensor_set_residual");
    expect(same_bits(residual_of(tensor.get(), kCount), lost), "another residual than was set");
    std::ranges::fill(sum, 0.0F);
    ok(goss_allreduce(tensor.get(), sum.data(), GOSS_SUM), "all-reduce");
    std::ranges::transform(lost, residual_of(tensor.get(), kCount), lost.begin(), std::minus<>());
    ok(goss_comm_allreduce(comm.get(), lost.data(), lost.data(), kCount, GOSS_FLOAT32, GOSS_SUM, "identity"), "sum");
    expect(std::ranges::any_of(sum, [](float value) { return value != 0; }), "nothing was sent");
    for (std::size_t i = 0; i < kCount; ++i) {
      expect(std::abs(lost[i] - sum[i]) < 1e-4, "element ", i, ": ", lost[i], " has left the residuals, ", sum[i],
             " came");
    }
  });
}

TEST_CASE("a residual that was set is in the next sum or stays, whoever compresses") {
  for (const char* config : {"node=off", "node=2", "node=off granularity=model"}) {
    for (const char* codec : {"identity", "int8", "topk:ratio=0.05", "powersgd:rank=2"}) {
      CAPTURE(config);
      CAPTURE(codec);
      expect_conserved(config, codec);
    }
  }
}

TEST_CASE("a residual that is not finite is refused, and so is one for fragments") {
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "topk");
    const std::vector<float> good = normal_values(kSeed, 0, 0, kCount);
    ok(goss_tensor_set_residual(tensor.get(), good.data()), "goss_tensor_set_residual");
    std::vector<float> bad(kCount);
    bad[17] = NAN;
    fails(goss_tensor_set_residual(tensor.get(), bad.data()), GOSS_ERR_ARGUMENT, {"element 17", "'w'"}, "NaN");
    fails(goss_tensor_set_residual(tensor.get(), nullptr), GOSS_ERR_ARGUMENT, {"NULL"}, "NULL");
    expect(same_bits(residual_of(tensor.get(), kCount), good), "the residual has changed");

    const CommHandle outer = make_comm(group, rank, "transport=inproc mixing=mean every=4 fragments=2");
    const TensorHandle model = make_tensor(outer.get(), "model", {kCount}, "int8");
    fails(goss_tensor_set_residual(model.get(), good.data()), GOSS_ERR_UNSUPPORTED, {"fragments"}, "fragments");
  });
}

}  // namespace
}  // namespace gossamer::test::set_residual_test
