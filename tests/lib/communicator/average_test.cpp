// goss_average: weighted means of lists of tensors.
#include <doctest/doctest.h>

#include <numeric>
#include <utility>

#include "base/token.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/typed_values.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::average_test {
namespace {

constexpr double kNaN = std::numeric_limits<double>::quiet_NaN();

struct Array {
  goss_dtype dtype;
  Dims dims;
  std::string codec = "identity";
};
using Model = std::vector<Array>;

/// The tensors of a model on one rank, with the data of one call.
struct Step {
  Step(goss_comm* comm, Model arrays) : model(std::move(arrays)) {
    for (const Array& each : model) {
      handles.push_back(make_tensor(comm, sentence("t", handles.size()), each.dims, each.codec, each.dtype));
      tensors.push_back(handles.back().get());
    }
  }

  [[nodiscard]] TypedValues input(std::size_t array, int rank, int call) const {
    const std::vector<float> normal = normal_values(array, rank, call, count_of(model[array].dims));
    return {model[array].dtype, {normal.begin(), normal.end()}};
  }
  /// A rank without samples has NaN.
  void fill(int rank, int call, double weight = 1) {
    values.clear();
    data.clear();
    for (std::size_t i = 0; i < model.size(); ++i) {
      values.push_back(input(i, rank, call));
      for (std::size_t j = 0; weight == 0 && j < values[i].size(); ++j) values[i].set(j, kNaN);
    }
    for (TypedValues& each : values) data.push_back(each.data());
  }
  /// `samples` has the sum of the weights after a call that has succeeded, and in a step after the step's end.
  goss_status average(double weight = 1) {
    const goss_samples mine{weight, 0};
    return goss_average(static_cast<int>(tensors.size()), tensors.data(), data.data(), &mine, &samples);
  }

  [[nodiscard]] std::vector<double> mean(std::size_t array, const std::vector<double>& weights, int call) const {
    const double total = std::accumulate(weights.begin(), weights.end(), 0.0);
    std::vector<double> sum(values[array].size());
    for (std::size_t rank = 0; rank < weights.size(); ++rank) {
      const TypedValues theirs = input(array, static_cast<int>(rank), call);
      for (std::size_t j = 0; j < sum.size(); ++j) sum[j] += weights[rank] / total * theirs[j];
    }
    return sum;
  }
  /// Each of the ranks' values, of which hardly any is above 4, is rounded once or twice.
  void expect_exact_means(const std::vector<double>& weights, int call) const {
    for (std::size_t i = 0; i < model.size(); ++i) {
      if (model[i].codec != "identity") continue;
      const std::vector<double> wanted = mean(i, weights, call);
      const double bound = 4 * values[i].epsilon() * static_cast<double>(weights.size());
      for (std::size_t j = 0; j < wanted.size(); ++j) {
        if (std::abs(values[i][j] - wanted[j]) <= bound) continue;
        expect(false, "t", i, "[", j, "] is ", values[i][j], " instead of ", wanted[j], " in call ", call);
      }
    }
  }
  /// All that a call can change.
  [[nodiscard]] std::vector<std::vector<std::byte>> snapshot() const {
    std::vector<std::vector<std::byte>> all = results();
    for (goss_tensor* const tensor : tensors) all.push_back(save(tensor));
    return all;
  }
  [[nodiscard]] std::vector<std::vector<std::byte>> results() const {
    std::vector<std::vector<std::byte>> all;
    for (const TypedValues& each : values) all.push_back(each.bytes());
    return all;
  }

  Model model;
  std::vector<TensorHandle> handles;
  std::vector<goss_tensor*> tensors;
  std::vector<TypedValues> values;
  std::vector<void*> data;
  goss_samples samples{-1, -1};
};

void on_ranks(int ranks, const std::string& config, const std::function<void(int, goss_comm*)>& program) {
  INFO(ranks, " ranks, ", config);
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "min_compress=0 timeout=30 log=error " + config);
    program(rank, comm.get());
    group.barrier();
  });
}

