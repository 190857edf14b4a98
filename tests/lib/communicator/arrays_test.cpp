// goss_allreduce_arrays: means and sums of lists of plain arrays.
#include <doctest/doctest.h>

#include <numeric>

#include "base/token.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/typed_values.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::arrays_test {
namespace {

constexpr double kNaN = std::numeric_limits<double>::quiet_NaN();

/// The data are null.
using Shapes = std::vector<goss_array>;
using Weights = std::vector<double>;

/// The arrays of one rank in one call. A rank without samples has NaN.
struct List {
  List(Shapes shapes, int rank, int call, double weight = 1) : arrays(std::move(shapes)), mine{weight, loss_of(rank)} {
    for (std::size_t i = 0; i < arrays.size(); ++i) {
      const std::vector<float> normal = normal_values(i, rank, call, arrays[i].rows * arrays[i].columns);
      values.emplace_back(arrays[i].dtype, weight == 0 ? std::vector(normal.size(), kNaN)
                                                       : std::vector<double>(normal.begin(), normal.end()));
    }
    for (std::size_t i = 0; i < arrays.size(); ++i) arrays[i].data = values[i].data();
    if (weight == 0) mine.loss = kNaN;
  }

  /// No float32 is that close to these losses.
  static double loss_of(int rank) { return 1 + (rank + 1) * 1e-10; }
  [[nodiscard]] int count() const { return static_cast<int>(arrays.size()); }
  goss_status reduce(goss_comm* comm, goss_op op, int model = 0) {
    return goss_allreduce_arrays(comm, model, count(), arrays.data(), op, &mine, &all);
  }
  [[nodiscard]] std::vector<goss_tensor*> tensors(goss_comm* comm, int model = 0) const {
    std::vector<goss_tensor*> found(arrays.size());
    ok(goss_tensors_of_arrays(comm, model, count(), arrays.data(), found.data()), "the tensors of a list");
    return found;
  }
  [[nodiscard]] std::vector<std::vector<std::byte>> bytes() const {
    std::vector<std::vector<std::byte>> each;
    for (const TypedValues& array : values) each.push_back(array.bytes());
    return each;
  }

  Shapes arrays;
  std::vector<TypedValues> values;
  goss_samples mine;
  goss_samples all{-1, -1};
};

/// What one process would compute, for each array.
std::vector<std::vector<double>> plain_results(const Shapes& shapes, const Weights& weights, int call, goss_op op) {
  const double total = std::accumulate(weights.begin(), weights.end(), 0.0);
  std::vector<std::vector<double>> results(shapes.size());
  for (std::size_t rank = 0; rank < weights.size(); ++rank) {
    const List theirs(shapes, static_cast<int>(rank), call);
    const double factor = weights[rank] == 0 ? 0 : op == GOSS_SUM ? 1 : weights[rank] / total;
    for (std::size_t i = 0; i < shapes.size(); ++i) {
      results[i].resize(theirs.values[i].size());
      for (std::size_t j = 0; j < results[i].size(); ++j) results[i][j] += factor * theirs.values[i][j];
    }
  }
  return results;
}

/// Makes a call, and compares the arrays, the total and the loss with those of one process.
List expect_exact_call(goss_comm* comm, const Shapes& shapes, const Weights& weights, goss_op op, int model = 0) {
  const int rank = goss_comm_rank(comm);
  List list(shapes, rank, model, weights[static_cast<std::size_t>(rank)]);
  ok(list.reduce(comm, op, model), "goss_allreduce_arrays");
  const std::vector<std::vector<double>> wanted = plain_results(shapes, weights, model, op);
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    const double bound = 8 * list.values[i].epsilon() * static_cast<double>(weights.size());
    for (std::size_t j = 0; j < wanted[i].size(); ++j) {
      if (std::abs(list.values[i][j] - wanted[i][j]) <= bound) continue;
      expect(false, "array ", i, " has ", list.values[i][j], " instead of ", wanted[i][j], " at ", j);
    }
  }
  const double total = std::accumulate(weights.begin(), weights.end(), 0.0);
  double loss = 0;
  for (int each = 0; const double weight : weights) loss += (weight > 0 ? weight / total : 0) * List::loss_of(each++);
  expect(std::abs(list.all.weight - total) <= 1e-14 * total, "the total is ", list.all.weight, " instead of ", total);
  expect(total == 0 ? list.all.loss == HUGE_VAL : std::abs(list.all.loss - loss) < 1e-14, "the loss: ", list.all.loss);
  expect(list.mine.weight == weights[static_cast<std::size_t>(rank)], "the call has changed the rank's own weight");
  return list;
}

void on_ranks(int ranks, const std::string& config, const std::function<void(int, goss_comm*)>& program) {
  INFO(ranks, " ranks, ", config);
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "timeout=20 " + config);
    program(rank, comm.get());
    group.barrier();
  });
}

/// The second rank has no samples.
Weights unequal(int ranks, double unit = 1) {
  Weights weights;
  for (int rank = 0; rank < ranks; ++rank) weights.push_back(rank == 1 ? 0 : unit * (3 + 4 * rank % 7));
  return weights;
}

std::size_t occurrences(const std::string& text, const std::string& words) {
  std::size_t found = 0;
  for (std::size_t at = text.find(words); at != std::string::npos; at = text.find(words, at + 1)) ++found;
  return found;
}

