// Local methods: steps without exchanges (every=), and optimisers over exchanges (outer=).
#include <doctest/doctest.h>

#include <cmath>
#include <cstddef>
#include <cstring>

#include "compress/staging.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::outer_optimiser_test {
namespace {

constexpr std::uint64_t kSeed = 77;
constexpr std::size_t kCount = 40;
constexpr double kRate = 0.1;

/// Each rank minimises its squared distance from a target of its own: the gradient is x − target.
std::vector<double> target_of(int rank) {
  const std::vector<float> values = normal_values(kSeed, rank, 0, kCount);
  return {values.begin(), values.end()};
}

/// The ranks' models after some steps of gradient descent, each followed by goss_mix.
using Run = std::vector<std::vector<double>>;

Run train(const std::string& config, int ranks, int steps) {
  Run models(static_cast<std::size_t>(ranks));
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc topology=complete " + config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity", GOSS_FLOAT64);
    std::vector<double> model(kCount, 1.0);
    const std::vector<double> target = target_of(rank);
    for (int step = 0; step < steps; ++step) {
      for (std::size_t i = 0; i < kCount; ++i) model[i] -= kRate * (model[i] - target[i]);
      ok(goss_mix(tensor.get(), model.data()), config);
    }
    models[static_cast<std::size_t>(rank)] = std::move(model);
  });
  return models;
}

/// The outer step, as in OuterRule.
struct Rule {
  double alpha = 1, beta = 0;
  bool nesterov = false;
};

struct Case {
  std::string config;  ///< which says the same as what follows
  int every = 1, from = 0;
  Rule rule;
  bool outer = false;
};

/// What train() must come to, computed in float64 without the library: local steps, a mean, an outer step.
Run expected(int ranks, int steps, const Case& wanted) {
  const Rule& rule = wanted.rule;
  Run models(static_cast<std::size_t>(ranks), std::vector<double>(kCount, 1.0));
  std::vector<double> start, u(kCount, 0.0);
  for (int step = 0; step < steps; ++step) {
    for (int rank = 0; rank < ranks; ++rank) {
      const std::vector<double> target = target_of(rank);
      for (std::size_t i = 0; i < kCount; ++i) {
        double& x = models[static_cast<std::size_t>(rank)][i];
        x -= kRate * (x - target[i]);
      }
    }
    if (step >= wanted.from && (step - wanted.from + 1) % wanted.every != 0) continue;
    std::vector<double> mean(kCount, 0.0);
    for (const std::vector<double>& model : models) {
      for (std::size_t i = 0; i < kCount; ++i) mean[i] += model[i] / ranks;
    }
    for (std::size_t i = 0; wanted.outer && !start.empty() && i < kCount; ++i) {
      const double descent = start[i] - mean[i];
      u[i] = rule.beta * u[i] + descent;
      mean[i] = start[i] - rule.alpha * (rule.nesterov ? descent + rule.beta * u[i] : u[i]);
    }
    start = mean;
    for (std::vector<double>& model : models) model = mean;
  }
  return models;
}

double difference(const Run& a, const Run& b) {
  double worst = 0;
  for (std::size_t rank = 0; rank < a.size(); ++rank) {
    for (std::size_t i = 0; i < kCount; ++i) worst = std::max(worst, std::abs(a[rank][i] - b[rank][i]));
  }
  return worst;
}

std::vector<std::byte> rounded_to(DType type, const std::vector<double>& values) {
  std::vector<std::byte> bytes(values.size() * size_of(type));
  if (type == DType::float64) {
    std::memcpy(bytes.data(), values.data(), bytes.size());
  } else {
    stage_out(type, std::vector<float>(values.begin(), values.end()), bytes);
  }
  return bytes;
}

std::vector<double> widened(DType type, const std::vector<std::byte>& bytes) {
  std::vector<float> floats(bytes.size() / size_of(type));
  stage_in(type, bytes, floats);
  std::vector<double> values(floats.begin(), floats.end());
  if (type == DType::float64) std::memcpy(values.data(), bytes.data(), bytes.size());
  return values;
}

/// A type, and the distance of its numbers between 1 and 2.
struct Spacing {
  DType type;
  double unit;
};