/// Makes a call for each set of weights, and checks the means, the sum of the weights, and that all ranks agree.
void expect_means(const std::string& config, const Model& model, const std::vector<std::vector<double>>& weights) {
  const std::size_t ranks = weights.front().size();
  std::vector<std::vector<std::vector<std::byte>>> results(ranks);
  on_ranks(static_cast<int>(ranks), config, [&](int rank, goss_comm* comm) {
    Step step(comm, model);
    for (int call = 0; const std::vector<double>& all : weights) {
      double weight = all[static_cast<std::size_t>(rank)];
      step.fill(rank, call, weight);
      ok(step.average(weight), "goss_average");
      const double total = std::accumulate(all.begin(), all.end(), 0.0);
      expect(std::abs(step.samples.weight - total) <= 1e-15 * total, "the total is ", step.samples.weight,
             " instead of ", total);
      if (rank == 0) step.expect_exact_means(all, call);
      for (auto& each : step.results()) results[static_cast<std::size_t>(rank)].push_back(std::move(each));
      ++call;
    }
  });
  CHECK(static_cast<std::size_t>(std::ranges::count(results, results.front())) == ranks);
}

/// The second rank has no samples.
std::vector<double> unequal(int ranks, double unit = 1) {
  std::vector<double> weights;
  for (int rank = 0; rank < ranks; ++rank) weights.push_back(rank == 1 ? 0 : unit * (3 + 4 * rank % 7));
  return weights;
}

const std::vector<std::string> kWays = {"transport=inproc", "transport=inproc node=off", "transport=inproc node=2",
                                        "transport=tcp node=off shortcuts=near"};
const Model kMixed = {{GOSS_FLOAT32, {7}},     {GOSS_FLOAT64, {31, 5}}, {GOSS_FLOAT16, {0}}, {GOSS_BFLOAT16, {101}},
                      {GOSS_FLOAT32, {33001}}, {GOSS_FLOAT16, {13}},    {GOSS_FLOAT64, {}}};
const Model kCompressed = {{GOSS_FLOAT64, {9}}, {GOSS_FLOAT32, {40, 50}, "int8"}, {GOSS_FLOAT32, {33001}}};

}  // namespace

TEST_CASE("all ranks get the weighted means of tensors of any types, and ranks without samples do not count") {
  for (int ranks = 1; ranks <= 8; ++ranks) {
    const std::vector<double> alike(static_cast<std::size_t>(ranks), 5);
    for (const std::string& way : kWays) {
      if (ranks % 2 == 0 || way.find("node=2") == std::string::npos) expect_means(way, kMixed, {unequal(ranks), alike});
    }
  }
}

TEST_CASE("buckets of any length, large tensors of 16 bits, and tensors that travel together get their means") {
  const Model narrow = {{GOSS_FLOAT16, {70001}}, {GOSS_BFLOAT16, {3}}, {GOSS_FLOAT32, {1}}};
  const Model long_bucket(3, {GOSS_FLOAT64, {12007}});
  for (const std::string& way : kWays) {
    for (const Model& model : {narrow, long_bucket, Model(2, {GOSS_FLOAT64, {9001}}), Model{{GOSS_FLOAT32, {0}}}}) {
      expect_means(way, model, {unequal(4)});
    }
  }
  expect_means("transport=inproc granularity=bundle", kMixed, {unequal(3), unequal(3, 2)});
  expect_means("transport=tcp node=off shortcuts=far", kMixed, {unequal(4), unequal(4, 2), unequal(4, 3)});
}

TEST_CASE("weights of any size give the same means") {
  const Model floats = {{GOSS_FLOAT32, {301}}, {GOSS_FLOAT16, {5}}};
  for (const Model& model : {floats, kMixed}) {
    expect_means(kWays[1], model,
                 {unequal(3, 1e-300),
                  unequal(3, 1e-42),
                  unequal(3, 1e-5),
                  unequal(3, 1e29),
                  unequal(3, 1e38),
                  unequal(3, 1e300),
                  {1e-300, 1, 1e300}});
  }
}

