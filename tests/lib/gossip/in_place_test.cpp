// goss_mix_in_place changes no bit of the results.
#include <doctest/doctest.h>

#include <cmath>

#include "tests/support/outer_steps.hpp"

namespace gossamer::test::outer_steps::in_place_test {
namespace {

/// The first `in_place` ranks mix in place.
Floats trained(int ranks, int in_place, const std::string& config, const Sides& model, goss_dtype dtype) {
  return on_ranks(ranks, config, [&](goss_comm* comm, int rank) {
    Trainee own(make_packed(comm, model, dtype), count_in(model), rank, static_cast<DType>(dtype));
    if (rank < in_place) ok(goss_mix_in_place(own.tensor()), "goss_mix_in_place");
    own.set(move_of(rank, 99, count_in(model)));
    own.flush();
    own.train(0, 5);
    own.flush();
    return own.values();
  });
}

TEST_CASE("ranks that mix in place get the bits of ranks that do not") {
  for (const std::string keys : {"outer=adaptive codec=int4", "outer=adaptive codec=int4 node=2", "outer=iso node=on",
                                 "outer=nesterov codec=topk:ratio=0.1 transport=tcp", "outer=none",
                                 "codec=int8 fragments=2 late=1", "codec=int8 granularity=model"}) {
    for (const goss_dtype dtype : {GOSS_FLOAT32, GOSS_FLOAT64, GOSS_FLOAT16, GOSS_BFLOAT16}) {
      if (keys.ends_with("model") && size_of(static_cast<DType>(dtype)) == 2) continue;  // goss_mix refuses that.
      for (const int ranks : {1, 4}) {
        INFO(keys, ", type ", dtype, ", ", ranks, " ranks");
        const std::string config = keys + " every=2";
        CHECK(same_bits(trained(ranks, 3, config, small_model(), dtype),
                        trained(ranks, 0, config, small_model(), dtype)));
      }
    }
  }
}

TEST_CASE("the number of threads changes no bit of an outer step") {
  const Sides model = {{17011, 9}, {1, 70001}, {8, 9001}};
  for (const goss_dtype dtype : {GOSS_FLOAT32, GOSS_FLOAT64, GOSS_BFLOAT16}) {
    INFO("type ", dtype);
    CHECK(same_bits(trained(2, 1, "outer=adaptive every=2 threads=1", model, dtype),
                    trained(2, 1, "outer=adaptive every=2 threads=3", model, dtype)));
  }
}

TEST_CASE("a mix in place that meets NaN leaves the model of the last exchange, and the training goes on") {
  for (const std::string config : {"outer=adaptive codec=int4", "outer=nesterov codec=int8 node=2", "outer=nesterov"}) {
    INFO(config);
    const auto train = [&](bool meets_nan) {
      return on_ranks(4, config, [&](goss_comm* comm, int rank) {
        const std::size_t count = count_in(small_model());
        Trainee own(make_packed(comm, small_model()), count, rank);
        ok(goss_mix_in_place(own.tensor()), "goss_mix_in_place");
        own.train(0, 3);
        if (meets_nan) {
          own.set(Floats(count, rank == 1 ? std::nanf("") : 1));
          expect(own.mix() == GOSS_ERR_NUMERIC, "NaN is taken");
        }
        own.train(3, 5);
        return own.values();
      });
    };
    CHECK(same_bits(train(true), train(false)));
  }
}

}  // namespace
}  // namespace gossamer::test::outer_steps::in_place_test