/// Three ranks begin with one model between 1.25 and 1.5, and move it once, by 3 units in the mean. A momentum of 0.75
/// makes 12 units of that, and then has died out. `spread`: by how many units the ranks' moves differ.
void expect_momentum_to_die_out(goss_comm* comm, const std::string& codec, Spacing spacing, int spread) {
  constexpr std::size_t kElements = 1100;
  const auto [type, unit] = spacing;
  const TensorHandle tensor = make_tensor(comm, "w", {kElements}, codec, static_cast<goss_dtype>(type));
  std::vector<double> start(kElements);
  for (std::size_t i = 0; i < kElements; ++i) start[i] = 1.25 + static_cast<double>(i % 32) / 128;
  std::vector<std::byte> model = rounded_to(type, start);
  ok(goss_mix_flush(tensor.get()), "goss_mix_flush");
  ok(goss_mix(tensor.get(), model.data()), "the first exchange");
  start = size_of(type) == 2 ? start : widened(type, model);
  expect(widened(type, model) == start, name_of(type), ": the first exchange has changed equal models");
  std::vector<double> moved = start;
  for (double& each : moved) each += (3 + spread * (goss_comm_rank(comm) - 1)) * unit;
  model = rounded_to(type, moved);
  for (int step = 0; step < 120; ++step) ok(goss_mix(tensor.get(), model.data()), "goss_mix");
  const std::vector<double> end = widened(type, model);
  // The common model of a 16-bit tensor is finer than the tensor. Other types round it in each of the first exchanges.
  const double allowed = size_of(type) == 2 ? 0 : 2;
  for (std::size_t i = 0; i < kElements; ++i) {
    const double units = (end[i] - start[i]) / unit;
    expect(std::abs(units - 12) <= allowed, name_of(type), ", ", codec, ": element ", i, " has moved by ", units);
  }
}

std::vector<std::byte> from_hex(std::string_view digits) {
  const auto value = [](char digit) { return digit <= '9' ? digit - '0' : digit - 'a' + 10; };
  std::vector<std::byte> bytes;
  for (std::size_t i = 0; i < digits.size(); i += 2) {
    bytes.push_back(static_cast<std::byte>(16 * value(digits[i]) + value(digits[i + 1])));
  }
  return bytes;
}

}  // namespace

TEST_CASE("the momentum of one move dies out in every type, with and without a codec and fragments") {
  for (const std::string config : {"mixing=mean", "mixing=mean fragments=2", "mixing=mean fragments=2 late=1",
                                   "mixing=average topology=complete"}) {
    CAPTURE(config);
    const bool is_mean = config.starts_with("mixing=mean");
    ThreadGroup group(3);
    CHECK_NOTHROW(run_ranks(3, [&](int rank) {
      const CommHandle comm = make_comm(
          group, rank, "transport=inproc min_compress=0 every=2 outer=nesterov:rate=1,momentum=0.75 " + config);
      for (const Spacing spacing : {Spacing{DType::bfloat16, 0x1p-7}, Spacing{DType::float16, 0x1p-10},
                                    Spacing{DType::float32, 0x1p-23}, Spacing{DType::float64, 0x1p-52}}) {
        if (!is_mean && size_of(spacing.type) > 2) continue;  // whole models are mixed there, and rounded each time
        expect_momentum_to_die_out(comm.get(), "identity", spacing, is_mean ? 3 : 0);
        if (is_mean) expect_momentum_to_die_out(comm.get(), "topk:ratio=1", spacing, 3);
      }
    }));
  }
}

TEST_CASE("float64 tensors keep their precision in the vector of granularity=model") {
  for (const std::string config : {"", "fragments=2 late=1"}) {
    CAPTURE(config);
    ThreadGroup group(3);
    CHECK_NOTHROW(run_ranks(3, [&](int rank) {
      const std::string common = "transport=inproc min_compress=0 node=off granularity=model mixing=mean every=2 ";
      const CommHandle comm = make_comm(group, rank, common + "outer=nesterov:rate=1,momentum=0.75 " + config);
      expect_momentum_to_die_out(comm.get(), "topk:ratio=1", {DType::float64, 0x1p-52}, 3);
    }));
  }
}

