// Blocking sums by messages that begin without a job. The oracle is arithmetic on whole numbers.
#include <doctest/doctest.h>

#include <barrier>
#include <cmath>
#include <thread>

#include "lib/api/guard.hpp"
#include "tests/support/library_cases.hpp"

namespace gossamer::test::at_once_test {
namespace {

constexpr int kWatchedCalls = 16;  // A tensor's first calls always make a job.

/// One rank's calls, on a tensor or without one.
class Sums {
 public:
  Sums(goss_comm* comm, std::size_t count, bool has_tensor) : comm_(comm), values_(count) {
    if (has_tensor) tensor_ = make_tensor(comm, "w", {count}, "identity");
    for (int call = 0; call < kWatchedCalls; ++call) expect_sum(false);
  }

  std::vector<float>& fill() {
    ++calls_;
    for (std::size_t i = 0; i < values_.size(); ++i) values_[i] = value(i, goss_comm_rank(comm_));
    return values_;
  }
  goss_status make(goss_op op) {
    if (tensor_) return goss_allreduce(tensor_.get(), values_.data(), op);
    return goss_comm_allreduce(comm_, values_.data(), values_.data(), values_.size(), GOSS_FLOAT32, op, "identity");
  }
  goss_request* start() {
    goss_request* request = nullptr;
    float* const data = values_.data();
    ok(tensor_ ? goss_iallreduce(tensor_.get(), data, GOSS_SUM, &request)
               : goss_comm_iallreduce(comm_, data, data, values_.size(), GOSS_FLOAT32, GOSS_SUM, "identity", &request),
       "starting a sum");
    return request;
  }
  void check() const {
    for (std::size_t i = 0; i < values_.size(); ++i) {
      float sum = 0;
      for (int rank = 0; rank < goss_comm_size(comm_); ++rank) sum += value(i, rank);
      expect(values_[i] == sum, "call ", calls_, " has ", values_[i], " instead of ", sum, " at ", i);
    }
  }
  void expect_sum(bool by_request) {
    fill();
    goss_request* request = by_request ? start() : nullptr;
    ok(by_request ? goss_wait(&request) : make(GOSS_SUM), "a sum");
    check();
  }

 private:
  [[nodiscard]] float value(std::size_t i, int rank) const {
    return static_cast<float>((static_cast<int>(i % 251) + calls_) * (rank + 1));
  }

  goss_comm* comm_;
  TensorHandle tensor_;
  std::vector<float> values_;
  int calls_ = 0;
};

/// Runs work(comm, sums, rank) on all ranks, for values in the records, beside them, and in halves.
template <typename Work>
void for_all_ways(const Work& work) {
  for (const std::string transport : {"inproc", "tcp"}) {
    for (const int ranks : {2, 3, 4, 8}) {
      CAPTURE(transport);
      CAPTURE(ranks);
      ThreadGroup group(ranks);
      CHECK_NOTHROW(run_ranks(ranks, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "node=off topology=hypercube transport=" + transport);
        for (const std::size_t count : {1UL, 61UL, 1009UL, 16381UL}) {
          for (const bool has_tensor : {true, false}) {
            Sums sums(comm.get(), count, has_tensor);
            work(comm.get(), sums, rank);
          }
        }
      }));
    }
  }
}

}  // namespace

TEST_CASE("a blocking sum makes no job if the other rank's message is there") {
  for (const std::size_t count : {1UL, 61UL, 1009UL, 16381UL}) {
    for (const bool has_tensor : {true, false}) {
      CAPTURE(count);
      CAPTURE(has_tensor);
      ThreadGroup group(2);
      std::barrier has_sent(2);
      CHECK_NOTHROW(run_ranks(2, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "node=off transport=inproc progress=polling");
        Sums sums(comm.get(), count, has_tensor);
        const auto seconds_without_job = [&] { return comm->communicator->team().observations->time.alone(); };
        const double before = seconds_without_job();
        const auto unnamed_bytes = [&] {
          return comm->communicator->tensors().reading().bytes_sent[static_cast<std::size_t>(Cargo::other)];
        };
        const double unnamed_before = unnamed_bytes();
        sums.fill();
        goss_request* request = rank == 1 ? sums.start() : nullptr;
        int is_done = 0;
        if (rank == 1) ok(goss_test(&request, &is_done), "goss_test");
        has_sent.arrive_and_wait();
        ok(rank == 1 ? goss_wait(&request) : sums.make(GOSS_SUM), "the sum");
        sums.check();
        expect((seconds_without_job() > before) == (rank == 0), "the wrong rank has made a job");
        expect(unnamed_bytes() == unnamed_before, "the report takes the bytes for those of no sum");
      }));
    }
  }
}

TEST_CASE("blocking sums are exact and count all bytes, whichever ranks are late or make requests") {
  for_all_ways([](goss_comm* comm, Sums& sums, int rank) {
    const auto bytes_of_call = [&](bool by_request) {
      const goss_stats before = stats_of(comm);
      sums.expect_sum(by_request);
      const goss_stats after = stats_of(comm);
      return std::pair(after.bytes_sent - before.bytes_sent, after.bytes_received - before.bytes_received);
    };
    const auto of_job = bytes_of_call(true);
    std::mt19937 random(static_cast<unsigned>(rank));
    for (int call = 0; call < 20; ++call) {
      if (random() % 4 == 0) std::this_thread::sleep_for(std::chrono::microseconds(random() % 300));
      expect(bytes_of_call(random() % 4 == 0) == of_job, "call ", call, " counts other bytes than a job does");
    }
  });
}

TEST_CASE("a blocking sum that meets another call is a mismatch on all ranks, and changes nothing") {
  for (const int ranks : {2, 3, 4}) {
    for (const std::size_t count : {1UL, 1009UL, 16381UL}) {
      for (const bool has_tensor : {true, false}) {
        ThreadGroup group(ranks);
        CHECK_NOTHROW(run_ranks(ranks, [&](int rank) {
          const CommHandle comm = make_comm(group, rank, "node=off topology=hypercube transport=tcp");
          Sums sums(comm.get(), count, has_tensor);
          const std::vector<float>& values = sums.fill();
          const std::vector<float> given(values.begin(), values.end());
          fails(sums.make(rank == 1 ? GOSS_MEAN : GOSS_SUM), GOSS_ERR_MISMATCH, {"mean", "sum"}, "other operations");
          expect(values == given, "the values have changed");
        }));
      }
    }
  }
}

TEST_CASE("NaN on one rank fails a blocking sum on all ranks, and the next sum works") {
  for_all_ways([](goss_comm*, Sums& sums, int rank) {
    std::vector<float>& values = sums.fill();
    if (rank == 1) values.back() = std::nanf("");
    fails(sums.make(GOSS_SUM), GOSS_ERR_NUMERIC, {"NaN"}, "a sum with NaN");
    sums.expect_sum(false);
  });
}

}  // namespace gossamer::test::at_once_test