TEST_CASE("values at the end of their type's range have a mean") {
  on_ranks(3, kWays[1], [](int rank, goss_comm* comm) {
    Step step(comm, {{GOSS_FLOAT32, {2}}, {GOSS_FLOAT16, {70001}}});
    step.fill(rank, 0);
    step.values[0].set(0, 3e38);
    step.values[1].set(0, 60000);
    double weight = 100 + 1000 * rank;
    ok(step.average(weight), "goss_average");
    expect(std::abs(step.values[0][0] / 3e38 - 1) < 1e-6, "the mean is ", step.values[0][0]);
    expect(std::abs(step.values[1][0] - 60000) <= 64, "the mean is ", step.values[1][0]);
  });
}

TEST_CASE("what compressed averages lack is in the residuals, in the unit of an all-reduce's") {
  constexpr int kRanks = 4;
  for (const char* way : {"node=off", "node=2", "node=off granularity=model"}) {
    for (const char* codec : {"int8", "efsign", "topk:ratio=0.05", "topk:ratio=0.05,reduce=auto", "powersgd:rank=2"}) {
      INFO(std::string(codec));
      std::vector<std::vector<double>> owed(kRanks, std::vector<double>(2000));
      std::vector<std::vector<std::vector<std::byte>>> results(kRanks);
      on_ranks(kRanks, sentence("transport=inproc ", way), [&](int rank, goss_comm* comm) {
        Step step(comm, {{GOSS_FLOAT64, {9}}, {GOSS_FLOAT32, {40, 50}, codec}});
        std::vector<double>& mine = owed[static_cast<std::size_t>(rank)];
        for (int call = 0; call < 4; ++call) {
          std::vector<double> weights = call == 2 ? std::vector<double>(kRanks, 1) : unequal(kRanks, 1 + 100 * call);
          std::rotate(weights.begin(), weights.begin() + call, weights.end());
          double weight = weights[static_cast<std::size_t>(rank)];
          step.fill(rank, call, weight);
          ok(call == 2 ? goss_allreduce(step.tensors[1], step.data[1], GOSS_MEAN) : step.average(weight), "a call");
          const std::vector<double> wanted = step.mean(1, weights, call);
          for (std::size_t i = 0; i < mine.size(); ++i) mine[i] += wanted[i] - step.values[1][i];
        }
        const std::vector<float> residual = residual_of(step.tensors[1], mine.size());
        for (std::size_t i = 0; i < mine.size(); ++i) mine[i] -= residual[i];
        results[static_cast<std::size_t>(rank)] = step.results();
      });
      CHECK(std::ranges::count(results, results.front()) == kRanks);
      double largest = 0;
      for (std::size_t i = 0; i < 2000; ++i)
        largest = std::max(largest, std::abs(owed[0][i] + owed[1][i] + owed[2][i] + owed[3][i]));
      CHECK(largest < 1e-4);
    }
  }
}

TEST_CASE("without a weight, a compressed tensor gets the bits of an all-reduce, and sends no header of its own") {
  std::array<std::vector<std::byte>, 2> results;
  std::array<std::uint64_t, 2> sent{};
  for (const std::size_t by_average : {0U, 1U}) {
    on_ranks(3, kWays[1], [&](int rank, goss_comm* comm) {
      Step step(comm, {{GOSS_FLOAT32, {40, 50}, "int8:rounding=stochastic,dense_calls=1"}});
      for (int call = 0; call < 3; ++call) {
        step.fill(rank, call);
        ok(by_average == 1 ? step.average() : goss_allreduce(step.tensors[0], step.data[0], GOSS_MEAN), "a call");
      }
      if (rank > 0) return;
      results[by_average] = step.values[0].bytes();
      sent[by_average] = stats_of(step.tensors[0]).bytes_sent;
    });
  }
  CHECK(results[0] == results[1]);
  CHECK(sent[0] - sent[1] == 3 * 2 * 16);  // In each call a rank would pass on two headers.
}