TEST_CASE("a float32 tensor does not round the float64 tensors of its model") {
  ThreadGroup group(2);
  CHECK_NOTHROW(run_ranks(2, [&](int rank) {
    const CommHandle comm =
        make_comm(group, rank, "transport=inproc min_compress=0 node=off granularity=model mixing=mean");
    const TensorHandle wide = make_tensor(comm.get(), "wide", {5}, "int8", GOSS_FLOAT64);
    const TensorHandle narrow = make_tensor(comm.get(), "narrow", {7}, "int8");
    std::vector<double> doubles(5, 1 + rank * 0x1p-40);
    std::vector<float> floats(7, static_cast<float>(rank));
    std::array<goss_request*, 2> requests{};
    ok(goss_imix(wide.get(), doubles.data(), requests.data()), "goss_imix");
    ok(goss_imix(narrow.get(), floats.data(), &requests[1]), "goss_imix");
    ok(goss_wait_all(2, requests.data()), "goss_wait_all");
    expect(doubles == std::vector(5, 1 + 0x1p-41) && floats == std::vector(7, 0.5F), "the first mean is not exact");
  }));
}

// Version e4db1e4 saved these states on one rank: after a flush of the model {1, 2}, and one goss_mix of {3, 6}.
TEST_CASE("released states of float64 tensors, which hold the outer optimiser's memory as floats, go on") {
  struct Released {
    std::string config;
    std::string_view state;
    std::vector<double> model;  ///< when the state was saved
    std::vector<double> next;   ///< after one more goss_mix
    std::string codec = "identity";
  };
  for (const Released& each :
       {Released{"outer=slowmo:alpha=2",
                 "474f5353545352344f2e60c3059cf8330200000000000000000000000000000000000000000000000100000000000000"
                 "0000000000000000000000000000f03f0000000000000000000000000000000000000000000000000500000000000000"
                 "266b3a5e000000000000000001000000000000000000000000000000000000000200000000000000faf00e7f14c9233d"
                 "0000000002000000b9a3dbb69697844b0000a04000002041000000c0000080c00000803f9d0eaf792c8422b8",
                 {5, 10},
                 {7, 14}},
        Released{"outer=slowmo:alpha=2 late=1",
                 "474f5353545352344f2e60c3059cf8330000000000000000000000000000000000000000000000000100000000000000"
                 "0200000000000000000000000000f03f0000000000000000000000000000000000000000000000000b00000000000000"
                 "c692240b000000000000000001000000000000000000000000000000000000000200000000000000faf00e7f14c9233d"
                 "0000000002000000bca3dbb69697844b00000000000000000000000000000040000080400000803f0000a04000002041"
                 "000000c0000080c00000803fc5270cc5eaa1d425",
                 {3, 6},
                 {5, 10}},
        Released{"granularity=model",
                 "474f5353545352341e43bc7490533a3b0200000000000000000000000000000000000000010000000100000000000000"
                 "0000000000000000000000000000f03f0000000000000000000000000000000000000000000000000300000000000000"
                 "a9b9d62a000000000000000001000000000000000000000000000000000000000200000000000000b90ce4676c29eaf2"
                 "00000000000000000000000000000000000040400000c0400000803f5ea7af632da26a9e",
                 {3, 6},
                 {3, 6},
                 "fp16"},
        Released{"granularity=model outer=slowmo:alpha=2",
                 "474f5353545352341e43bc7490533a3b0200000000000000000000000000000000000000010000000100000000000000"
                 "0000000000000000000000000000f03f0000000000000000000000000000000000000000000000000500000000000000"
                 "266b3a5e000000000000000001000000000000000000000000000000000000000200000000000000b90ce4676c29eaf2"
                 "0000000000000000b9a3dbb69697844b0000a04000002041000000c0000080c00000803f711893050505756a",
                 {5, 10},
                 {7, 14},
                 "fp16"},
        Released{"granularity=model outer=slowmo:alpha=2 late=1",
                 "474f5353545352341e43bc7490533a3b0000000000000000000000000000000000000000000000000100000000000000"
                 "0200000000000000000000000000f03f0000000000000000000000000000000000000000000000000b00000000000000"
                 "c692240b000000000000000001000000000000000000000000000000000000000200000000000000b90ce4676c29eaf2"
                 "0000000000000000bca3dbb69697844b00000000000000000000000000000040000080400000803f0000a04000002041"
                 "000000c0000080c00000803f959f00478aebd796",
                 {3, 6},
                 {5, 10},
                 "fp16"}}) {
    for (const int ranks : {1, 2}) {
      INFO(ranks << " ranks " << each.config);
      ThreadGroup group(ranks);
      CHECK_NOTHROW(run_ranks(ranks, [&](int rank) {
        const CommHandle comm =
            make_comm(group, rank, "transport=inproc min_compress=0 node=off mixing=mean " + each.config);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {2}, each.codec, GOSS_FLOAT64);
        load(tensor.get(), from_hex(each.state));
        load(tensor.get(), save(tensor.get()));
        std::vector<double> model = each.model;
        ok(goss_mix(tensor.get(), model.data()), "goss_mix");
        expect(model == each.next, "the model is at ", model[0], " and ", model[1]);
      }));
    }
  }
}