const std::string kHosts = "transport=inproc node=off ";
const std::vector<std::string> kWays = {"transport=inproc", kHosts, "transport=inproc node=2",
                                        "transport=tcp node=off shortcuts=near", kHosts + "granularity=bundle"};
const Shapes kMixed = {{nullptr, GOSS_FLOAT32, 1, 7},     {nullptr, GOSS_FLOAT64, 31, 5},
                       {nullptr, GOSS_FLOAT16, 0, 3},     {nullptr, GOSS_BFLOAT16, 101, 1},
                       {nullptr, GOSS_FLOAT32, 1, 33001}, {nullptr, GOSS_FLOAT16, 1, 13}};
const Shapes kLayer = {{nullptr, GOSS_FLOAT32, 1, 40}, {nullptr, GOSS_FLOAT32, 40, 50}};

}  // namespace

TEST_CASE("all ranks get the means or the sums of arrays of any types, the total weight and the mean loss") {
  for (const int ranks : {1, 3, 4}) {
    for (const std::string& way : kWays) {
      if (ranks < 4 && way.ends_with("node=2")) continue;
      std::vector<std::vector<std::vector<std::byte>>> results(static_cast<std::size_t>(ranks));
      Weights losses(results.size());
      on_ranks(ranks, way, [&](int rank, goss_comm* comm) {
        for (const Shapes& shapes : {Shapes(), Shapes{{nullptr, GOSS_FLOAT32, 0, 0}}, kLayer, kMixed}) {
          expect_exact_call(comm, shapes, Weights(results.size(), 5), GOSS_SUM);
          expect_exact_call(comm, shapes, Weights(results.size(), 0), GOSS_MEAN);
          expect_exact_call(comm, shapes, unequal(ranks, 1e300), GOSS_MEAN);
          expect_exact_call(comm, shapes, unequal(ranks, 1e-300), GOSS_SUM);
          const List last = expect_exact_call(comm, shapes, unequal(ranks), GOSS_MEAN);
          results[static_cast<std::size_t>(rank)] = last.bytes();
          losses[static_cast<std::size_t>(rank)] = last.all.loss;
        }
      });
      CHECK(std::ranges::count(results, results.front()) == ranks);
      CHECK(std::ranges::count(losses, losses.front()) == ranks);
    }
  }
}

TEST_CASE("ranks that merge their headers get the same mean loss, and hear of a list that differs") {
  constexpr int kRanks = 72;
  for (const char* node : {"off", "2"}) {
    Weights losses(kRanks);
    on_ranks(kRanks, sentence("transport=inproc log=error node=", node), [&](int rank, goss_comm* comm) {
      const Shapes shapes = {kLayer[0]};
      losses[static_cast<std::size_t>(rank)] = expect_exact_call(comm, shapes, unequal(kRanks), GOSS_MEAN).all.loss;
      fails(List(rank == 9 ? kLayer : shapes, rank, 0).reduce(comm, GOSS_MEAN), GOSS_ERR_MISMATCH,
            {"arrays[1] is missing on rank 0 and 40 x 50 float32 on rank 9"}, "a longer list");
    });
    CHECK(std::ranges::count(losses, losses.front()) == kRanks);
  }
}

TEST_CASE("without samples each rank has the weight 1, and a loss that is not finite is no error") {
  on_ranks(3, kHosts, [](int rank, goss_comm* comm) {
    float value = 3.0F * static_cast<float>(rank);
    const goss_array array{&value, GOSS_FLOAT32, 1, 1};
    goss_samples all{};
    ok(goss_allreduce_arrays(comm, 0, 1, &array, GOSS_MEAN, nullptr, &all), "no samples");
    ok(goss_allreduce_arrays(comm, 0, 1, &array, GOSS_SUM, nullptr, nullptr), "no output");
    expect(value == 9 && all.weight == 3 && all.loss == 0, "the call gives ", value, ", ", all.weight, ", ", all.loss);
    all = {1, rank == 1 ? HUGE_VAL : 0.1};
    ok(goss_allreduce_arrays(comm, 0, 1, &array, GOSS_MEAN, &all, &all), "an infinite loss");
    expect(all.loss == HUGE_VAL && value == 9, "the loss is ", all.loss);
    all = {1.0 + rank, 0.1};
    ok(goss_allreduce_arrays(comm, 0, 0, nullptr, GOSS_MEAN, &all, &all), "equal losses");
    expect(all.loss == 0.1, "the mean of equal losses is off by ", all.loss - 0.1);
  });
}

TEST_CASE("a known list with its loss sends the bytes of goss_average") {
  on_ranks(3, kHosts + "codec=int8", [](int rank, goss_comm* comm) {
    List list(kLayer, rank, 0, 1 + rank);
    const std::vector<goss_tensor*> tensors = list.tensors(comm);
    const std::array data = {list.arrays[0].data, list.arrays[1].data};
    const std::uint64_t first = stats_of(comm).bytes_sent;
    ok(list.reduce(comm, GOSS_MEAN), "goss_allreduce_arrays");
    const std::uint64_t second = stats_of(comm).bytes_sent;
    ok(goss_average(2, tensors.data(), data.data(), nullptr, nullptr), "goss_average");
    expect(second > first && stats_of(comm).bytes_sent - second == second - first, "the list has sent ",
           second - first);
  });
}

