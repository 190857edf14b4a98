// More than 64 ranks merge their headers, and tell their addresses only to their neighbours.
#include <doctest/doctest.h>

#include <array>
#include <cmath>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "net/contact.hpp"
#include "net/open_files.hpp"
#include "tests/support/world.hpp"

namespace gossamer::test::many_ranks_test {
namespace {

struct Job {
  int ranks;
  const char* config;
};

const std::array kJobs = {
    Job{65, "transport=inproc node=off"},                              // 5 ranks merge at once, and 13 by doubling.
    Job{67, "transport=inproc node=off"},                              // A prime number of ranks needs chords.
    Job{72, "transport=inproc node=off"},                              // Sums ride with the headers.
    Job{66, "transport=inproc node=off shortcuts=off topology=ring"},  // The headers follow the ring.
    Job{72, "transport=inproc node=8"},                                // Hosts have boards.
    Job{70, "transport=inproc node=8"},                                // The last host is smaller.
    Job{65, "transport=inproc"},                                       // A single host gathers.
};

struct Rank {
  int number;
  int size;
  goss_comm* comm;
  ThreadGroup& group;
};

void for_each_job(const std::function<void(const Rank&)>& work) {
  for (const Job& job : kJobs) {
    CAPTURE(job.ranks);
    INFO(std::string(job.config));
    ThreadGroup group(job.ranks, 300);
    const auto rank_main = [&](int rank) {
      const CommHandle comm = make_comm(group, rank, sentence(job.config, " timeout=300 progress=polling"));
      work({rank, job.ranks, comm.get(), group});
    };
    run_ranks(job.ranks, rank_main, 400);
  }
}

void expect_error(goss_status got, goss_status wanted, const std::string& words) {
  const std::string said = goss_last_error();
  expect(got == wanted && said.find(words) != std::string::npos, "status ", static_cast<int>(got), ", '", said,
         "' in place of '", words, "'");
}

/// Small integers have exact sums in any order.
void expect_sum(const Rank& me, goss_tensor* tensor, std::size_t count) {
  std::vector<float> values(count);
  for (std::size_t i = 0; i < count; ++i) values[i] = static_cast<float>(me.number) + static_cast<float>(i % 7);
  ok(tensor != nullptr ? goss_allreduce(tensor, values.data(), GOSS_SUM)
                       : goss_comm_allreduce(me.comm, values.data(), values.data(), count, GOSS_FLOAT32, GOSS_SUM, ""),
     "a sum");
  for (std::size_t i = 0; i < count; ++i) {
    const int wanted = me.size * (me.size - 1) / 2 + me.size * static_cast<int>(i % 7);
    expect(values[i] == static_cast<float>(wanted), "element ", i, " of ", count, " is ", values[i]);
  }
}

void expect_same_bits(const Rank& me, double value) {
  std::vector<double> all(static_cast<std::size_t>(me.size));
  me.group.all_gather(me.number, &value, all.data(), sizeof value);
  expect(all.front() == value, "rank 0 has another result");
}

void expect_exact_reductions(const Rank& me) {
  for (const auto& [op, wanted] :
       {std::pair(GOSS_MIN, -3), {GOSS_MAX, me.size - 4}, {GOSS_SUM, me.size * (me.size - 7) / 2}}) {
    std::int64_t value = me.number - 3;
    ok(goss_comm_allreduce(me.comm, &value, &value, 1, GOSS_INT64, op, ""), "integers");
    expect(value == wanted, "the integers give ", value, " and not ", wanted);
  }
}

void expect_weighted_mean(const Rank& me) {
  const TensorHandle tensor = make_tensor(me.comm, "weighted", {1}, "identity", GOSS_FLOAT64);
  double value = me.number;
  goss_samples mine{static_cast<double>(me.number), 0};
  goss_samples all{};
  goss_tensor* const list = tensor.get();
  void* const data = &value;
  ok(goss_average(1, &list, &data, &mine, &all), "goss_average");
  expect(2 * all.weight == me.size * (me.size - 1), "the weights add up to ", all.weight);
  expect(std::abs(value - (2.0 * me.size - 1) / 3) < 1e-12, "the weighted mean is ", value);  // Σi² / Σi
  mine.weight = me.number == 5 ? -1 : 1;
  expect_error(goss_average(1, &list, &data, &mine, &all), GOSS_ERR_ARGUMENT, "the weight of rank 5 is -1");
}

TEST_CASE("many ranks get exact sums, the same bits, and errors that name a rank") {
  for_each_job([](const Rank& me) {
    for (const std::size_t count : {0UL, 1UL, 101UL, 1009UL}) {
      expect_sum(me, make_tensor(me.comm, sentence("t", count), {count}, "identity").get(), count);
      expect_sum(me, nullptr, count);
    }
    double third = 1.0 / (3 + me.number);
    ok(goss_comm_allreduce(me.comm, &third, &third, 1, GOSS_FLOAT64, GOSS_MEAN, ""), "a mean");
    expect_same_bits(me, third);
    expect_exact_reductions(me);
    expect_weighted_mean(me);
    ok(goss_barrier(me.comm), "a barrier");

    std::vector<float> values(3, me.number == 41 ? NAN : 1);
    const TensorHandle tensor = make_tensor(me.comm, "w", {values.size()}, "identity");
    goss_tensor* const list = tensor.get();
    void* const data = values.data();
    expect_error(goss_average(1, &list, &data, nullptr, nullptr), GOSS_ERR_NUMERIC, "the input of rank 41");
    expect_sum(me, tensor.get(), values.size());

    const std::size_t dims = me.number == 63 ? 9 : 8;
    goss_tensor* other = nullptr;
    expect_error(goss_tensor_create(me.comm, "x", GOSS_FLOAT32, 1, &dims, "", &other), GOSS_ERR_MISMATCH, "rank 63");
    const goss_status status = goss_allreduce(tensor.get(), values.data(), me.number == 17 ? GOSS_MEAN : GOSS_SUM);
    expect_error(status, GOSS_ERR_MISMATCH, "rank 17 calls all-reduce (mean)");
  });
}

TEST_CASE("the mean of 16-bit values does not overflow on its way through many ranks") {
  constexpr std::uint16_t kLargeHalf = 0x7800;  // 32,768
  ThreadGroup group(128, 300);
  run_ranks(
      128,
      [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc node=off timeout=300 progress=polling");
        std::uint16_t value = kLargeHalf;
        ok(goss_comm_allreduce(comm.get(), &value, &value, 1, GOSS_FLOAT16, GOSS_MEAN, ""), "a mean");
        expect(value == kLargeHalf, "the mean has the bits ", value);
      },
      400);
}

// A gather of the headers alone would bring each rank 16 bytes from every other rank.
TEST_CASE("a rank receives a summary for each doubling of the ranks") {
  constexpr std::uint64_t kRecord = 64 + 8;
  for (const auto& [ranks, steps] : {std::pair(128, 7U), {131, 8U}}) {
    ThreadGroup group(ranks, 300);
    run_ranks(
        ranks,
        [&, steps = steps](int rank) {
          const CommHandle comm = make_comm(group, rank, "transport=inproc node=off timeout=300 progress=polling");
          const TensorHandle tensor = make_tensor(comm.get(), "loss", {1}, "identity", GOSS_FLOAT64);
          double loss = 1;
          ok(goss_allreduce(tensor.get(), &loss, GOSS_MEAN), "a mean");
          const std::uint64_t bytes = stats_of(tensor.get()).bytes_received;
          expect(bytes > 0 && bytes <= steps * kRecord, bytes, " bytes have come");
        },
        400);
  }
}

// Each message of a barrier has one byte.
TEST_CASE("a barrier takes a message for each doubling of the ranks, also where they share memory") {
  for (const char* const node : {"node=auto", "node=64", "node=16"}) {
    INFO(std::string(node));
    ThreadGroup group(128, 300);
    run_ranks(
        128,
        [&](int rank) {
          const CommHandle comm =
              make_comm(group, rank, sentence(node, " transport=inproc timeout=300 progress=polling"));
          const std::uint64_t before = stats_of(comm.get()).bytes_received;
          ok(goss_barrier(comm.get()), "a barrier");
          const std::uint64_t messages = stats_of(comm.get()).bytes_received - before;
          expect(messages == 7, messages, " messages have come");
        },
        400);
  }
}

/// A bootstrap that counts the bytes that a rank tells all others.
struct Counted {
  static int allgather(void* context, const void* mine, void* all, size_t bytes) {
    auto* const self = static_cast<Counted*>(context);
    self->bytes += bytes;
    return self->inner.allgather(self->inner.context, mine, all, bytes);
  }
  goss_bootstrap inner;
  std::size_t bytes = 0;
};

TEST_CASE("many ranks tell all others little but their host's name and addresses") {
  constexpr int kRanks = 65;
  // Each rank makes room only for its own connections, but these ranks share the limit of one process.
  make_room_for_files(std::size_t{32} * kRanks, "this test");
  const std::size_t of_host = Contact::of_listener(0, "", Binding::to_loopback()).short_blob().size();
  constexpr std::size_t kSecretBytes = 16;
  ThreadGroup group(kRanks, 300);
  run_ranks(
      kRanks,
      [&](int rank) {
        Counted counted{group.bootstrap(rank)};
        const goss_bootstrap bootstrap{rank, kRanks, &Counted::allgather, &counted};
        goss_comm* made = nullptr;
        ok(goss_comm_create(&bootstrap, "transport=tcp node=off timeout=300 progress=polling", &made),
           "goss_comm_create");
        const CommHandle comm(made);
        expect(counted.bytes <= of_host + kSecretBytes + 80, counted.bytes, " bytes, of which ", of_host,
               " tell of the host");
        expect_sum({rank, kRanks, made, group}, nullptr, 1009);
      },
      400);
}

TEST_CASE("many ranks hear whose configuration differs or is wrong") {
  constexpr int kRanks = 65;
  ThreadGroup group(kRanks, 300);
  run_ranks(
      kRanks,
      [&](int rank) {
        const auto create = [&](const char* of_rank_40) {
          return try_comm(group, rank, sentence("transport=inproc ", rank == 40 ? of_rank_40 : ""));
        };
        expect_error(create("codec=int8"), GOSS_ERR_MISMATCH, "rank 40 has ");
        expect(std::string(goss_last_error()).find("codec=int8") != std::string::npos, goss_last_error());
        expect_error(create("codec=int9"), GOSS_ERR_ARGUMENT, rank == 40 ? "int9" : "rank 40: ");
      },
      400);
}

}  // namespace
}  // namespace gossamer::test::many_ranks_test
