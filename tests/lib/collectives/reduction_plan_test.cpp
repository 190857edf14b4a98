// Reduction plans: the traffic predicted for them, which one reduce=auto takes, and that all-gathered payloads add up
// to exactly the sum of what the ranks encoded.
#include "lib/collectives/reduction_plan.hpp"
#include "base/error.hpp"

#include <doctest/doctest.h>

#include <cmath>
#include <numeric>
#include <optional>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::reduction_plan_test {
namespace {

constexpr std::size_t kCount = 100000;
const Shape kShape{DType::float32, {kCount}};

std::vector<Dimension> ring(int ranks) {
  return {{.size = static_cast<std::size_t>(ranks)}};
}

double bytes_of(const std::string& spec, const std::string& plan, const std::vector<Dimension>& dimensions,
                const std::optional<Density>& measured = {}) {
  for (const ReductionPlan& each : reduction_plans(spec, kShape, dimensions)) {
    if (each.name == plan) return predicted_bytes(each, kShape, dimensions, measured);
  }
  fail(Status::internal, spec, " has no plan '", plan, "'");
}

std::string taken(const std::string& spec, int ranks) {
  return cheapest(reduction_plans(spec, kShape, ring(ranks))).name;
}

std::string refusal(const std::string& spec) {
  try {
    make_codec(spec, Shape{DType::float32, {100, 100}});
  } catch (const Error& error) {
    CHECK(error.status() == Status::argument);
    return error.what();
  }
  return "";
}

/// Small integers, so that float sums are exact in any order.
std::vector<float> integers(int rank, std::size_t count) {
  std::mt19937_64 random(mixed_seed(88, rank, 0));
  std::vector<float> values(count);
  for (float& value : values) value = static_cast<float>(static_cast<int>(random() % 2001) - 1000);
  return values;
}

/// The sum over the ranks of each rank's input, encoded and decoded by itself.
std::vector<float> oracle(const std::string& codec, int ranks, std::size_t count) {
  std::vector<float> sum(count, 0.0F);
  std::vector<float> one(count);
  for (int rank = 0; rank < ranks; ++rank) {
    std::size_t bytes = 0;
    ok(goss_codec_apply(codec.c_str(), integers(rank, count).data(), one.data(), 1, &count, 0, &bytes), codec);
    for (std::size_t i = 0; i < count; ++i) sum[i] += one[i];
  }
  return sum;
}

}  // namespace

TEST_CASE("predicted bytes follow the formulas for gathered, merged and re-encoded payloads") {
  for (const int n : {1, 2, 3, 8, 16}) {
    INFO(n << " ranks");
    const double payload = 8.0 + 2.0 * kCount;
    CHECK(bytes_of("fp16", "in steps", ring(n)) == doctest::Approx(2.0 * (n - 1) / n * payload));
    CHECK(bytes_of("fp16", "all-gather", ring(n)) == doctest::Approx((n - 1) * payload));
    // The union of t ranks' random selections has density 1 - (1 - rho)^t. An entry takes a float and about
    // log2(1/density) + 1.5 bits.
    const auto bytes = [](int t) {
      const double density = 1 - std::pow(0.99, t);
      return density * kCount * (4 + (1.5 - std::log2(density)) / 8);
    };
    double sent = bytes(n) * (n - 1) / n;
    for (int t = 1; t < n; ++t) sent += bytes(t) / n;
    CHECK(bytes_of("topk:ratio=0.01", "union", ring(n)) == doctest::Approx(sent).epsilon(0.01));
    CHECK(bytes_of("topk:ratio=0.01", "all-gather", ring(n)) == doctest::Approx((n - 1) * bytes(1)).epsilon(0.01));
  }
}

TEST_CASE("reduce=auto gathers disjoint supports, merges others, and re-encodes if that saves more than half") {
  CHECK(taken("topk:ratio=0.01", 2) == "all-gather");
  CHECK(taken("topk:ratio=0.01", 16) == "reselect");
  CHECK(taken("topk:ratio=0.9", 16) == "union");
  CHECK(taken("fp16", 2) == "all-gather");
  CHECK(taken("fp16", 8) == "in steps");
  CHECK(taken("terngrad", 8) == "in steps");
}