TEST_CASE("if all weights are 0, the data are 0 and no state changes") {
  on_ranks(3, kWays[1], [](int rank, goss_comm* comm) {
    Step step(comm, kCompressed);
    step.fill(rank, 0);
    ok(step.average(), "goss_average");
    const std::vector<std::byte> before = save(step.tensors[1]);
    double weight = 0;
    step.fill(rank, 1, weight);
    ok(step.average(weight), "goss_average");
    for (const TypedValues& each : step.values)
      expect(each.bytes() == std::vector<std::byte>(each.bytes().size()), "no zeros");
    expect(step.samples.weight == 0 && save(step.tensors[1]) == before, "the state has changed");
  });
}

TEST_CASE("one rank's mistake is named on all ranks, changes nothing, and leaves the communicator working") {
  struct Mistake {
    goss_status status;
    std::vector<std::string> words;
    std::function<void(Step&, double&)> make;
  };
  const auto weighs = [](double wrong) { return [=](Step&, double& weight) { weight = wrong; }; };
  const std::vector<Mistake> mistakes = {
      {GOSS_ERR_ARGUMENT, {"weight of rank 2 is -1"}, weighs(-1)},
      {GOSS_ERR_ARGUMENT, {"weight of rank 2 is nan"}, weighs(kNaN)},
      {GOSS_ERR_ARGUMENT, {"weight of rank 2 is inf"}, weighs(HUGE_VAL)},
      {GOSS_ERR_ARGUMENT, {"rank 2 lists 't0' twice"}, [](Step& step, double&) { step.tensors[2] = step.tensors[0]; }},
      {GOSS_ERR_ARGUMENT, {"rank 2", "'t1'"}, [](Step& step, double&) { step.data[1] = nullptr; }},
      {GOSS_ERR_MISMATCH,
       {"tensors[2] is 't2' on rank 0 and missing on rank 2"},
       [](Step& step, double&) { step.tensors.pop_back(); }},
      {GOSS_ERR_MISMATCH,
       {"tensors[0] is 't0' on rank 0 and 't1' on rank 2"},
       [](Step& step, double&) {
         step.tensors.erase(step.tensors.begin());
         step.data.erase(step.data.begin());
       }},
      {GOSS_ERR_NUMERIC, {"rank 2", "'t0'"}, [](Step& step, double&) { step.values[0].set(8, kNaN); }},
      {GOSS_ERR_NUMERIC, {"rank 2", "'t1'"}, [](Step& step, double&) { step.values[1].set(77, HUGE_VAL); }},
      {GOSS_ERR_NUMERIC, {"rank 2", "'t2'"}, [](Step& step, double&) { step.values[2].set(33000, kNaN); }},
  };
  Model model = kCompressed;
  model[0].dims = {9001};  // This bucket is halved between hosts.
  for (const std::string& way : kWays) {
    on_ranks(4, way, [&](int rank, goss_comm* comm) {
      Step step(comm, model);
      const std::vector<goss_tensor*> tensors = step.tensors;
      for (const Mistake& mistake : mistakes) {
        double weight = 1 + rank;
        step.fill(rank, 0);
        const double total_before = step.samples.weight;
        if (rank == 2) mistake.make(step, weight);
        const auto before = step.snapshot();
        fails(step.average(weight), mistake.status, mistake.words, "goss_average");
        expect(step.snapshot() == before && step.samples.weight == total_before, mistake.words[0], ": a change");
        step.tensors = tensors;
      }
      step.fill(rank, 0);
      double weight = 1e308;
      fails(step.average(weight), GOSS_ERR_ARGUMENT, {"sum of the weights"}, "goss_average");
      ok(step.average(), "goss_average");
      step.expect_exact_means({1, 1, 1, 1}, 0);
    });
  }
}

