// Ranks of a host that first sum with those that share their cache.
#include <doctest/doctest.h>

#include <cmath>

#include "lib/host/cache_ranks.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::caches_test {
namespace {

using Caches = std::vector<std::vector<std::size_t>>;

/// Of the ranks of one host, of which rank i runs on a core with cache number caches[i].
HostGroup group_on(const std::vector<int>& caches, std::optional<std::size_t> wanted = std::nullopt) {
  std::vector<Place> places;
  for (const int cache : caches) places.push_back({.host = 1, .cache = cache});
  return HostGroup::of(0, Topology::from_spec("ring", places), places, Links::assumed(places), {.cache = wanted});
}

/// `ranks` ranks in turn on as many caches.
std::vector<int> in_turn(std::size_t ranks, int caches) {
  std::vector<int> all;
  for (std::size_t rank = 0; rank < ranks; ++rank) all.push_back(static_cast<int>(rank) % caches * 8);
  return all;
}

}  // namespace

TEST_CASE("more than 16 ranks of a host are divided by their caches, if the ranks are bound") {
  const Caches four = group_on(in_turn(32, 4)).caches;
  REQUIRE(four.size() == 4);
  CHECK(four[0] == std::vector<std::size_t>{0, 4, 8, 12, 16, 20, 24, 28});
  CHECK(four[3] == std::vector<std::size_t>{3, 7, 11, 15, 19, 23, 27, 31});
  CHECK(group_on(in_turn(32, 4)).describe() == "32 ranks in shared memory, 8 at a time");
  CHECK(group_on(in_turn(16, 4)).caches.size() == 1);
  CHECK(group_on(in_turn(32, 1)).caches.size() == 1);
  CHECK(group_on(in_turn(32, 32)).caches.size() == 1);
  CHECK(group_on(in_turn(33, 4)).describe() == "33 ranks in shared memory, up to 9 at a time");
  std::vector<int> one_unbound = in_turn(32, 4);
  one_unbound.back() = Place::kAnyCache;
  CHECK(group_on(one_unbound).caches.size() == 1);
}

TEST_CASE("caches= divides neighbours, wherever they run") {
  CHECK(group_on(in_turn(6, 1), 3).caches == Caches{{0, 1, 2}, {3, 4, 5}});
  CHECK(group_on(in_turn(6, 1), 4).caches == Caches{{0, 1, 2, 3}, {4, 5}});
  CHECK(group_on(in_turn(32, 4), 0).caches.size() == 1);
}

TEST_CASE("each rank's counterparts are one of each cache, wherever the ranks run") {
  // Ranks 0 to 7 on two caches: the first has 1, 2, 5 and 6, the second 0, 3, 4 and 7.
  const HostGroup group = group_on({8, 0, 0, 8, 8, 0, 0, 8}, 0);
  HostGroup by_cache = group;
  by_cache.caches = {{1, 2, 5, 6}, {0, 3, 4, 7}};
  for (std::size_t place = 0; place < 8; ++place) {
    by_cache.ranks.digit = place;
    const CacheRanks ranks(by_cache);
    CHECK(std::ranges::count(ranks.cache, place) == 1);
    CHECK(std::ranges::count(ranks.counterparts, place) == 1);
    CHECK(std::ranges::is_sorted(ranks.counterparts));
    CHECK(ranks.next.size() == 3);
  }
  by_cache.ranks.digit = 0;
  CHECK(CacheRanks(by_cache).counterparts == std::vector<std::size_t>{0, 1});
}

