// All-reduces of data in memory from goss_alloc, which ranks of a host sum in place.
#include <doctest/doctest.h>

#include <cmath>
#include <numeric>

#include "tests/support/library_cases.hpp"

namespace gossamer::test::alloc_test {
namespace {

constexpr std::uint64_t kSeed = 20261222;

/// Memory from goss_alloc as an array of T.
template <typename T = float>
class SharedValues {
 public:
  SharedValues(goss_comm* comm, std::size_t count) : comm_(comm) {
    void* memory = nullptr;
    ok(goss_alloc(comm, count * sizeof(T), &memory), "goss_alloc");
    values_ = static_cast<T*>(memory);
  }
  ~SharedValues() { goss_free(comm_, values_); }
  SharedValues(const SharedValues&) = delete;
  SharedValues& operator=(const SharedValues&) = delete;
  [[nodiscard]] T* data() const noexcept { return values_; }

 private:
  goss_comm* comm_;
  T* values_;
};

/// Numbers between -1 and 1 that look random, and cost little.
std::vector<float> values_of(int rank, int call, std::size_t count) {
  std::vector<float> values(count);
  auto state = static_cast<std::uint32_t>(mixed_seed(kSeed, rank, call));
  for (float& value : values) {
    state = state * 1664525 + 1013904223;
    value = static_cast<float>(static_cast<std::int32_t>(state)) * 0x1p-31F;
  }
  return values;
}

/// The sum of the ranks' values in double, and by how much float32 sums of them may be off.
struct Expected {
  std::vector<double> sum;
  std::vector<double> tolerance;
};

Expected expected_sum(int ranks, int call, std::size_t count) {
  Expected expected{std::vector<double>(count), std::vector<double>(count)};
  for (int rank = 0; rank < ranks; ++rank) {
    const std::vector<float> values = values_of(rank, call, count);
    for (std::size_t i = 0; i < count; ++i) {
      expected.sum[i] += values[i];
      expected.tolerance[i] += std::abs(values[i]) * ranks * 0x1p-24;
    }
  }
  return expected;
}

void expect_sum(const float* got, const Expected& expected, double scale) {
  for (std::size_t i = 0; i < expected.sum.size(); ++i) {
    expect(std::abs(got[i] - expected.sum[i] * scale) <= expected.tolerance[i] * scale + 1e-30, "element ", i, " is ",
           got[i], " instead of ", expected.sum[i] * scale);
  }
}

const std::size_t kSizes[] = {0, 1, 3000, 600011};

}  // namespace

TEST_CASE("data in memory from goss_alloc are summed, wherever each rank has them in it") {
  for (const int n : {1, 2, 3, 5, 8}) {
    for (const std::string config : {"node=auto", "node=off", "node=2", "caches=2", "node=4 caches=2"}) {
      if (config == "node=2" && n % 2 != 0) continue;  // then groups are uneven, and sum in slots
      ThreadGroup group(n);
      run_ranks(n, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
        for (const std::size_t count : kSizes) {
          const TensorHandle tensor = make_tensor(comm.get(), "t", {count}, "identity");
          const SharedValues<> memory(comm.get(), count + 16 * static_cast<std::size_t>(n));
          float* const data = memory.data() + 16 * rank;
          for (int call = 0; call < 4; ++call) {
            std::ranges::copy(values_of(rank, call, count), data);
            ok(goss_allreduce(tensor.get(), data, call % 2 == 0 ? GOSS_SUM : GOSS_MEAN), "allreduce");
            expect_sum(data, expected_sum(n, call, count), call % 2 == 0 ? 1 : 1.0 / n);
          }
        }
      });
    }
  }
}

TEST_CASE("sums in place take no bytes but those of the ranks' shares, and have the bits of other sums") {
  constexpr int kRanks = 4;
  constexpr std::size_t kCount = 100000;
  for (const std::string config : {"node=on", "node=on caches=2"}) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "identity");
      std::vector<float> elsewhere = values_of(rank, 0, kCount);
      const SharedValues<> memory(comm.get(), kCount);
      std::ranges::copy(elsewhere, memory.data());
      ok(goss_allreduce(tensor.get(), elsewhere.data(), GOSS_SUM), "in slots");
      const std::uint64_t before = stats_of(tensor.get()).bytes_sent;
      ok(goss_allreduce(tensor.get(), memory.data(), GOSS_SUM), "in place");
      const std::uint64_t sent = stats_of(tensor.get()).bytes_sent - before;
      expect(sent == (kRanks - 1) * kCount, "sent ", sent, " bytes");
      expect(std::equal(elsewhere.begin(), elsewhere.end(), memory.data()), "another sum than in slots");
    });
  }
}