TEST_CASE("what compressed sums and means of arrays lack is in the residuals of their own model") {
  constexpr int kRanks = 4;
  for (const char* way : {"node=off", "node=2", "node=off granularity=model"}) {
    for (const char* codec : {"int8", "topk:ratio=0.05", "powersgd:rank=2"}) {
      std::vector<std::vector<double>> owed(2 * kRanks, std::vector<double>(2000));
      on_ranks(kRanks, sentence("transport=inproc log=error ", way, " codec=", codec), [&](int rank, goss_comm* comm) {
        const TensorHandle unused = make_tensor(comm, "of the program", {40, 50}, "");
        const std::array tensors = {List(kLayer, 0, 0).tensors(comm, 1), List(kLayer, 0, 0).tensors(comm, 2)};
        for (int call = 0; call < 6; ++call) {
          const auto model = static_cast<std::size_t>(call % 2);
          const goss_op op = model == 0 ? GOSS_MEAN : GOSS_SUM;
          Weights weights = unequal(kRanks, 1 + 100 * call);
          std::rotate(weights.begin(), weights.begin() + call / 2, weights.end());
          List list(kLayer, rank, call, weights[static_cast<std::size_t>(rank)]);
          ok(list.reduce(comm, op, 1 + call % 2), "goss_allreduce_arrays");
          std::vector<double>& mine = owed[model * kRanks + static_cast<std::size_t>(rank)];
          const std::vector<double> wanted = plain_results(kLayer, weights, call, op)[1];
          for (std::size_t i = 0; i < mine.size(); ++i) mine[i] += (wanted[i] - list.values[1][i]) / kRanks;
          if (call < 4) continue;
          const std::vector<float> residual = residual_of(tensors[model][1], mine.size());
          for (std::size_t i = 0; i < mine.size(); ++i) mine[i] -= residual[i] / (op == GOSS_MEAN ? 4.0 : 1.0);
        }
        expect(stats_of(comm).residual_norm > 0, "nothing was compressed");
      });
      double largest = 0;
      for (std::size_t first : {0U, 4U}) {
        for (std::size_t i = 0; i < 2000; ++i) {
          largest = std::max(largest,
                             std::abs(owed[first][i] + owed[first + 1][i] + owed[first + 2][i] + owed[first + 3][i]));
        }
      }
      INFO(std::string(way), " ", std::string(codec));
      CHECK(largest < 1e-4);
    }
  }
}

TEST_CASE("short compressed arrays share messages, and each keeps its own scales, residual and counts") {
  const Shapes shapes = {{nullptr, GOSS_FLOAT32, 1, 1031},  {nullptr, GOSS_FLOAT64, 67, 31},
                         {nullptr, GOSS_FLOAT32, 1, 7},     {nullptr, GOSS_FLOAT32, 1, 16384},
                         {nullptr, GOSS_FLOAT32, 1, 16411}, {nullptr, GOSS_FLOAT32, 1, 1279},
                         {nullptr, GOSS_FLOAT16, 1, 2003},  {nullptr, GOSS_BFLOAT16, 3, 512}};
  // A scale that two arrays shared would round the smaller array to zero.
  const std::array scales = {1e6, 1e-6, 1.0, 1e3, 1.0, 1e-9, 1.0, 1e12};
  constexpr int kCalls = 4;
  for (const int ranks : {1, 2, 7}) {
    for (const auto& [keys, bound] : {std::pair("codec=int8 node=off", 0.03),
                                      {"codec=int4 node=off", 0.3},
                                      {"codec=int8:block=512 node=off", 0.03},
                                      {"codec=bf16:ef=on", 0.02},
                                      {"codec=int8:dense_calls=2 transport=tcp node=off", 0.03}}) {
      const auto size = static_cast<std::size_t>(ranks);
      std::vector<std::vector<std::vector<std::byte>>> results(size);
      std::vector<std::vector<std::vector<double>>> lacking(size);
      on_ranks(ranks, sentence("log=error ", keys), [&, bound = bound](int rank, goss_comm* comm) {
        auto& lacks = lacking[static_cast<std::size_t>(rank)];
        for (const goss_array& each : shapes) lacks.emplace_back(each.rows * each.columns);
        for (int call = 0; call < kCalls; ++call) {
          const Weights weights = call % 2 == 0 ? Weights(size, 1) : unequal(ranks);
          List list(shapes, rank, call, weights[static_cast<std::size_t>(rank)]);
          for (std::size_t i = 0; i < shapes.size(); ++i) {
            std::vector<double> scaled(list.values[i].size());
            for (std::size_t j = 0; j < scaled.size(); ++j) scaled[j] = list.values[i][j] * scales[i];
            list.values[i] = TypedValues(shapes[i].dtype, scaled);
            list.arrays[i].data = list.values[i].data();
          }
          ok(list.reduce(comm, GOSS_MEAN), "goss_allreduce_arrays");
          const std::vector<std::vector<double>> wanted = plain_results(shapes, weights, call, GOSS_MEAN);
          for (std::size_t i = 0; i < shapes.size(); ++i) {
            double error = 0;
            for (std::size_t j = 0; j < wanted[i].size(); ++j) {
              const double lack = wanted[i][j] - list.values[i][j] / scales[i];
              error += lack * lack / static_cast<double>(wanted[i].size());
              lacks[i][j] += lack;
            }
            expect(std::sqrt(error) < bound, "array ", i, " has the error ", std::sqrt(error), " in call ", call);
          }
          results[static_cast<std::size_t>(rank)] = list.bytes();
        }
        const std::vector<goss_tensor*> tensors = List(shapes, rank, 0).tensors(comm);
        for (std::size_t i = 0; i < shapes.size(); ++i) {
          const std::vector<float> residual = residual_of(tensors[i], lacks[i].size());
          for (std::size_t j = 0; j < residual.size(); ++j) lacks[i][j] -= residual[j] / scales[i];
          expect(stats_of(tensors[i]).calls == kCalls, "array ", i, " counts ", stats_of(tensors[i]).calls, " calls");
        }
      });
      INFO(ranks, " ranks, ", std::string(keys));
      CHECK(std::ranges::count(results, results.front()) == ranks);
      // The mean of the residuals is what the results lack. Results of 16 bits are rounded once more.
      for (std::size_t i = 0; i < 6; ++i) {
        double largest = 0;
        for (std::size_t j = 0; j < lacking.front()[i].size(); ++j) {
          double sum = 0;
          for (const auto& lacks : lacking) sum += lacks[i][j];
          largest = std::max(largest, std::abs(sum) / ranks);
        }
        CHECK(largest < 1e-5);
      }
    }
  }
}