TEST_CASE("sums by cache are those of the ranks, for all sizes") {
  for (const std::string config : {"node=on caches=2", "node=on caches=4", "node=4 caches=2", "caches=3", "caches=7"}) {
    constexpr std::size_t kRanks = 8;
    ThreadGroup group(kRanks);
    run_ranks(kRanks, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
      const auto value = [](std::size_t i, std::size_t of_rank) {
        return static_cast<double>((i * 7 + of_rank * 3) % 16);
      };
      const auto check = [&](auto zero, goss_dtype type, std::size_t count, goss_op op) {
        std::vector<decltype(zero)> data(count);
        for (std::size_t i = 0; i < count; ++i)
          data[i] = static_cast<decltype(zero)>(value(i, static_cast<std::size_t>(rank)));
        ok(goss_comm_allreduce(comm.get(), data.data(), data.data(), count, type, op, "identity"), config);
        for (std::size_t i = 0; i < count; ++i) {
          double right = 0;
          for (std::size_t each = 0; each < kRanks; ++each) right += value(i, each) / (op == GOSS_MEAN ? kRanks : 1);
          expect(static_cast<double>(data[i]) == right, config, ", ", count, " elements: element ", i, " is ",
                 static_cast<double>(data[i]), " instead of ", right);
        }
      };
      for (const std::size_t count : {0U, 1U, 7U, 5003U, 600011U}) {
        check(float(), GOSS_FLOAT32, count, GOSS_SUM);
        check(double(), GOSS_FLOAT64, count, GOSS_MEAN);
      }
    });
  }
}

TEST_CASE("a mean by cache is finite where the ranks' sum is not") {
  constexpr int kRanks = 8;
  constexpr std::size_t kCount = 50000;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc node=on caches=2");
    const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "identity");
    void* memory = nullptr;
    ok(goss_alloc(comm.get(), kCount * sizeof(float), &memory), "goss_alloc");
    std::vector<float> own(kCount);
    for (float* const data : {own.data(), static_cast<float*>(memory)}) {
      std::fill_n(data, kCount, 2e38F);
      ok(goss_allreduce(tensor.get(), data, GOSS_MEAN), "mean");
      expect(std::count(data, data + kCount, 2e38F) == kCount, "another mean: ", data[0]);
    }
    ok(goss_free(comm.get(), memory), "goss_free");
  });
}

TEST_CASE("values of 16 bits are rounded once, between calls with other types") {
  constexpr int kRanks = 8;
  constexpr std::size_t kCount = 20000;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc node=on caches=4");
    for (int call = 0; call < 20; ++call) {
      std::vector<float> floats(kCount, 1);
      ok(goss_comm_allreduce(comm.get(), floats.data(), floats.data(), kCount, GOSS_FLOAT32, GOSS_SUM, "identity"),
         "32");
      expect(std::ranges::count(floats, 8.0F) == kCount, "not the sum");
      // 32768 on the ranks of the first cache, -32768 on the others: the sum of each cache is beyond float16.
      std::vector<std::uint16_t> halves(kCount, rank < 4 ? 0x7800 : 0xf800);
      ok(goss_comm_allreduce(comm.get(), halves.data(), halves.data(), kCount, GOSS_FLOAT16, GOSS_SUM, "identity"),
         "16");
      expect(std::ranges::count(halves, 0) == kCount, "not zero");
    }
    // The first cache has 259, and the second has 3. In bfloat16 259 would become 260, and 263 would become 264.
    std::vector<std::uint16_t> values(kCount, rank == 0 ? 0x4380 : rank == 7 ? 0 : 0x3f80);
    ok(goss_comm_allreduce(comm.get(), values.data(), values.data(), kCount, GOSS_BFLOAT16, GOSS_SUM, "identity"), "b");
    expect(std::ranges::count(values, 0x4383) == kCount, "not 262, but the bits ", values[0]);
    std::ranges::fill(values, 0x7800);
    fails(goss_comm_allreduce(comm.get(), values.data(), values.data(), kCount, GOSS_FLOAT16, GOSS_SUM, "identity"),
          GOSS_ERR_NUMERIC, {}, "beyond float16");
  });
}

TEST_CASE("many ranks sum by cache") {
  constexpr int kRanks = 32;
  constexpr std::size_t kCount = 100000;
  ThreadGroup group(kRanks);
  run_ranks(kRanks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc caches=8");
    const TensorHandle tensor = make_tensor(comm.get(), "t", {kCount}, "identity");
    std::vector<float> data(kCount, static_cast<float>(rank));
    ok(goss_allreduce(tensor.get(), data.data(), GOSS_SUM), "all-reduce");
    expect(std::ranges::count(data, 496.0F) == kCount, "another sum");
  });
}

}  // namespace gossamer::test::caches_test