TEST_CASE("reduce=auto keeps several plans if densities can be measured; plans share a codec where specs agree") {
  CodecChoice sparse = make_codec("topk:ratio=0.01,reduce=auto", kShape);
  const std::vector<ReductionPlan> plans = plans_to_take(sparse, kShape, ring(4));
  REQUIRE(plans.size() == 3);
  CHECK(plans[0].spec == "topk:merge=union,ratio=0.01,reduce=steps");
  CHECK(plans[1].spec == "topk:merge=reselect,ratio=0.01,reduce=steps");
  CHECK(plans[2].spec == "topk:merge=union,ratio=0.01,reduce=allgather");
  CHECK(plans[2].codec == plans[0].codec);
  CHECK(plans[1].codec != plans[0].codec);
  CHECK(plans[1].codec->stepwise()->mergeable() == nullptr);
  CodecChoice dense = make_codec("int8:reduce=auto", kShape);
  const std::vector<ReductionPlan> one = plans_to_take(dense, kShape, ring(2));
  REQUIRE(one.size() == 1);
  CHECK(one[0].gathered);
  CodecChoice told = make_codec("topk:ratio=0.01", kShape);
  CHECK(plans_to_take(told, kShape, ring(4)).size() == 1);
}

TEST_CASE("the predicted density of partial sums is exact for independent, equal and partly equal supports") {
  for (const std::size_t n : {2U, 3U, 8U, 64U}) {
    for (const double share : {0.0001, 0.01, 0.3}) {
      for (const double common : {0.0, 0.2, 1.0}) {  // part of each rank's support; the rest is independent
        const double rest = (1 - common) * share / (1 - common * share);
        const auto union_of = [&](std::size_t t) {
          return 1 - (1 - common * share) * std::pow(1 - rest, static_cast<double>(t));
        };
        const Density measured{share, union_of(n)};
        for (std::size_t t = 1; t <= n; ++t) {
          CAPTURE(t);
          CAPTURE(n);
          CAPTURE(share);
          CHECK(measured.of(t, n) == doctest::Approx(union_of(t)).epsilon(1e-6));
        }
      }
      const double apart = std::min(1.0, share * static_cast<double>(n));
      for (std::size_t t = 1; t <= n; ++t) {
        CHECK(Density{share, apart}.of(t, n) <= std::min(1.0, share * static_cast<double>(t)) + 1e-12);
        if (apart < 0.1) {
          CHECK(Density{share, apart}.of(t, n) == doctest::Approx(share * static_cast<double>(t)).epsilon(0.05));
        }
      }
    }
  }
}

TEST_CASE("measured densities decide: equal supports are merged, however many ranks; disjoint ones are gathered") {
  const Density equal{0.01, 0.01};
  for (const int n : {3, 8, 64}) {
    const double entry = 0.01 * kCount * (4 + (1.5 + std::log2(100.0)) / 8);
    CHECK(bytes_of("topk:ratio=0.01", "union", ring(n), equal) ==
          doctest::Approx(2.0 * (n - 1) / n * entry).epsilon(0.01));
    CHECK(bytes_of("topk:ratio=0.01", "all-gather", ring(n), equal) == doctest::Approx((n - 1) * entry).epsilon(0.01));
  }
  const Density disjoint{0.01, 0.04};
  const std::vector<Dimension> complete = {{.size = 4, .direct = true}};
  const auto raw = [&](double share) { return share * kCount * 8; };
  CHECK(bytes_of("topk:ratio=0.01,indices=raw", "union", ring(4), disjoint) ==
        doctest::Approx(raw(0.01 + 0.02 + 0.03) / 4 + 0.75 * raw(0.04)).epsilon(0.01));
  CHECK(bytes_of("topk:ratio=0.01,indices=raw", "union", complete, disjoint) ==
        doctest::Approx(0.75 * raw(0.01) + 0.75 * raw(0.04)).epsilon(0.01));
  const std::vector<Dimension> torus = {{.size = 2}, {.size = 2}};
  CHECK(bytes_of("topk:ratio=0.01,indices=raw", "union", torus, disjoint) ==
        doctest::Approx(raw(0.01) / 2 + raw(0.02) / 4 + 0.75 * raw(0.04)).epsilon(0.01));
}

TEST_CASE("reduce= with a wrong value or codec is refused, with a sentence that says why") {
  CHECK(refusal("topk:reduce=ring") == "codec topk: reduce=ring is not valid; reduce is one of steps, allgather, auto");
  for (const std::string codec : {"identity", "powersgd:rank=2"}) {
    const std::string separator = codec.find(':') == std::string::npos ? ":" : ",";
    CHECK(refusal(codec + separator + "reduce=allgather").find("reduce=allgather is not valid") != std::string::npos);
    CHECK(refusal(codec + separator + "reduce=auto").empty());
  }
}

