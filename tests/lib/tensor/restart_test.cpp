// Saved states open wherever the ranks are after a restart, and however many: whatever the residuals of all ranks were
// together, they still are. The next sums contain what they hold.
#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>

#include "base/token.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::restart_test {
namespace {

constexpr std::uint64_t kSeed = 23;
const Dims kDims = {30, 40};
constexpr std::size_t kCount = 1200;
const std::string kConfig = "transport=inproc min_compress=0 seed=7 ";

using State = std::vector<std::byte>;

/// Where ranks run: node=2 makes hosts of 2.
struct Placement {
  int ranks;
  std::string node;
  std::string more{};

  [[nodiscard]] std::string config() const { return kConfig + "node=" + node + " " + more; }
  [[nodiscard]] std::string text() const { return sentence(ranks, " ranks, node=", node, " ", more); }
};

/// The sums over the ranks of what each adds, in double.
class Total {
 public:
  void add(const std::vector<float>& values) {
    const std::lock_guard lock(mutex_);
    for (std::size_t i = 0; i < values.size(); ++i) sums_[i] += static_cast<double>(values[i]);
  }
  [[nodiscard]] double operator[](std::size_t i) const { return sums_[i]; }
  /// Of the largest difference to another total.
  [[nodiscard]] double far_from(const Total& other) const {
    double most = 0;
    for (std::size_t i = 0; i < kCount; ++i) most = std::max(most, std::abs(sums_[i] - other.sums_[i]));
    return most;
  }
  [[nodiscard]] double largest() const { return far_from(Total()); }

 private:
  std::mutex mutex_;
  std::vector<double> sums_ = std::vector<double>(kCount);
};

std::vector<State> states_after(int calls, const Placement& placement, const std::string& codec, Total& residuals,
                                goss_dtype dtype = GOSS_FLOAT32) {
  std::vector<State> states(static_cast<std::size_t>(placement.ranks));
  ThreadGroup group(placement.ranks);
  run_ranks(placement.ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, placement.config());
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec, dtype);
    for (int call = 0; call < calls; ++call) {
      std::vector<float> data = normal_values(kSeed, rank, call, kCount);
      std::vector<double> doubles(data.begin(), data.end());
      void* const values = dtype == GOSS_FLOAT64 ? static_cast<void*>(doubles.data()) : data.data();
      ok(goss_allreduce(tensor.get(), values, GOSS_MEAN), codec);
    }
    residuals.add(residual_of(tensor.get(), kCount));
    states[static_cast<std::size_t>(rank)] = save(tensor.get());
  });
  return states;
}

/// What docs/c_api.md tells users to write.
void load_all(goss_tensor* tensor, const std::vector<State>& states, int rank, int ranks) {
  const int saved = static_cast<int>(states.size());
  for (int each = rank % saved; each < saved; each += ranks) load(tensor, states[static_cast<std::size_t>(each)]);
}

/// Returns the states of a run that ends before its first call.
std::vector<State> loaded_and_saved(const std::vector<State>& states, const Placement& placement,
                                    const std::string& codec) {
  std::vector<State> again(static_cast<std::size_t>(placement.ranks));
  ThreadGroup group(placement.ranks);
  run_ranks(placement.ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, placement.config());
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
    load_all(tensor.get(), states, rank, placement.ranks);
    again[static_cast<std::size_t>(rank)] = save(tensor.get());
  });
  return again;
}

/// The largest magnitude among all elements.
double largest(const std::function<double(std::size_t)>& value_of) {
  double most = 0;
  for (std::size_t i = 0; i < kCount; ++i) most = std::max(most, std::abs(value_of(i)));
  return most;
}