TEST_CASE("a thousand short compressed arrays send hardly more than one long array") {
  on_ranks(2, "transport=tcp node=off codec=int8 log=error", [](int rank, goss_comm* comm) {
    const auto sent_by = [&](const Shapes& shapes) {
      ok(List(shapes, rank, 0).reduce(comm, GOSS_MEAN), "the first call");
      const std::uint64_t before = stats_of(comm).bytes_sent;
      ok(List(shapes, rank, 1).reduce(comm, GOSS_MEAN), "the second call");
      return static_cast<double>(stats_of(comm).bytes_sent - before);
    };
    const double ratio =
        sent_by(Shapes(1000, {nullptr, GOSS_FLOAT32, 1, 1024})) / sent_by({{nullptr, GOSS_FLOAT32, 1000, 1024}});
    expect(std::abs(ratio - 1) < 0.002, "the short arrays send ", ratio, " times the bytes");
  });
}

TEST_CASE("a run that loads the states of its lists goes on with the same bits, in whatever order it meets them") {
  for (const char* granularity : {"tensor", "model"}) {
    const std::string config = sentence(kHosts, "codec=topk:ratio=0.1 granularity=", granularity);
    std::array<std::vector<std::vector<std::byte>>, 2> states;
    std::array<std::vector<std::vector<std::byte>>, 2> results;
    on_ranks(2, config, [&](int rank, goss_comm* comm) {
      ok(List(kLayer, rank, 0).reduce(comm, GOSS_MEAN), "before the checkpoint");
      List list(kLayer, rank, 1);
      for (goss_tensor* const tensor : list.tensors(comm))
        states[static_cast<std::size_t>(rank)].push_back(save(tensor));
      ok(list.reduce(comm, GOSS_MEAN), "after the checkpoint");
      results[static_cast<std::size_t>(rank)] = list.bytes();
    });
    on_ranks(2, config, [&](int rank, goss_comm* comm) {
      static_cast<void>(List(kMixed, rank, 0).tensors(comm));
      List list(kLayer, rank, 1);
      for (std::size_t i = 0; goss_tensor* const tensor : list.tensors(comm)) {
        load(tensor, states[static_cast<std::size_t>(rank)][i++]);
        goss_tensor_destroy(tensor);  // The communicator owns the tensor, and keeps it.
      }
      ok(list.reduce(comm, GOSS_MEAN), "after the restart");
      expect(list.bytes() == results[static_cast<std::size_t>(rank)], "the restart gives other bits");
    });
  }
}

// The number is FNV-1a of the dtype, the rows and the columns of each array, as words of 64 bits, modulo 10^8.
TEST_CASE("the tensors of a list have the names under which earlier runs have saved their states") {
  on_ranks(1, kWays[0], [](int rank, goss_comm* comm) {
    static_cast<void>(List(kLayer, rank, 0).tensors(comm, -3));
    expect(describe(comm).find("'array 1 of model -3, list 69237430'") != std::string::npos, describe(comm));
  });
}