TEST_CASE("gathered payloads and exact unions are the oracle's sum to the bit, on every topology") {
  INFO("seed 88");
  const std::vector<std::string> specs = {"topk:ratio=0.05,reduce=allgather", "topk:ratio=0.05",
                                          "fp16:reduce=allgather"};
  for (int ranks = 1; ranks <= 8; ++ranks) {
    for (const std::string& topology : topologies_of(ranks)) {
      for (const std::size_t count : {std::size_t{1}, std::size_t{1009}, std::size_t{100003}}) {
        ThreadGroup group(ranks);
        run_ranks(ranks, [&](int rank) {
          const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 topology=" + topology);
          for (const std::string& spec : specs) {
            const TensorHandle tensor = make_tensor(comm.get(), spec, {count}, spec);
            std::vector<float> data = integers(rank, count);
            ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), spec);
            expect(same_bits(data, oracle(spec, ranks, count)), spec, " on ", topology, ", ", ranks, " ranks, ", count,
                   " elements: not the oracle's sum");
          }
        });
      }
    }
  }
}

TEST_CASE("sums of integer codes are the same to the bit in steps and gathered, on every topology") {
  INFO("seed 88");
  constexpr std::size_t kSize = 20011;
  for (int ranks = 1; ranks <= 8; ++ranks) {
    for (const std::string& topology : topologies_of(ranks)) {
      ThreadGroup group(ranks);
      run_ranks(ranks, [&](int rank) {
        for (const std::string options : {"bits=2,bucket=0", "bits=4,bucket=0,coding=elias", "bits=3,coding=elias"}) {
          // With 1344 = 2^6 · 21 as largest value, every unit is a power of two times 21 / 1, 7 or 3, so that sums are
          // exact.
          std::vector<float> input = integers(rank, kSize);
          for (float& value : input) value = std::trunc(value / 10);
          for (std::size_t i = 0; i < kSize; i += 512) input[i] = 1344;
          std::vector<std::vector<float>> results;
          for (const std::string more : {"reduce=allgather", "reduce=steps", "reduce=steps,coding=planes"}) {
            const std::size_t coding = options.find(",coding");
            const std::string kept = more.find("coding") == std::string::npos ? options : options.substr(0, coding);
            const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 topology=" + topology);
            const TensorHandle tensor = make_tensor(comm.get(), "w", {kSize}, "qsgd:" + kept + "," + more);
            results.push_back(input);
            ok(goss_allreduce(tensor.get(), results.back().data(), GOSS_SUM), more);
          }
          for (const auto& result : results) {
            expect(same_bits(result, results[0]), options, " on ", topology, ", ", ranks, " ranks: not the same sum");
          }
        }
      });
    }
  }
}

TEST_CASE("calls send the predicted bytes, plus headers and records") {
  constexpr std::size_t kLarge = 2'000'000;
  for (const int ranks : {2, 4, 7}) {
    for (const std::string spec : {"fp16", "int8", "terngrad", "topk:ratio=0.01", "qsgd:bits=2,norm=l2"}) {
      for (const ReductionPlan& plan : reduction_plans(spec, Shape{DType::float32, {kLarge}}, ring(ranks))) {
        std::vector<double> sent(static_cast<std::size_t>(ranks));
        ThreadGroup group(ranks);
        run_ranks(ranks, [&](int rank) {
          const CommHandle comm = make_comm(group, rank, "transport=inproc");
          const TensorHandle tensor = make_tensor(comm.get(), "w", {kLarge}, plan.spec);
          std::vector<float> data = normal_values(77, rank, 0, kLarge);
          ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), plan.spec);
          sent[static_cast<std::size_t>(rank)] = static_cast<double>(stats_of(tensor.get()).bytes_sent);
        });
        const double mean = std::accumulate(sent.begin(), sent.end(), 0.0) / ranks;
        INFO("seed 77, " << ranks << " ranks, " << plan.spec << ": " << mean << " bytes, predicted " << plan.bytes);
        CHECK(mean == doctest::Approx(plan.bytes).epsilon(0.05));
      }
    }
  }
}

}  // namespace gossamer::test::reduction_plan_test
