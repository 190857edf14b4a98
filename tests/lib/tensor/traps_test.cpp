// Programs may trap floating-point exceptions: the library raises none, from the making of a communicator to its end,
// on any finite input whose sum is a float.
#include <doctest/doctest.h>

#include "compress/staging.hpp"
#include "tests/compress/codec_cases.hpp"
#include "tests/support/every_target.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/traps.hpp"

namespace gossamer::test::traps_test {
namespace {

const Dims kShape = {37, 41};

/// Sums and means of each input that every codec meets.
void reduce_all(goss_comm* comm, const std::string& codec, goss_dtype dtype) {
  const TensorHandle tensor = make_tensor(comm, sentence(codec, " ", static_cast<int>(dtype)), kShape, codec, dtype);
  std::vector<double> data(count_of(kShape));
  const auto type = static_cast<DType>(dtype);
  for (const std::string_view pattern : kPatterns) {
    const std::vector<float> values = make_input(pattern, data.size(), 7);
    if (type == DType::float16 && (pattern == "huge" || pattern == "wide range")) continue;  // sums beyond 65504
    for (const goss_op op : {GOSS_SUM, GOSS_MEAN}) {
      stage_out(type, values, std::as_writable_bytes(std::span(data)).first(values.size() * size_of(type)));
      ok(goss_allreduce(tensor.get(), data.data(), op), sentence(codec, ", input '", pattern, "'"));
    }
  }
}

void reduce_on_four_ranks(const std::string& config) {
  INFO(config);
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
    for (const std::string& codec : law_specs()) reduce_all(comm.get(), codec, GOSS_FLOAT32);
    for (const std::string& codec : every_codec()) {
      for (const goss_dtype dtype : {GOSS_FLOAT64, GOSS_FLOAT16, GOSS_BFLOAT16}) reduce_all(comm.get(), codec, dtype);
    }
  });
}

}  // namespace

TEST_CASE("no all-reduce raises a floating-point exception") {
  const Traps traps;
  on_every_target([] { reduce_on_four_ranks("node=off"); });
  for (const std::string config : {"node=on", "topology=auto codec=auto", "topology=torus:2x2 threads=2"}) {
    reduce_on_four_ranks(config);
  }
}

TEST_CASE("no weight of a mean raises a floating-point exception") {
  const Traps traps;
  for (const std::string config : {"node=off", "node=on", "node=off codec=int8 min_compress=0"}) {
    INFO(config);
    ThreadGroup group(3);
    run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const auto expect_mean = [&]<typename Real>(Real unit, double weight, goss_dtype dtype) {
        std::vector<Real> values(40, unit * static_cast<Real>(rank + 1));
        const goss_array array{values.data(), dtype, 1, values.size()};
        const goss_samples mine{rank == 1 ? weight / 2 : weight, 1.0 + rank};
        goss_samples all{};
        ok(goss_allreduce_arrays(comm.get(), 1, 1, &array, GOSS_MEAN, &mine, &all), "goss_allreduce_arrays");
        const auto mean = static_cast<double>(values.back() / unit);
        expect(std::abs(mean - 2) < 0.05 && std::abs(all.loss - 2) < 1e-12, "weight ", weight, ": the mean is ", mean);
        ok(goss_free_lists(comm.get(), 1), "goss_free_lists");
      };
      for (const double weight : {1e-300, 3.0, 1e8, 6e27, 1e29, 1e38, 1e39, 1e300, 7e307}) {
        for (const float unit : {1.0F, 1e10F, 1e30F}) expect_mean(unit, weight, GOSS_FLOAT32);
        expect_mean(config.ends_with("=0") ? 1e30 : 1e300, weight, GOSS_FLOAT64);
      }
      const goss_samples too_much{1e308, 1.0 + rank};
      fails(goss_allreduce_arrays(comm.get(), 0, 0, nullptr, GOSS_MEAN, &too_much, nullptr), GOSS_ERR_ARGUMENT,
            {"too large for a double"}, "weights without a sum");
    });
  }
}

}  // namespace gossamer::test::traps_test
