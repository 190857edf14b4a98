// reduce=auto: every call takes the plan that sends least, by the densities that earlier calls have measured. All ranks
// change plans at the same call, and the two laws hold whichever plan follows which.
#include <doctest/doctest.h>

#include <array>
#include <cmath>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::reduce_auto_test {
namespace {

constexpr std::uint64_t kSeed = 2718;

/// The text "takes union since call 3, by …" that goss_comm_describe gives for the only tensor.
std::string choice_of(const goss_comm* comm) {
  const std::string text = describe(comm);
  const std::size_t start = text.find("takes ");
  expect(start != std::string::npos, "no choice in: ", text);
  return text.substr(start, text.find('\n', start) - start);
}
std::string plan_in(const std::string& choice) {
  return choice.substr(6, choice.find(" since") - 6);
}

/// What one call did on each rank.
struct CallSeen {
  std::vector<std::vector<float>> results;    // by rank
  std::vector<std::vector<float>> residuals;  // after the call
  std::vector<std::string> choices;
  std::vector<std::uint64_t> sent;
};

/// Runs `calls` all-reduces; rank r passes `input(r, call)`.
template <typename Input>
std::vector<CallSeen> run_calls(int ranks, const std::string& topology, const std::string& codec, int calls,
                                const Input& input) {
  const auto n = static_cast<std::size_t>(ranks);
  std::vector<CallSeen> seen(static_cast<std::size_t>(calls));
  for (CallSeen& each : seen) {
    each.results.resize(n);
    each.residuals.resize(n);
    each.choices.resize(n);
    each.sent.resize(n);
  }
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const auto me = static_cast<std::size_t>(rank);
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 topology=" + topology);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {input(rank, 0).size()}, codec);
    std::uint64_t before = 0;
    for (int call = 0; call < calls; ++call) {
      CallSeen& now = seen[static_cast<std::size_t>(call)];
      std::vector<float> data = input(rank, call);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), codec);
      now.residuals[me] = residual_of(tensor.get(), data.size());
      now.results[me] = std::move(data);
      now.choices[me] = choice_of(comm.get());
      const std::uint64_t after = stats_of(tensor.get()).bytes_sent;
      now.sent[me] = after - before;
      before = after;
    }
  });
  return seen;
}

// ---- Supports that are known: every 64th element, the same on all ranks or each rank its own -----------------------

constexpr std::size_t kChunk = 4096;  // elements that one rank finishes
constexpr std::size_t kStride = 64;

std::vector<float> every_64th(int rank, int ranks, bool common) {
  std::vector<float> data(static_cast<std::size_t>(ranks) * kChunk, 0.0F);
  for (std::size_t i = common ? 0 : static_cast<std::size_t>(rank); i < data.size(); i += kStride) data[i] = 1;
  return data;
}

/// Entries, of 8 bytes each, that a rank sends on average, by the formula of the plan.
double entries_sent(const std::string& plan, const std::string& topology, std::size_t n, bool common) {
  constexpr std::size_t kOwn = kChunk / kStride;  // entries of one rank in one of n chunks
  const auto own = static_cast<double>(kOwn);
  const auto sum = [&](std::size_t t) { return common ? own : own * static_cast<double>(t); };
  const auto others = static_cast<double>(n - 1);
  if (plan == "all-gather") return others * own * static_cast<double>(n);
  if (plan == "reselect") return 2 * others * own;
  double entries = others * sum(n);
  for (std::size_t t = 1; t < n; ++t) entries += topology == "ring" ? sum(t) : own;
  return entries;
}

std::string least(const std::string& topology, std::size_t n, bool common) {
  std::string best = "union";
  const auto cost = [&](const std::string& plan) {
    return entries_sent(plan, topology, n, common) * (plan == "reselect" ? 2 : 1);
  };
  for (const std::string plan : {"reselect", "all-gather"}) {
    if (cost(plan) < 0.99 * cost(best)) best = plan;
  }
  return best;
}

}  // namespace

TEST_CASE("reduce=auto takes the plan that sends least for disjoint, then equal, then disjoint supports") {
  // Reselected sums do not show whether the ranks' supports are disjoint. Call 35 measures that again, so the supports
  // change with that call.
  constexpr std::array<int, 3> kPhaseEnds = {34, 39, 45};
  constexpr double kRecord = 28;  // bytes that a rank sends to every other before the call
  for (int ranks = 2; ranks <= 8; ++ranks) {
    for (const std::string topology : {"ring", "complete"}) {
      const auto n = static_cast<std::size_t>(ranks);
      const auto common_in = [&](int call) { return call >= kPhaseEnds[0] && call < kPhaseEnds[1]; };
      const std::vector<CallSeen> seen =
          run_calls(ranks, topology, "topk:ratio=0.015625,indices=raw,ef=off,reduce=auto", kPhaseEnds[2],
                    [&](int rank, int call) { return every_64th(rank, ranks, common_in(call)); });
      for (const int end : kPhaseEnds) {
        const CallSeen& last = seen[static_cast<std::size_t>(end - 1)];
        const bool common = common_in(end - 1);
        const std::string best = least(topology, n, common);
        const double sent =
            static_cast<double>(std::accumulate(last.sent.begin(), last.sent.end(), std::uint64_t{0})) / ranks;
        const double wanted = 8 * entries_sent(best, topology, n, common) + kRecord * (ranks - 1);
        INFO(topology << ", " << ranks << " ranks, call " << end << ": " << last.choices[0] << "; sent " << sent);
        CHECK(plan_in(last.choices[0]) == best);
        CHECK(sent == doctest::Approx(wanted).epsilon(0.03));  // headers
      }
      for (const CallSeen& each : seen) {
        for (const std::string& choice : each.choices) CHECK(choice == each.choices[0]);
      }
    }
  }
}