/// Loads the states and makes a call with data: checks both that no residual is lost or counted twice.
void check_restart(const std::vector<State>& states, const Total& before, const Placement& placement,
                   const std::string& codec) {
  Total loaded;
  Total inputs;
  Total left;
  Total sums;
  ThreadGroup group(placement.ranks);
  run_ranks(placement.ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, placement.config());
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, codec);
    load_all(tensor.get(), states, rank, placement.ranks);
    loaded.add(residual_of(tensor.get(), kCount));
    const State again = save(tensor.get());
    load(tensor.get(), again);
    expect(save(tensor.get()) == again, "a state that was loaded and saved loads otherwise");
    std::vector<float> data = normal_values(kSeed, rank, 100, kCount);
    inputs.add(data);
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), codec);
    if (rank == 0) sums.add(data);
    left.add(residual_of(tensor.get(), kCount));
  });
  CHECK(loaded.far_from(before) < 1e-5 * (1 + before.largest()));
  double lost = 0;
  for (std::size_t i = 0; i < kCount; ++i) {
    lost = std::max(lost, std::abs(sums[i] + left[i] - inputs[i] - before[i]));
  }
  CHECK(lost < 1e-4);
}

}  // namespace

TEST_CASE("residuals keep their sum after a restart on other hosts, and on fewer or more ranks") {
  INFO("seed " << kSeed);
  const std::vector<std::pair<Placement, Placement>> restarts = {
      {{4, "off"}, {4, "2"}},
      {{4, "2"}, {4, "off"}},
      {{4, "2"}, {4, "3"}},
      {{4, "3"}, {4, "2"}},
      {{4, "2"}, {4, "on"}},
      {{4, "on"}, {4, "2"}},
      {{4, "auto"}, {4, "2"}},
      {{6, "3"}, {6, "2"}},
      {{4, "2"}, {2, "off"}},
      {{4, "off"}, {1, "off"}},
      {{5, "2"}, {2, "on"}},
      {{2, "off"}, {5, "off"}},
      {{2, "off"}, {6, "2"}},
      {{3, "2"}, {4, "2"}},
      {{4, "off"}, {4, "2", "granularity=model"}},
      {{4, "2", "granularity=model"}, {4, "off", "granularity=model"}}};
  for (const std::string codec : {"topk:ratio=0.05", "powersgd:rank=2", "gradiveq:ef=on"}) {
    for (const auto& [from, to] : restarts) {
      INFO(codec << ": from " << from.text() << " to " << to.text());
      Total residuals;
      const std::vector<State> states = states_after(3, from, codec, residuals);
      check_restart(states, residuals, to, codec);
    }
  }
}

TEST_CASE("after a restart on fewer or more ranks, means get what the residuals owed to the means of the old run") {
  INFO("seed " << kSeed);
  const std::vector<std::pair<Placement, Placement>> restarts = {
      {{4, "off"}, {2, "off"}}, {{4, "off"}, {1, "off"}},
      {{2, "off"}, {5, "off"}}, {{4, "2"}, {6, "2"}},
      {{5, "off"}, {2, "on"}},  {{4, "off", "granularity=model"}, {3, "off", "granularity=model"}}};
  for (const std::string way : {"all-reduce", "weighted", "saved again", "refused first"}) {
    for (const auto& restart : restarts) {
      const Placement& to = restart.second;
      INFO(way << ": from " << restart.first.text() << " to " << to.text());
      const std::string codec = "topk:ratio=0.05";
      Total owed;
      std::vector<State> states = states_after(3, restart.first, codec, owed);
      if (way == "saved again") states = loaded_and_saved(states, {3, "off", to.more}, codec);
      Total left;
      Total means;
      ThreadGroup group(to.ranks);
      run_ranks(to.ranks, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, to.config());
        const TensorHandle handle = make_tensor(comm.get(), "w", kDims, codec);
        goss_tensor* const tensor = handle.get();
        load_all(tensor, states, rank, to.ranks);
        for (int call = way == "refused first" ? 0 : 1; call < 3; ++call) {
          std::vector<float> zeros(kCount, call == 0 ? NAN : 0);
          void* const data = zeros.data();
          const goss_samples mine{1.0 + rank, 0};
          const goss_status status = way == "weighted" ? goss_average(1, &tensor, &data, &mine, nullptr)
                                                       : goss_allreduce(tensor, data, GOSS_MEAN);
          fails(status, call == 0 ? GOSS_ERR_NUMERIC : GOSS_OK, {}, way);
          if (rank == 0 && call > 0) means.add(zeros);
        }
        left.add(residual_of(tensor, kCount));
      });
      CHECK(largest([&](std::size_t i) { return means[i] + left[i] / to.ranks - owed[i] / restart.first.ranks; }) <
            1e-5);
    }
  }
}