TEST_CASE("states of different steps and other calls are named") {
  on_ranks(2, kWays[1], [](int rank, goss_comm* comm) {
    Step step(comm, kCompressed);
    step.fill(rank, 0);
    const std::vector<std::byte> first = save(step.tensors[1]);
    ok(step.average(), "goss_average");
    if (rank == 1) load(step.tensors[1], first);
    fails(step.average(), GOSS_ERR_MISMATCH, {"on 't1' rank 0 is at call 1, rank 1 at 0"}, "goss_average");
    std::vector<float> other(5000);
    fails(rank == 0 ? step.average()
                    : goss_comm_allreduce(comm, other.data(), other.data(), 5000, GOSS_FLOAT32, GOSS_SUM, nullptr),
          GOSS_ERR_MISMATCH, {"goss_average with a list of 3", "5000 float32"}, "two calls");
  });
}

TEST_CASE("an average that waits in vain is named by its tensors") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kWays[1] + " timeout=1 log=error");
    Step step(comm.get(), kCompressed);
    step.fill(rank, 0);
    if (rank == 0) fails(step.average(), GOSS_ERR_TIMEOUT, {"goss_average of 't0' and 2 more"}, "goss_average");
    group.barrier();
  });
}

TEST_CASE("samples that are set once weigh every call alike, and give the mean loss") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kWays[1]);
    const TensorHandle handle = make_tensor(comm.get(), "w", {1}, "");
    goss_tensor* const tensor = handle.get();
    const goss_samples mine{rank == 0 ? 10.0 : 30.0, rank == 0 ? 5.0 : 1.0};
    for (int call = 0; call < 3; ++call) {
      auto value = static_cast<float>(rank);
      void* const data = &value;
      goss_samples all{};
      ok(goss_average(1, &tensor, &data, &mine, &all), "goss_average");
      expect(value == 0.75F && all.weight == 40 && all.loss == 2, value, ", ", all.weight, ", ", all.loss);
    }
  });
}

TEST_CASE("mistakes of which the other ranks hear nothing leave all tensors free") {
  on_ranks(1, kWays[0], [](int rank, goss_comm* comm) {
    Step step(comm, kCompressed);
    step.fill(rank, 0);
    fails(goss_average(0, step.tensors.data(), step.data.data(), nullptr, nullptr), GOSS_ERR_ARGUMENT, {"count is 0"},
          "no list");
    fails(goss_average(3, nullptr, step.data.data(), nullptr, nullptr), GOSS_ERR_ARGUMENT, {"tensors is NULL"},
          "no list");
    ThreadGroup group(1);
    const CommHandle second = make_comm(group, 0, kWays[0]);
    const TensorHandle foreign = make_tensor(second.get(), "foreign", {33001}, "");
    const TensorHandle sharded = make_sharded(comm, "sharded", {{33001}, 33001}, "");
    goss_tensor* const own = std::exchange(step.tensors[2], foreign.get());
    fails(step.average(), GOSS_ERR_ARGUMENT, {"'foreign'", "different communicators"}, "two communicators");
    step.tensors[2] = sharded.get();
    fails(step.average(), GOSS_ERR_UNSUPPORTED, {"'sharded'"}, "a sharded tensor");
    step.tensors[2] = nullptr;
    fails(step.average(), GOSS_ERR_ARGUMENT, {"tensors[2] is NULL"}, "no tensor");
    step.tensors[2] = own;
    goss_request* request = nullptr;
    ok(goss_iallreduce(own, step.data[2], GOSS_SUM, &request), "goss_iallreduce");
    fails(step.average(), GOSS_ERR_ARGUMENT, {"a call on 't2' is under way"}, "a busy tensor");
    ok(goss_wait(&request), "goss_wait");
    ok(step.average(), "goss_average");
  });
}