TEST_CASE("one rank's mistake with arrays is named on all ranks, whether the lists are new or known") {
  struct Mistake {
    goss_status status;
    std::vector<std::string> words;
    std::function<goss_status(List&, goss_comm*)> make;
  };
  const auto after = [](const std::function<void(List&)>& change) {
    return [=](List& list, goss_comm* comm) {
      change(list);
      return list.reduce(comm, GOSS_MEAN);
    };
  };
  const std::vector<Mistake> mistakes = {
      {GOSS_ERR_MISMATCH,
       {"arrays[1] is 40 x 50 float32 on rank 0 and 50 x 40 float32 on rank 2"},
       after([](List& list) { std::swap(list.arrays[1].rows, list.arrays[1].columns); })},
      {GOSS_ERR_MISMATCH, {"arrays[0] is 40 float32 on rank 0 and 40 float16 on rank 2"}, after([](List& list) {
         list.arrays[0].dtype = GOSS_FLOAT16;
       })},
      {GOSS_ERR_MISMATCH, {"arrays[1]", "missing on rank 2"}, after([](List& list) { list.arrays.pop_back(); })},
      {GOSS_ERR_MISMATCH, {"arrays[0]", "missing on rank 2"}, after([](List& list) { list.arrays.clear(); })},
      {GOSS_ERR_MISMATCH,
       {"rank 0 passes model 0 and rank 2 model 7"},
       [](List& list, goss_comm* comm) { return list.reduce(comm, GOSS_MEAN, 7); }},
      {GOSS_ERR_MISMATCH,
       {"rank 0 asks for means and rank 2 for sums"},
       [](List& list, goss_comm* comm) { return list.reduce(comm, GOSS_SUM); }},
      {GOSS_ERR_MISMATCH, {"arrays[0] is 40 float32 on rank 0 and 40 float32 (exact) on rank 2"}, after([](List& list) {
         list.arrays[0].mode = GOSS_ARRAY_EXACT;
       })},
      {GOSS_ERR_MISMATCH, {"arrays[1] is 40 x 50 float32 on rank 0 and missing on rank 2"}, after([](List& list) {
         list.arrays.push_back(list.arrays[1]);
         list.arrays[1].mode = GOSS_ARRAY_ABSENT;
       })},
      {GOSS_ERR_ARGUMENT, {"weight of rank 2 is -1"}, after([](List& list) { list.mine.weight = -1; })},
      {GOSS_ERR_ARGUMENT, {"rank 2", "'array 1 of model 0"}, after([](List& list) { list.arrays[1].data = nullptr; })},
      {GOSS_ERR_ARGUMENT, {"on rank 2 'array 0 of model 0", "shares memory"}, after([](List& list) {
         list.arrays[0].data = static_cast<float*>(list.arrays[1].data) + 1960;
       })},
      {GOSS_ERR_NUMERIC, {"rank 2", "'array 1 of model 0"}, after([](List& list) { list.values[1].set(9, kNaN); })},
  };
  for (const std::string& way : kWays) {
    on_ranks(4, way, [&](int rank, goss_comm* comm) {
      // In the first round no rank knows a list. In the second all know the right list, in the third some wrong ones.
      for (int round = 0; round < 3; ++round) {
        for (const Mistake& mistake : mistakes) {
          List list(kLayer, rank, 0);
          const auto before = list.bytes();
          fails(rank == 2 ? mistake.make(list, comm) : list.reduce(comm, GOSS_MEAN), mistake.status, mistake.words,
                sentence("round ", round));
          expect(list.all.weight == -1 && (rank == 2 || list.bytes() == before), mistake.words[0], ": a change");
        }
        expect_exact_call(comm, kLayer, unequal(4), GOSS_MEAN);
        if (round == 0) continue;
        expect_exact_call(comm, kLayer, unequal(4), GOSS_MEAN, 7);
        expect_exact_call(comm, {kLayer[0]}, unequal(4), GOSS_MEAN);
      }
    });
  }
}

TEST_CASE("wrong descriptions of arrays are refused at once") {
  on_ranks(1, kWays[0], [](int, goss_comm* comm) {
    const auto reduce = [&](int count, const goss_array* arrays, goss_op op) {
      return goss_allreduce_arrays(comm, 0, count, arrays, op, nullptr, nullptr);
    };
    const Shapes wrong = {kLayer[0], {nullptr, GOSS_INT32, 1, 1}, {nullptr, GOSS_FLOAT32, SIZE_MAX / 2 + 1, 2}};
    fails(reduce(-1, kLayer.data(), GOSS_SUM), GOSS_ERR_ARGUMENT, {"count is -1"}, "a negative count");
    fails(reduce(1, nullptr, GOSS_SUM), GOSS_ERR_ARGUMENT, {"arrays is NULL"}, "no list");
    fails(reduce(1, kLayer.data(), GOSS_MAX), GOSS_ERR_ARGUMENT, {"goss_comm_allreduce"}, "a maximum");
    fails(reduce(2, wrong.data(), GOSS_SUM), GOSS_ERR_ARGUMENT, {"arrays[1]", "integers"}, "integers");
    fails(reduce(1, &wrong[2], GOSS_SUM), GOSS_ERR_ARGUMENT, {"arrays[0]", "too many"}, "an overflow");
    fails(goss_tensors_of_arrays(comm, 0, 1, kLayer.data(), nullptr), GOSS_ERR_ARGUMENT, {"tensors is NULL"},
          "no room");
    for (const int leftover : {1, 2, 3}) {
      const goss_array unset{nullptr, GOSS_FLOAT32, 1, 1, static_cast<goss_array_mode>(leftover)};
      fails(reduce(1, &unset, GOSS_SUM), GOSS_ERR_ARGUMENT, {"arrays[0]: mode", "GOSS_ARRAY_BY_CODEC"}, "a mode");
    }
  });
}

TEST_CASE("a sum that is too large for its array's type is an error, or is spread with the true loss") {
  on_ranks(2, kHosts, [](int rank, goss_comm* comm) {
    for (const auto& [dtype, large] : {std::pair(GOSS_FLOAT16, 60000.0), std::pair(GOSS_FLOAT32, 3e38)}) {
      List list({{nullptr, dtype, 1, 3}}, rank, 0);
      list.values[0].set(1, large);
      fails(list.reduce(comm, GOSS_SUM), GOSS_ERR_NUMERIC, {"'array 0 of model 0", "overflow"}, "a large sum");
    }
  });
  on_ranks(2, kHosts + "nonfinite=spread", [](int rank, goss_comm* comm) {
    List list(kLayer, rank, 0);
    list.mine.loss = rank;
    if (rank == 1) list.values[1].set(5, HUGE_VAL);
    ok(list.reduce(comm, GOSS_SUM), "goss_allreduce_arrays");
    expect(std::isnan(list.values[0][0]) && list.all.loss == 0.5, "the loss is ", list.all.loss);
  });
}