TEST_CASE("ranks may take turns with other memory") {
  for (const std::string config : {"node=on", "node=2", "node=on caches=2"}) {
    constexpr int kRanks = 4;
    constexpr std::size_t kCount = 70001;
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "identity");
      const SharedValues<> one(comm.get(), kCount);
      const SharedValues<> two(comm.get(), kCount);
      std::vector<float> own(kCount);
      for (int call = 0; call < 12; ++call) {
        const int choice = call % 4 == 3 ? 0 : (call + rank) % (call < 6 ? 2 : 3);
        float* const data = choice == 0 ? one.data() : choice == 1 ? two.data() : own.data();
        std::ranges::copy(values_of(rank, call, kCount), data);
        ok(goss_allreduce(tensor.get(), data, GOSS_SUM), "allreduce");
        expect_sum(data, expected_sum(kRanks, call, kCount), 1);
      }
    });
  }
}

TEST_CASE("calls without a tensor, other types and lossy codecs take data from goss_alloc, too") {
  constexpr int kRanks = 4;
  constexpr std::size_t kCount = 40000;
  for (const std::string config : {"node=on", "node=2", "node=on caches=2"}) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc min_compress=0 " + config);
      const SharedValues<double> doubles(comm.get(), kCount);
      std::iota(doubles.data(), doubles.data() + kCount, rank);
      ok(goss_comm_allreduce(comm.get(), doubles.data(), doubles.data(), kCount, GOSS_FLOAT64, GOSS_SUM, "identity"),
         "without a tensor");
      for (std::size_t i = 0; i < kCount; ++i) {
        expect(doubles.data()[i] == static_cast<double>(kRanks * i + 6), "element ", i, " is ", doubles.data()[i]);
      }
      // What a lossy codec leaves out is in the residuals, whose sum is the same with any memory: bits are compared.
      for (const char* codec : {"int8", "topk:ratio=0.1"}) {
        const TensorHandle tensor = make_tensor(comm.get(), "shared", {kCount}, codec);
        const SharedValues<> shared(comm.get(), kCount);
        std::vector<float> own = values_of(rank, 0, kCount);
        std::ranges::copy(own, shared.data());
        ok(goss_allreduce(tensor.get(), own.data(), GOSS_MEAN), codec);
        ok(goss_tensor_reset(tensor.get()), "goss_tensor_reset");
        ok(goss_allreduce(tensor.get(), shared.data(), GOSS_MEAN), codec);
        expect(std::equal(own.begin(), own.end(), shared.data()), codec, ": another mean than of other memory");
      }
    });
  }
}

TEST_CASE("NaN in memory from goss_alloc is an error on all ranks") {
  constexpr int kRanks = 4;
  constexpr std::size_t kCount = 50000;
  for (const std::string config : {"node=on", "node=2", "node=on caches=2"}) {
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "identity");
      const SharedValues<> memory(comm.get(), kCount);
      for (const int culprit : {0, 3}) {
        std::ranges::copy(values_of(rank, 0, kCount), memory.data());
        if (rank == culprit) memory.data()[kCount - 1] = NAN;
        fails(goss_allreduce(tensor.get(), memory.data(), GOSS_SUM), GOSS_ERR_NUMERIC, {}, "NaN");
      }
      std::ranges::copy(values_of(rank, 1, kCount), memory.data());
      ok(goss_allreduce(tensor.get(), memory.data(), GOSS_SUM), "afterwards");
      expect_sum(memory.data(), expected_sum(kRanks, 1, kCount), 1);
    });
  }
}

TEST_CASE("goss_alloc and goss_free say what is wrong") {
  constexpr int kRanks = 3;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc");
    void* memory = nullptr;
    fails(goss_alloc(nullptr, 8, &memory), GOSS_ERR_ARGUMENT, {"comm"}, "no communicator");
    fails(goss_alloc(comm.get(), 8, nullptr), GOSS_ERR_ARGUMENT, {"memory"}, "no place for the result");
    fails(goss_alloc(comm.get(), rank == 1 ? 8 : 16, &memory), GOSS_ERR_MISMATCH, {"for 16", "for 8"}, "another size");
    fails(goss_alloc(comm.get(), SIZE_MAX / 2, &memory), GOSS_ERR_MEMORY, {}, "too much");
    fails(goss_alloc(comm.get(), SIZE_MAX, &memory), GOSS_ERR_MEMORY, {}, "far too much");
    expect(memory == nullptr, "an output was set on failure");
    ok(goss_alloc(comm.get(), 100, &memory), "goss_alloc");
    expect(reinterpret_cast<std::uintptr_t>(memory) % 4096 == 0, "not aligned");
    fails(goss_free(comm.get(), static_cast<char*>(memory) + 1), GOSS_ERR_ARGUMENT, {"goss_alloc"}, "another pointer");
    ok(goss_free(comm.get(), memory), "goss_free");
    fails(goss_free(comm.get(), memory), GOSS_ERR_ARGUMENT, {"already free"}, "freed twice");
    ok(goss_free(comm.get(), nullptr), "goss_free(NULL)");
  });
}

TEST_CASE("memory from goss_alloc that nobody has freed outlives its communicator") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    CommHandle comm = make_comm(group, rank, "transport=inproc");
    void* memory = nullptr;
    ok(goss_alloc(comm.get(), 100, &memory), "goss_alloc");
    comm.reset();
    static_cast<char*>(memory)[99] = 1;
  });
}

}  // namespace gossamer::test::alloc_test