TEST_CASE("agreement and conservation hold while densities and plans change") {
  INFO("seed " << kSeed);
  constexpr std::size_t kCount = 6007;
  // First 1/64 of the elements on each rank, disjoint; then half of all elements, the same on all ranks.
  const auto input = [](int rank, int call) {
    std::vector<float> values = normal_values(kSeed, rank, call, kCount);
    const bool dense = call >= 4 && call < 9;
    for (std::size_t i = 0; i < kCount; ++i) {
      const bool large = dense ? i % 2 == 0 : i % 64 == static_cast<std::size_t>(rank);
      values[i] = large ? std::copysign(1 + std::abs(values[i]), values[i]) : 0.01F * values[i];
    }
    return values;
  };
  for (int ranks = 1; ranks <= 8; ++ranks) {
    for (const std::string& topology : topologies_of(ranks)) {
      for (const std::string codec : {"threshold:v=0.9,reduce=auto", "topk:ratio=0.02,values=fp16,reduce=auto"}) {
        const std::vector<CallSeen> seen = run_calls(ranks, topology, codec, 14, input);
        double worst = 0;
        std::vector<std::vector<float>> before(static_cast<std::size_t>(ranks), std::vector<float>(kCount));
        for (std::size_t call = 0; call < seen.size(); ++call) {
          const CallSeen& now = seen[call];
          for (const auto& result : now.results) CHECK(same_bits(result, now.results[0]));
          std::vector<double> lacks(now.results[0].begin(), now.results[0].end());
          for (std::size_t rank = 0; rank < lacks.size() && rank < before.size(); ++rank) {
            const std::vector<float> given = input(static_cast<int>(rank), static_cast<int>(call));
            for (std::size_t i = 0; i < kCount; ++i) {
              lacks[i] += static_cast<double>(now.residuals[rank][i]) - given[i] - before[rank][i];
            }
          }
          for (const double each : lacks) worst = std::max(worst, std::abs(each));
          before = now.residuals;
        }
        INFO(codec << " on " << topology << ", " << ranks << " ranks: " << worst);
        CHECK(worst < 1e-4);  // of sums up to 100, in float32
      }
    }
  }
}

TEST_CASE("the plans of codec threshold follow the density of the data") {
  const auto input = [](int rank, int call) {
    const bool dense = call >= 3 && call < 6;
    std::vector<float> data(20000, 0.0F);
    for (std::size_t i = 0; i < data.size(); i += dense ? 2 : 100)
      data[i + (dense ? 0 : static_cast<std::size_t>(rank))] = 1;
    return data;
  };
  const std::vector<CallSeen> seen = run_calls(4, "ring", "threshold:v=0.5,reduce=auto", 9, input);
  const auto plan = [&](std::size_t call) { return plan_in(seen[call - 1].choices[2]); };
  CHECK(plan(3) == "all-gather");
  CHECK(plan(4) == "all-gather");  // the supports have just changed
  CHECK(plan(5) == "union");
  CHECK(plan(6) == "union");
  CHECK(plan(7) == "union");
  CHECK(plan(8) == "all-gather");
  CHECK(seen[5].choices[0].find("since call 5") != std::string::npos);
  CHECK(seen[8].choices[0].find("since call 8") != std::string::npos);
}

TEST_CASE("saved state contains measured densities: after a load, calls take the same plans and give the same bits") {
  constexpr int kRanks = 3;
  const auto input = [](int rank, int call) { return every_64th(rank, kRanks, call >= 2 && call < 5); };
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kRanks * kChunk}, "topk:ratio=0.01,reduce=auto");
    const auto calls = [&](int from, int to) {
      std::vector<std::string> plans;
      std::vector<float> results;
      for (int call = from; call < to; ++call) {
        std::vector<float> data = input(rank, call);
        ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "all-reduce");
        results.insert(results.end(), data.begin(), data.end());
        plans.push_back(plan_in(choice_of(comm.get())));
      }
      return std::pair(plans, results);
    };
    calls(0, 4);
    const std::vector<std::byte> saved = save(tensor.get());
    const auto first = calls(4, 8);
    load(tensor.get(), saved);
    ok(goss_barrier(comm.get()), "barrier");
    const auto again = calls(4, 8);
    expect(first.first == again.first, "other plans after a load");
    expect(same_bits(first.second, again.second), "other bits after a load");
    expect(first.first.front() != first.first.back(), "the plans do not change in these calls");
  });
}

}  // namespace gossamer::test::reduce_auto_test