TEST_CASE("lists that keep changing need bounded memory, and lists in use or in the program's hands stay") {
  on_ranks(2, kHosts + "codec=topk:ratio=0.1", [](int rank, goss_comm* comm) {
    const Shapes held = {{nullptr, GOSS_FLOAT32, 1, 1500}};
    for (const int model : {1, 2}) ok(List(held, rank, 0).reduce(comm, GOSS_SUM, model), "a list to hold");
    const std::vector<goss_tensor*> handles = rank == 1 ? List(held, rank, 0).tensors(comm, 1) : decltype(handles)();
    std::size_t tensors_halfway = 0;
    for (std::size_t call = 0; call < 200; ++call) {
      ok(List({{nullptr, GOSS_FLOAT32, 1, 2000 + call}}, rank, 0).reduce(comm, GOSS_SUM, 1), "a new list");
      std::array lasting = {List(kLayer, rank, 0), List(kLayer, rank, 0)};
      for (const int model : {1, 2}) ok(lasting[model == 1 ? 0 : 1].reduce(comm, GOSS_SUM, model), "a lasting list");
      expect(lasting[0].bytes() == lasting[1].bytes(), "a list in use has lost its residual in call ", call);
      if (call == 100) tensors_halfway = occurrences(describe(comm), "tensor '");
    }
    expect(tensors_halfway > 0 && occurrences(describe(comm), "tensor '") == tensors_halfway, "the lists grow");
    std::array again = {List(held, rank, 1), List(held, rank, 1)};
    for (const int model : {1, 2}) ok(again[model == 1 ? 0 : 1].reduce(comm, GOSS_SUM, model), "the held list");
    expect(again[0].bytes() == again[1].bytes(), "a list that one rank holds has lost its residual");
    expect(rank == 0 || List(held, rank, 0).tensors(comm, 1) == handles, "the handles have changed");
  });
}

// Error feedback keeps the sum of a layer's results near the sum of its inputs. The first round tells the layers apart.
TEST_CASE("layers of one shape that take turns under one number each get their own gradients") {
  constexpr std::size_t kCount = 2000;
  constexpr int kRounds = 100;
  for (const char* way : {"node=off", "node=2", "node=off granularity=model"}) {
    for (const bool by_places : {false, true}) {
      on_ranks(4, sentence("transport=inproc codec=topk:ratio=0.2 ", way), [&](int, goss_comm* comm) {
        const std::array scales = {1.0, 1e-3, 30.0};
        const std::vector<float> input = normal_values(1, 0, 0, kCount);
        std::vector<std::vector<float>> layers(3, input);
        std::vector<std::vector<double>> lacking(3, std::vector<double>(kCount));
        for (int round = 0; round <= kRounds; ++round) {
          for (std::size_t layer = 0; layer < 3; ++layer) {
            for (std::size_t i = 0; i < kCount; ++i) layers[layer][i] = static_cast<float>(scales[layer] * input[i]);
            Shapes arrays(3, {nullptr, GOSS_FLOAT32, 1, kCount, GOSS_ARRAY_ABSENT});
            arrays[by_places ? layer : 0] = {layers[layer].data(), GOSS_FLOAT32, 1, kCount};
            ok(goss_allreduce_arrays(comm, by_places ? 3 : 0, 3, arrays.data(), GOSS_MEAN, nullptr, nullptr),
               "a layer");
            for (std::size_t i = 0; round > 0 && i < kCount; ++i)
              lacking[layer][i] += (input[i] - layers[layer][i] / scales[layer]) / kRounds;
          }
        }
        for (const std::vector<double>& each : lacking) {
          const double error = std::sqrt(std::inner_product(each.begin(), each.end(), each.begin(), 0.0) / kCount);
          expect(error < 0.1, "a layer's mean result is off by ", error);
        }
      });
    }
  }
}

TEST_CASE("a list that moves to new addresses keeps its residuals") {
  on_ranks(2, kHosts + "codec=topk:ratio=0.1", [](int rank, goss_comm* comm) {
    std::vector<List> lists;
    lists.reserve(10);
    for (int call = 0; call < 5; ++call) {
      for (const int model : {0, 1}) ok(lists.emplace_back(kLayer, rank, call).reduce(comm, GOSS_SUM, model), "a call");
      expect(lists.back().bytes() == lists[lists.size() - 2].bytes(), "other bits in call ", call);
    }
  });
}