TEST_CASE("with an exchange of all ranks after every step, training is plain gradient descent on the mean gradient") {
  INFO("seed " << kSeed);
  for (const int ranks : {1, 2, 5}) {
    for (const std::string mixing : {"average", "mean"}) {
      std::vector<double> plain(kCount, 1.0);
      for (int step = 0; step < 30; ++step) {
        for (std::size_t i = 0; i < kCount; ++i) {
          double gradient = 0;
          for (int rank = 0; rank < ranks; ++rank) gradient += (plain[i] - target_of(rank)[i]) / ranks;
          plain[i] -= kRate * gradient;
        }
      }
      const Run models = train("mixing=" + mixing + " every=1", ranks, 30);
      CHECK(difference(models, Run(models.size(), plain)) < 1e-12);
    }
  }
}

TEST_CASE("local steps, post-local switching and outer optimisers do what their formulas say") {
  INFO("seed " << kSeed);
  for (const Case& each : {
           Case{"every=4 outer=none", 4, 0, {}, false},
           Case{"every=5 every_from=7 outer=none", 5, 7, {}, false},
           Case{"every=4 outer=slowmo:beta=0.5", 4, 0, {1, 0.5, false}, true},
           Case{"every=3 outer=slowmo:alpha=0.8,beta=0.2", 3, 0, {0.8, 0.2, false}, true},
           Case{"every=4 outer=bmuf", 4, 0, {1, 0.75, false}, true},
           Case{"every=4 outer=bmuf:eta=0.5,zeta=0.9,nesterov=on", 4, 0, {0.9, 0.5, true}, true},
           Case{"every=4 outer=nesterov", 4, 0, {0.7, 0.9, true}, true},
           Case{"every=6 every_from=5 outer=slowmo:beta=0.3", 6, 5, {1, 0.3, false}, true},
           Case{"every=4 outer=slowmo:beta=0", 4, 0, {}, false},
           Case{"every=4 outer=nesterov:rate=1,momentum=0", 4, 0, {}, false},
       }) {
    const Run wanted = expected(4, 40, each);
    INFO(each.config);
    for (const std::string mixing : {"average", "mean"}) {
      CHECK(difference(train("mixing=" + mixing + " " + each.config, 4, 40), wanted) < 1e-12);
    }
  }
}

TEST_CASE("between exchanges nothing is sent; the state of an outer optimiser is saved") {
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=mean every=4 outer=nesterov");
    TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    std::vector<float> model = normal_values(kSeed, rank, 1, kCount);
    const auto step = [&](int count) {
      for (int i = 0; i < count; ++i) ok(goss_mix(tensor.get(), model.data()), "mix");
    };
    const auto sent = [&] { return stats_of(tensor.get()).bytes_sent; };
    step(3);
    expect(sent() == 0, "sent ", sent(), " bytes before the fourth call");
    step(7);
    expect(sent() > 0, "nothing sent");
    const std::vector<std::byte> saved = save(tensor.get());
    const std::vector<float> here = model;
    step(9);
    const std::vector<float> uninterrupted = model;
    tensor.reset();
    group.barrier();
    tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    load(tensor.get(), saved);
    model = here;
    step(9);
    expect(same_bits(model, uninterrupted), "not the same after a restart");
  });
}

TEST_CASE("unknown outer optimisers and keys are refused") {
  ThreadGroup group(1);
  run_ranks(1, [&](int rank) {
    const auto refused = [&](const std::string& config, const std::vector<std::string>& words) {
      fails(try_comm(group, rank, "transport=inproc " + config), GOSS_ERR_ARGUMENT, words, config);
    };
    refused("outer=adam", {"adam", "none", "slowmo", "bmuf", "nesterov"});
    refused("outer=slowmo:rate=1", {"rate", "alpha", "beta"});
    refused("outer=slowmo:beta=1", {"beta", "1"});
    refused("every=0", {"every", "0"});
  });
}

}  // namespace gossamer::test::outer_optimiser_test