TEST_CASE("several averages are in flight, keep their tensors busy, and end when a tensor is destroyed") {
  for (const std::string& way : kWays) {
    on_ranks(4, way, [](int rank, goss_comm* comm) {
      Step step(comm, kMixed);
      const std::vector<double> all = unequal(4);
      const goss_samples mine{all[static_cast<std::size_t>(rank)], 0};
      std::array<goss_samples, 2> totals{};
      step.fill(rank, 0, mine.weight);
      std::array<goss_request*, 2> requests{};
      ok(goss_iaverage(3, step.tensors.data(), step.data.data(), &mine, totals.data(), requests.data()),
         "goss_iaverage");
      ok(goss_iaverage(4, &step.tensors[3], &step.data[3], &mine, &totals[1], &requests[1]), "goss_iaverage");
      fails(goss_allreduce(step.tensors[1], step.data[1], GOSS_SUM), GOSS_ERR_ARGUMENT, {"under way"}, "a busy tensor");
      const goss_stats before = stats_of(comm);
      step.handles[4].reset();
      ok(goss_wait_all(2, requests.data()), "goss_wait_all");
      step.expect_exact_means(all, 0);
      expect(totals[0].weight == 3 + 4 + 8 && totals[1].weight == totals[0].weight, "the weights add up to ",
             totals[0].weight, " and ", totals[1].weight);
      expect(stats_of(comm).calls - before.calls == kMixed.size(), "each tensor counts as a call");
      expect(stats_of(step.tensors[1]).dense_bytes == 31 * 5 * 8, "a small tensor has its own statistics");
    });
  }
}

TEST_CASE("NaN is spread over the whole list, or passes through its element, as nonfinite= says") {
  for (const std::string rule : {"spread", "pass", "pass granularity=bundle"}) {
    on_ranks(3, "transport=inproc node=off nonfinite=" + rule, [&](int rank, goss_comm* comm) {
      Step step(comm, {{GOSS_FLOAT32, {9}}, kCompressed[1], kCompressed[2]});
      step.fill(rank, 0);
      if (rank == 1) step.values[0].set(3, kNaN);
      double weight = 2;
      ok(step.average(weight), "goss_average");
      expect(step.samples.weight == 6 && std::isnan(step.values[0][3]), "NaN is lost");
      for (const TypedValues& each : step.values)
        expect(std::isnan(each[0]) == (rule == "spread"), "element 0 is ", each[0]);
    });
  }
}

TEST_CASE("NaN in one of the lists of a model fails all its lists, and the next step works") {
  on_ranks(2, "transport=inproc node=off granularity=model", [](int rank, goss_comm* comm) {
    Step step(comm, Model(2, {GOSS_FLOAT32, {300}, "int8"}));
    for (const goss_status wanted : {GOSS_ERR_NUMERIC, GOSS_OK}) {
      step.fill(rank, 0);
      if (rank == 1 && wanted != GOSS_OK) step.values[0].set(7, kNaN);
      std::array<goss_request*, 2> requests{};
      for (std::size_t i = 0; i < 2; ++i)
        ok(goss_iaverage(1, &step.tensors[i], &step.data[i], nullptr, nullptr, &requests[i]), "goss_iaverage");
      for (goss_request*& request : requests) fails(goss_wait(&request), wanted, {}, "goss_wait");
    }
  });
}

TEST_CASE("when one of the lists of a model is refused, the others wait for the corrected list") {
  on_ranks(2, "transport=inproc node=off granularity=bundle", [](int rank, goss_comm* comm) {
    Step step(comm, Model(2, {GOSS_FLOAT32, {300}}));
    step.fill(rank, 0);
    goss_request* request = nullptr;
    ok(goss_iaverage(1, step.tensors.data(), step.data.data(), nullptr, nullptr, &request), "goss_iaverage");
    void* const wrong = rank == 1 ? nullptr : step.data[1];
    fails(goss_average(1, &step.tensors[1], &wrong, nullptr, nullptr), GOSS_ERR_ARGUMENT, {"rank 1", "'t1'"},
          "goss_average");
    ok(goss_average(1, &step.tensors[1], &step.data[1], nullptr, nullptr), "goss_average");
    ok(goss_wait(&request), "goss_wait");
    step.expect_exact_means({1, 1}, 0);
  });
}