TEST_CASE("an exact array keeps the digits of float64 beside a compressed array, wherever the codec comes from") {
  const auto expect_exact = [](const std::string& config) {
    on_ranks(4, "transport=inproc " + config, [](int rank, goss_comm* comm) {
      for (const std::size_t side : {40U, 130U}) {  // The small matrix travels with the weights.
        const Shapes shapes(2, {nullptr, GOSS_FLOAT64, side, side});
        for (const goss_op op : {GOSS_SUM, GOSS_MEAN}) {
          List list(shapes, rank, 0, unequal(4)[static_cast<std::size_t>(rank)]);
          list.arrays[1].mode = GOSS_ARRAY_EXACT;
          ok(list.reduce(comm, op, 1 + op), "goss_allreduce_arrays");
          const auto wanted = plain_results(shapes, unequal(4), 0, op);
          std::array<double, 2> errors{};
          for (std::size_t i = 0; i < 2 * side * side; ++i) {
            errors[i % 2] = std::max(errors[i % 2], std::abs(list.values[i % 2][i / 2] - wanted[i % 2][i / 2]));
          }
          expect(errors[0] > 1e-4 && errors[1] < 1e-14, "the errors are ", errors[0], " and ", errors[1]);
        }
      }
    });
  };
  for (const char* way : {"node=off", "node=2", "node=off granularity=model"})
    expect_exact(sentence(way, " codec=int8"));
  const EnvironmentVariable codec("GOSSAMER_CODEC", "bf16");
  expect_exact("node=off");
}

TEST_CASE("absent arrays change no tensor, also where the others change their places") {
  for (const bool moves : {false, true}) {
    const CapturedStderr captured;
    on_ranks(2, kHosts + "codec=int8", [&](int rank, goss_comm* comm) {
      for (int call = 0; call < 4; ++call) {
        List list({kLayer[1], kLayer[1], kLayer[1]}, rank, call);
        const std::size_t place = moves && call % 2 == 1 ? 2 : 1;
        for (goss_array& array : list.arrays) array.mode = GOSS_ARRAY_ABSENT;
        list.arrays[place].mode = GOSS_ARRAY_BY_CODEC;
        const auto before = list.bytes();
        ok(list.reduce(comm, GOSS_SUM, 3), "goss_allreduce_arrays");
        std::vector<goss_tensor*> wanted(3);
        wanted[place] = List({kLayer[1]}, rank, 0).tensors(comm, 3).front();
        expect(list.tensors(comm, 3) == wanted, "the list has other tensors");
        for (std::size_t i = 0; i < 3; ++i) expect((list.bytes()[i] != before[i]) == (i == place), "array ", i);
      }
    });
    CHECK(captured.text().empty());
  }
}

TEST_CASE("without any samples the loss is infinite, unless empty_loss=zero is set") {
  for (const std::string setting : {"", "empty_loss=zero", "empty_loss=inf"}) {
    const CapturedStderr captured;
    on_ranks(3, kHosts + setting, [&](int rank, goss_comm* comm) {
      for (const Shapes& shapes : {kLayer, Shapes()}) {
        List list(shapes, rank, 0, 0);
        ok(list.reduce(comm, GOSS_MEAN), "goss_allreduce_arrays");
        expect(list.all.weight == 0 && list.all.loss == (setting.ends_with("zero") ? 0 : HUGE_VAL), list.all.loss);
        expect_exact_call(comm, shapes, unequal(3), GOSS_MEAN);
      }
    });
    CHECK(captured.text().empty());
  }
}

TEST_CASE("a freed list begins anew with the bits of its first call, and other models keep their residuals") {
  for (const char* way : {"node=off", "node=2", "node=off granularity=model"}) {
    on_ranks(4, sentence("transport=inproc codec=topk:ratio=0.1 ", way), [](int rank, goss_comm* comm) {
      const auto result_of = [&](int model) {
        List list({kLayer[1], kLayer[1], kLayer[0]}, rank, 0);
        ok(list.reduce(comm, GOSS_MEAN, model), "goss_allreduce_arrays");
        return list.bytes();
      };
      const auto first = result_of(1);
      expect(result_of(1) != first && result_of(10) == first, "the residuals have no effect");
      for (int round = 0; round < 3; ++round) {
        ok(goss_free_lists(comm, 1), "goss_free_lists");
        ok(goss_free_lists(comm, 1), "a model without lists");
        expect(describe(comm).find("of model 1,") == std::string::npos, describe(comm));
        expect(result_of(1) == first, "round ", round, " has other bits");
      }
      expect(result_of(10) != first, "another model has lost its residuals");
    });
  }
}

TEST_CASE("a list that only one rank has freed is a mismatch, and a busy list is not freed") {
  on_ranks(3, kHosts, [](int rank, goss_comm* comm) {
    List list(kLayer, rank, 0);
    static_cast<void>(list.tensors(comm));
    if (rank == 1) ok(goss_free_lists(comm, 0), "goss_free_lists");
    fails(list.reduce(comm, GOSS_MEAN), GOSS_ERR_MISMATCH, {"rank 1 has freed", "rank 0 has not"}, "one rank");
    ok(goss_free_lists(comm, 0), "goss_free_lists");
    goss_request* request = nullptr;
    ok(goss_iallreduce(list.tensors(comm)[1], list.arrays[1].data, GOSS_SUM, &request), "goss_iallreduce");
    fails(goss_free_lists(comm, 0), GOSS_ERR_ARGUMENT, {"under way"}, "a busy tensor");
    ok(goss_wait(&request), "goss_wait");
    expect_exact_call(comm, kLayer, unequal(3), GOSS_MEAN);
  });
}

