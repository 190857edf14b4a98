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

}  // namespace gossamer::test::traps_test
