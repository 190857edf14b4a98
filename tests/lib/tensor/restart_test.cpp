// Saved states open wherever the ranks are after a restart, and however many: whatever the residuals of all ranks were
// together, they still are. The next sums contain what they hold.
#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>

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