TEST_CASE("a rank is blamed for large values only as far as its weight lets them into the mean") {
  struct Outlier {
    double scale;   // of rank 1's values
    double weight;  // of rank 1, where the other ranks have 1
    goss_op op;
    bool is_blamed;
  };
  const std::vector<Outlier> outliers = {{1e3, 1, GOSS_MEAN, true},      {1e3, 1e-4, GOSS_MEAN, false},
                                         {1e9, 1e-10, GOSS_MEAN, false}, {1e7, 1e-4, GOSS_MEAN, true},
                                         {1, 1e4, GOSS_MEAN, false},     {1e3, 1e4, GOSS_MEAN, true},
                                         {1e3, 1e-4, GOSS_SUM, true}};
  for (const int ranks : {2, 3, 66}) {  // More than 64 ranks merge their headers.
    for (const bool refuses : {false, true}) {
      for (const Outlier& outlier : outliers) {
        if (ranks > 3 && !(refuses && outlier.weight == 1e-4)) continue;
        INFO("values times ", outlier.scale, " with the weight ", outlier.weight, ", op ", outlier.op);
        const CapturedStderr captured;
        on_ranks(ranks, kHosts + (refuses ? "max_norm_ratio=50" : ""), [&](int rank, goss_comm* comm) {
          for (int call = 0; call < (refuses ? 2 : 20); ++call) {
            const double unit = call % 2 == 0 ? 3e4 : 1e-5;  // Only the ratios of the weights count.
            List list({kLayer[0]}, rank, call, unit * (rank == 1 ? outlier.weight : 1));
            for (std::size_t i = 0; rank == 1 && i < 40; ++i) list.values[0].set(i, outlier.scale * list.values[0][i]);
            const goss_status status = list.reduce(comm, outlier.op);
            if (refuses && outlier.is_blamed) {
              fails(status, GOSS_ERR_NUMERIC, {"the input of rank 1 to 'model 0, list"}, "large values");
            } else {
              ok(status, "goss_allreduce_arrays");
            }
          }
        });
        CHECK(occurrences(captured.text(), "decide the mean") == (outlier.is_blamed && !refuses ? 1 : 0));
      }
    }
  }
}

TEST_CASE("a light rank with the largest values hides no heavy rank that blows up") {
  on_ranks(4, kHosts + "max_norm_ratio=50", [](int rank, goss_comm* comm) {
    for (const float of_rank_1 : {1.0F, 1e3F}) {
      float value = rank == 3 ? 1e6F : rank == 1 ? of_rank_1 : 1;
      const goss_array array{&value, GOSS_FLOAT32, 1, 1};
      const goss_samples mine{rank == 3 ? 1e-8 : 1, 0};
      const goss_status status = goss_allreduce_arrays(comm, 0, 1, &array, GOSS_MEAN, &mine, nullptr);
      of_rank_1 == 1 ? ok(status, "a light rank")
                     : fails(status, GOSS_ERR_NUMERIC, {"input of rank 1"}, "a heavy rank");
    }
  });
}

TEST_CASE("a new list does not disturb another thread's barriers and registrations") {
  on_ranks(3, kWays[0], [](int, goss_comm* comm) {
    run_ranks(2, [&](int thread) {
      for (int i = 0; i < 30; ++i) {
        if (thread == 0) expect_exact_call(comm, kLayer, unequal(3), GOSS_MEAN, i);
        if (thread == 1) ok(goss_barrier(comm), "goss_barrier");
        if (thread == 1) make_tensor(comm, sentence("t", i), {3}, "");
      }
    });
  });
}

TEST_CASE("a step takes a list of arrays or its tensors, and new lists are refused between steps") {
  const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 node=off granularity=model ",
                                      "codec=int8 log=error job=", random_token());
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    const std::vector<goss_tensor*> tensors = List(kLayer, rank, 0).tensors(comm.get());
    static_cast<void>(List(kLayer, rank, 0).tensors(comm.get(), 1));
    for (int call = 0; call < (rank == 2 ? 1 : 2); ++call) {
      List list(kLayer, rank, 0);
      const std::array data = {list.arrays[0].data, list.arrays[1].data};
      goss_step step{};
      ok(goss_step_begin(comm.get(), &step), "goss_step_begin");
      fails(List({}, rank, 0).reduce(comm.get(), GOSS_MEAN), GOSS_ERR_UNSUPPORTED, {"without arrays"}, "no arrays");
      ok(goss_average(2, tensors.data(), data.data(), &list.mine, &list.all), "goss_average");
      List same(kLayer, rank, 0);
      fails(same.reduce(comm.get(), GOSS_MEAN), GOSS_ERR_ARGUMENT, {"its own model"}, "a list twice");
      ok(same.reduce(comm.get(), GOSS_MEAN, 1), "a list in a step");
      expect(std::isnan(same.all.weight), "the total is ", same.all.weight, " before the step has ended");
      ok(goss_step_end(comm.get()), "goss_step_end");
      expect(same.all.weight == 3 - call, "the list's total is ", same.all.weight);
      expect(list.all.weight == 3 - call && std::abs(list.all.loss - 1) < 1e-9, "the total is ", list.all.weight);
    }
    if (rank == 2) return;
    List list(kLayer, rank, 0);
    fails(list.reduce(comm.get(), GOSS_MEAN, 2), GOSS_ERR_ARGUMENT, {"before the first goss_step_begin"}, "a new list");
    fails(goss_free_lists(comm.get(), 1), GOSS_ERR_ARGUMENT, {"before the first goss_step_begin"}, "goss_free_lists");
    ok(list.reduce(comm.get(), GOSS_MEAN, 1), "a known list between steps");
    expect(list.all.weight == 2, "the total is ", list.all.weight);
  });
}

}  // namespace gossamer::test::arrays_test