TEST_CASE("means of shards and outer steps get what is owed to them on another number of ranks") {
  for (const std::string way : {"shards", "outer=none", "outer=iso"}) {
    for (const std::pair<int, int>& ranks : {std::pair(3, 2), std::pair(2, 5)}) {
      INFO(way << ": from " << ranks.first << " to " << ranks.second << " ranks");
      std::vector<State> states;
      Total owed;
      // Run 0 saves, and run 1 loads. Run 2 sets the residuals that owe the same to a mean over its own ranks.
      std::array<Total, 2> results;
      for (const int run : {0, 1, 2}) {
        const int size = run == 0 ? ranks.first : ranks.second;
        std::vector<State> saved(static_cast<std::size_t>(size));
        ThreadGroup group(size);
        run_ranks(size, [&](int rank) {
          const CommHandle comm = make_comm(
              group, rank, kConfig + "node=off codec=topk:ratio=0.05 " + (way == "shards" ? "" : "mixing=mean " + way));
          const std::size_t rows = kDims[0] / static_cast<std::size_t>(size);
          const TensorHandle tensor = way == "shards" ? make_sharded(comm.get(), "w", {kDims, rows}, "")
                                                      : make_tensor(comm.get(), "w", kDims, "");
          if (run > 0) load_all(tensor.get(), states, rank, size);
          if (run == 2) {
            std::vector<float> residual = residual_of(tensor.get(), kCount);
            for (float& value : residual) value = static_cast<float>(value * (1.0 * ranks.second / ranks.first));
            ok(goss_tensor_set_residual(tensor.get(), residual.data()), "goss_tensor_set_residual");
          }
          std::vector<float> data(kCount);
          for (int call = 0; call < (run == 0 ? 3 : 1); ++call) {
            if (run == 0) data = normal_values(kSeed, rank, call, kCount);
            float* const shard = &data[static_cast<std::size_t>(rank) * rows * kDims[1]];
            ok(way == "shards" ? goss_reduce_scatter(tensor.get(), data.data(), 0, shard, GOSS_MEAN)
                               : goss_mix(tensor.get(), data.data()),
               way);
          }
          if (run == 0) saved[static_cast<std::size_t>(rank)] = save(tensor.get());
          if (run == 0) owed.add(residual_of(tensor.get(), kCount));
          if (run > 0) results[static_cast<std::size_t>(run - 1)].add(data);
        });
        if (run == 0) states = saved;
      }
      CHECK(owed.largest() > 0.1);
      CHECK(results[0].far_from(results[1]) < 1e-5);
    }
  }
}

TEST_CASE("when a newcomer joins, the means get what the members' residuals owed") {
  const std::string config =
      sentence("on_failure=shrink patience=20 meet=127.0.0.1 node=off codec=topk:ratio=0.001 job=", random_token());
  Total means;
  Total left;
  Total owed;
  ThreadGroup founders(2);
  run_ranks(3, [&](int rank) {
    goss_comm* joined = nullptr;
    if (rank == 2) ok(goss_comm_create_env(config.c_str(), &joined), "goss_comm_create_env");
    const CommHandle comm = rank == 2 ? CommHandle(joined) : make_comm(founders, rank, config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "");
    char together = 0;
    ok(goss_comm_keep(comm.get(), "together", &together, 1), "goss_comm_keep");
    while (together < 3) {
      goss_step step{};
      ok(goss_step_begin(comm.get(), &step), "goss_step_begin");
      std::vector<float> data(kCount, together == 0 ? 0x1p-10F : 0);  // All ranks have the same input.
      if (rank == 0) owed.add(data);
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "goss_allreduce");
      ok(goss_step_end(comm.get()), "goss_step_end");
      if (rank == 0) means.add(data);
      if (goss_comm_size(comm.get()) == 3) ++together;
    }
    left.add(residual_of(tensor.get(), kCount));
  });
  CHECK(largest([&](std::size_t i) { return means[i] + left[i] / 3 - owed[i]; }) < 1e-3 * owed.largest());
}