TEST_CASE("a residual that an uncompressed tensor was given goes into its next average") {
  on_ranks(2, kWays[1], [](int rank, goss_comm* comm) {
    Step step(comm, {{GOSS_FLOAT32, {1}}});
    const float residual = 8;
    if (rank == 0) ok(goss_tensor_set_residual(step.tensors[0], &residual), "goss_tensor_set_residual");
    for (const double wanted : {3 + residual / 2.0, 3.0}) {
      step.fill(rank, 0);
      step.values[0].set(0, 4 * rank);
      double weight = 1 + 2 * rank;
      ok(step.average(weight), "goss_average");
      expect(step.values[0][0] == wanted, "the mean is ", step.values[0][0], " instead of ", wanted);
    }
  });
}

TEST_CASE("under on_failure=shrink an average is made again among the members that are left") {
  constexpr int kRanks = 3;
  const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 node=off job=", random_token());
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    Step step(comm.get(), kCompressed);
    for (int call = 0; call < 3 * (kRanks - rank); ++call) {
      const bool is_refused = call % 3 == 1;
      const std::vector<double> weights = unequal(kRanks - call / 3, 1 + call);
      double weight = is_refused && rank == 0 ? -1 : weights[static_cast<std::size_t>(rank)];
      goss_step begun{};
      ok(goss_step_begin(comm.get(), &begun), "goss_step_begin");
      step.fill(rank, call, weight);
      ok(step.average(weight), "goss_average");
      if (is_refused) {
        fails(goss_step_end(comm.get()), GOSS_ERR_ARGUMENT, {"weight of rank 0 is -1"}, "goss_step_end");
        continue;
      }
      ok(goss_step_end(comm.get()), "goss_step_end");
      expect(step.samples.weight == std::accumulate(weights.begin(), weights.end(), 0.0), "total ",
             step.samples.weight);
      step.expect_exact_means(weights, call);
    }
  });
}

TEST_CASE("a newcomer that follows the members gets their means and the sum of their weights") {
  const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 node=off job=", random_token());
  ThreadGroup founders(2);
  std::vector<std::vector<double>> models(3, std::vector<double>(70001));  // For less, the members would just wait.
  int followed = 0;
  run_ranks(3, [&](int rank) {
    goss_comm* joined = nullptr;
    if (rank == 2) ok(goss_comm_create_env(config.c_str(), &joined), "goss_comm_create_env");
    const CommHandle comm = rank == 2 ? CommHandle(joined) : make_comm(founders, rank, config);
    Step step(comm.get(), {{GOSS_FLOAT64, {9}}, {GOSS_FLOAT32, {40, 50}, "int8"}});
    std::vector<double>& model = models[static_cast<std::size_t>(rank)];
    char together = 0;
    ok(goss_comm_keep(comm.get(), "model", model.data(), model.size() * sizeof(double)), "goss_comm_keep");
    ok(goss_comm_keep(comm.get(), "together", &together, 1), "goss_comm_keep");
    while (together < 3) {
      goss_step begun{};
      ok(goss_step_begin(comm.get(), &begun), "goss_step_begin");
      step.fill(0, static_cast<int>(begun.batch));
      auto weight = static_cast<double>(1 + begun.batch % 5);
      ok(step.average(weight), "goss_average");
      ok(goss_step_end(comm.get()), "goss_step_end");
      for (std::size_t i = 0; i < 2000; ++i)
        model[i] += step.samples.weight * (step.values[0][i % 9] + step.values[1][i]);
      if (goss_comm_size(comm.get()) == 3) ++together;
      if (begun.rank < 0) ++followed;
    }
  });
  CHECK(followed > 0);
  CHECK(models[0] == models[1]);
  CHECK(models[0] == models[2]);
}

}  // namespace gossamer::test::average_test
