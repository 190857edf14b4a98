// period=: ranks of unequal speed exchange together, and each makes the steps for which it has time.
#include <doctest/doctest.h>

#include <thread>

#include "base/token.hpp"
#include "lib/communicator/period_clock.hpp"
#include "lib/gossip/gossip_choice.hpp"
#include "tests/support/newton_schulz.hpp"
#include "tests/support/outer_steps.hpp"

namespace gossamer::test::outer_steps::period_test {
namespace {

std::uint64_t steps_of(const goss_tensor* tensor) {
  std::uint64_t steps = 0;
  ok(goss_mix_steps(tensor, &steps), "goss_mix_steps");
  return steps;
}

bool is_due(const goss_tensor* tensor) {
  int due = 0;
  ok(goss_mix_due(tensor, &due), "goss_mix_due");
  return due != 0;
}

TEST_CASE("the next call that is due is the first that begins an exchange or applies a result") {
  for (std::uint64_t every = 1; every <= 13; ++every) {
    for (std::uint64_t fragments = 1; fragments <= every; ++fragments) {
      for (std::uint64_t late = 0; late <= every / fragments; ++late) {
        const GossipChoice choice{
            .every = every, .every_from = late % 3, .staleness = {}, .fragments = fragments, .late = late};
        for (std::uint64_t call = 0, due = 0; call < 3 * every; ++call) {
          due = std::max(due, call);
          while (!choice.exchanges(due) && !choice.applies(due)) ++due;
          if (choice.next_due(call) != due) FAIL(every, " ", fragments, " ", late, ": call ", call);
        }
      }
    }
  }
}

TEST_CASE("a rank stops at the step that ends nearest to the period's end, and all its tensors stop together") {
  for (const auto& [seconds_of_step, wanted] : {std::pair(1.0, 30), {2.0, 15}, {4.4, 7}, {4.7, 6}, {100.0, 1}}) {
    PeriodClock clock;
    std::array<PeriodClock::Reader, 3> tensors;
    Clock::time_point now{};
    const auto later = [&](double seconds) { return now + duration_cast<Clock::duration>(Seconds(seconds)); };
    for (int period = 0; period < 3; ++period) {
      clock.restart(now);
      std::optional<double> share;
      for (int made = 1; !share; ++made) {
        now = later(seconds_of_step);
        const auto left = static_cast<std::uint64_t>(30 - made);
        share = clock.read(tensors[0], now, 1, left);
        for (PeriodClock::Reader& each : tensors) {
          CHECK(clock.read(each, later(1000), 1, left) == share);
          clock.count(each);
        }
      }
      CHECK(*share == doctest::Approx(wanted / 30.0));
    }
  }
}

TEST_CASE("a period that no rank needs changes no bit") {
  for (const std::string keys : {"every=4", "every=6 fragments=2 late=1 every_from=6", "every=4 granularity=model"}) {
    const auto trained = [&](const std::string& period) {
      return on_ranks(3, "node=off codec=int8 outer=adaptive " + keys + period, [](goss_comm* comm, int rank) {
        Trainee own(make_packed(comm, small_model()), count_in(small_model()), rank);
        own.flush();
        own.train(0, 17);
        expect(steps_of(own.tensor()) == 17, "the steps are miscounted");
        own.flush();
        return own.values();
      });
    };
    CHECK(same_bits(trained(" period=1e6"), trained("")));
  }
}

/// Each step adds 1 to all weights of two tensors, and the last rank sleeps for longer than a period in each step.
/// Whatever the clock does, the weights must end as the mean of the steps that the ranks have made.
class UnequalRanks {
 public:
  static constexpr int kRanks = 3;
  static constexpr std::uint64_t kSteps = 48;

  UnequalRanks(goss_comm* comm, int rank)
      : comm_(comm), rank_(rank), tensors_{make_tensor(comm, "a", {40, 8}, ""), make_tensor(comm, "b", {40, 8}, "")} {}

  /// Returns whether the step has been due.
  bool step() {
    if (rank_ == kRanks - 1) std::this_thread::sleep_for(std::chrono::milliseconds(3));
    for (Floats& each : weights_) kernels::add(each, Floats(each.size(), 1));
    ++made_;
    const bool due = is_due(tensors_[1].get());
    mix();
    return due;
  }
  void flush() {
    for (const TensorHandle& each : tensors_) ok(goss_mix_flush(each.get()), "goss_mix_flush");
    mix();
  }
  [[nodiscard]] std::uint64_t steps() const { return steps_of(tensors_[0].get()); }
  Floats end() {
    expect(steps() == kSteps && steps_of(tensors_[1].get()) == kSteps, "the training ends after ", steps(), " steps");
    expect(rank_ < kRanks - 1 || made_ < kSteps, "the slow rank has made all steps");
    flush();
    ok(goss_comm_allreduce(comm_, &made_, &made_, 1, GOSS_FLOAT64, GOSS_MEAN, "identity"), "the mean of the steps");
    for (const Floats& each : weights_)
      expect(relative_error(each, Doubles(each.size(), made_)) < 1e-5, "not the mean");
    return weights_[0];
  }

 private:
  void mix() {
    std::array<goss_request*, 2> requests{};
    for (std::size_t i = 0; i < 2; ++i) ok(goss_imix(tensors_[i].get(), weights_[i].data(), &requests[i]), "goss_imix");
    for (goss_request*& each : requests) ok(goss_wait(&each), "goss_wait");
  }

  goss_comm* comm_;
  int rank_;
  std::array<TensorHandle, 2> tensors_;
  std::array<Floats, 2> weights_{Floats(320), Floats(320)};
  double made_ = 0;
};

TEST_CASE("a slow rank leaves steps out, and no step that a rank has made is lost") {
  for (const std::string keys : {"node=off", "node=on", "node=off fragments=2", "node=off fragments=2 late=2"}) {
    INFO(keys);
    CHECK_NOTHROW(on_ranks(3, "outer=none every=12 period=0.002 " + keys, [](goss_comm* comm, int rank) {
      UnequalRanks own(comm, rank);
      own.flush();
      while (own.steps() < UnequalRanks::kSteps) own.step();
      return own.end();
    }));
  }
}

TEST_CASE("members under period= make the exchange again when a member leaves") {
  const std::string config = sentence("on_failure=shrink patience=20 meet=127.0.0.1 job=", random_token(),
                                      " outer=none log=error node=off every=12 period=0.002");
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, config);
    UnequalRanks own(comm.get(), rank);
    own.flush();
    // A departure may break any call outside a step. So it must break this one, and not the flush of a slower rank.
    if (const goss_status status = goss_barrier(comm.get()); status != GOSS_ERR_PEER) ok(status, "goss_barrier");
    if (rank == UnequalRanks::kRanks) return;
    while (own.steps() < UnequalRanks::kSteps) {
      goss_step step{};
      ok(goss_step_begin(comm.get(), &step), "goss_step_begin");
      while (!own.step()) continue;
      ok(goss_step_end(comm.get()), "goss_step_end");
    }
    own.end();
  });
}

TEST_CASE("a period needs the steps that it stands for") {
  ThreadGroup group(1);
  fails(try_comm(group, 0, "transport=inproc period=2"), GOSS_ERR_ARGUMENT, {"period=2", "set every="}, "creation");
  fails(try_comm(group, 0, "transport=inproc period=2 every=4 every_from=3"), GOSS_ERR_ARGUMENT, {"every_from=3"}, "");
}

}  // namespace
}  // namespace gossamer::test::outer_steps::period_test