TEST_CASE("ranks that change places each load any state; the same one on two ranks is refused with words that help") {
  for (const std::string node : {"off", "2"}) {
    Total residuals;
    const std::vector<State> states = states_after(2, {4, node}, "topk:ratio=0.05", residuals);
    Total loaded;
    ThreadGroup group(4);
    run_ranks(4, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, kConfig + "node=" + node);
      const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "topk:ratio=0.05");
      const std::vector<float> input = normal_values(kSeed, rank, 100, kCount);
      std::vector<float> data = input;
      load(tensor.get(), states[0]);
      fails(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), GOSS_ERR_MISMATCH,
            {"ranks 0 and ", "'w'", "rank 0 has saved", "twice"}, node);
      expect(same_bits(data, input), "a refused call has changed its data");
      load(tensor.get(), states[static_cast<std::size_t>((rank + 1) % 4)]);
      loaded.add(residual_of(tensor.get(), kCount));
      ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "each state on one rank");
    });
    CHECK(loaded.far_from(residuals) < 1e-5);
  }
}

TEST_CASE("ranks begin a codec's memory anew together, even if only some of them cannot go on with it") {
  // Ranks 0 and 1, on one host, compress other shares than those whose states they load; 2 and 3 the same.
  for (const std::string codec : {"gradiveq:ef=on", "powersgd:rank=2", "oktopk:ratio=0.05"}) {
    INFO(codec);
    Total residuals;
    std::vector<State> states = states_after(3, {4, "2"}, codec, residuals);
    std::swap(states[0], states[1]);
    check_restart(states, residuals, {4, "2"}, codec);
  }
}

TEST_CASE("states of two steps do not add up") {
  Total residuals;
  const std::vector<State> early = states_after(2, {4, "off"}, "int8", residuals);
  const std::vector<State> late = states_after(3, {4, "off"}, "int8", residuals);
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig);
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "int8");
    const auto place = static_cast<std::size_t>(rank);
    load(tensor.get(), early[place]);
    const State& other = late[place + 2];
    fails(goss_tensor_load(tensor.get(), other.data(), other.size()), GOSS_ERR_MISMATCH, {"'w'", "one step"}, "late");
    load(tensor.get(), late[place]);  // this rank's own state replaces what it has loaded before
    load(tensor.get(), other);
  });
}

TEST_CASE("a carried residual goes into sums of every type, and stays if a call is refused") {
  Total residuals;
  const std::vector<State> states = states_after(3, {4, "off"}, "topk:ratio=0.05", residuals, GOSS_FLOAT64);
  std::vector<double> sums(kCount);
  Total inputs;
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, kConfig + "node=on");  // one host, which compresses nothing
    const TensorHandle tensor = make_tensor(comm.get(), "w", kDims, "topk:ratio=0.05", GOSS_FLOAT64);
    load(tensor.get(), states[static_cast<std::size_t>(rank)]);
    const std::vector<float> values = normal_values(kSeed, rank, 100, kCount);
    inputs.add(values);
    std::vector<double> data(values.begin(), values.end());
    if (rank == 2) data[5] = std::nan("");
    fails(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), GOSS_ERR_NUMERIC, {}, "NaN");
    std::ranges::copy(values, data.begin());
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_MEAN), "after a refusal");
    if (rank == 0) sums = data;
    expect(same_bits(residual_of(tensor.get(), kCount), std::vector<float>(kCount)), "something is left");
  });
  double lost = 0;
  for (std::size_t i = 0; i < kCount; ++i) lost = std::max(lost, std::abs(4 * sums[i] - inputs[i] - residuals[i]));
  CHECK(lost < 1e-6);
}

}  // namespace gossamer::test::restart_test
