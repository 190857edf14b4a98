// mixing=pairwise: two ranks at a time average, nobody waits, and the sum over the ranks stays.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <cstddef>
#include <functional>
#include <limits>
#include <map>
#include <optional>
#include <thread>
#include <vector>

#include "lib/api/guard.hpp"
#include "tests/lib/gossip/push_pull.hpp"

namespace gossamer::test::pairwise_test {
namespace {

constexpr std::uint64_t kSeed = 1515;

/// Σ over ranks of element i.
double sum_of(const std::vector<std::vector<float>>& models, std::size_t i) {
  double sum = 0;
  for (const std::vector<float>& model : models) sum += static_cast<double>(model[i]);
  return sum;
}

/// A rank's step of an element from its value, at a learning rate of 1, or nothing if the rank stalls in this turn.
using Step = std::function<std::optional<float>(int rank, int turn, std::size_t element, float value)>;
using Rate = std::function<double(int turn)>;

struct Training {
  int ranks;
  std::size_t count;
  bool corrects;
  int turns;
};

/// Returns the mean of the models after each turn. The ranks push one after the other, and each exchange ends before
/// the next push, so the threads' timing does not matter.
std::vector<std::vector<double>> means_of_training(Training training, const Rate& rate, const Step& step) {
  const int ranks = training.ranks;
  const std::size_t count = training.count;
  ThreadGroup group(ranks);
  std::vector<std::vector<float>> models(static_cast<std::size_t>(ranks), std::vector<float>(count));
  std::vector<const Asynchronous*> mailboxes(models.size());
  std::vector<std::vector<double>> means;
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise topology=complete");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {count}, "identity");
    std::vector<float>& model = models[static_cast<std::size_t>(rank)];
    pull(tensor.get(), model);
    const Asynchronous* const own = mailboxes[static_cast<std::size_t>(rank)] = slot_of(tensor.get()).tensor->mailbox();
    for (int turn = 0; turn < training.turns; ++turn) {
      for (int pusher = 0; pusher < ranks; ++pusher) {
        group.barrier();
        if (rank != pusher || !step(rank, turn, 0, 0)) continue;
        for (std::size_t i = 0; i < count; ++i)
          model[i] += static_cast<float>(rate(turn)) * step(rank, turn, i, model[i]).value_or(0);
        if (training.corrects) ok(goss_tensor_correct_drift(tensor.get(), rate(turn)), "goss_tensor_correct_drift");
        push(tensor.get(), model);
        while (own->is_exchanging()) std::this_thread::yield();
        while (std::ranges::any_of(mailboxes, &Asynchronous::is_exchanging)) std::this_thread::yield();  // its partner
      }
      group.barrier();
      pull(tensor.get(), model);
      group.barrier();
      if (rank != 0) continue;
      means.emplace_back();
      for (std::size_t i = 0; i < count; ++i) means.back().push_back(sum_of(models, i) / ranks);
    }
    group.barrier();
  });
  return means;
}

double distance(const std::vector<double>& left, const std::vector<double>& right) {
  double squares = 0;
  for (std::size_t i = 0; i < left.size(); ++i) squares += (left[i] - right[i]) * (left[i] - right[i]);
  return std::sqrt(squares);
}

}  // namespace

TEST_CASE("pairwise: the sum over the ranks changes by what callers add to their models, and not by exchanges") {
  INFO("seed " << kSeed);
  struct Case {
    std::string graph;
    std::size_t count;
  };
  for (const Case& one : {Case{"ring", 1009}, Case{"complete", 70001}, Case{"star", 1009}, Case{"matching", 1},
                          Case{"hypercube", 0}, Case{"random-regular:degree=3", 33}}) {
    for (const int ranks : {1, 2, 5, 8}) {
      if (one.graph.starts_with("random-regular") && ranks != 8) continue;
      constexpr int kSteps = 50;
      ThreadGroup group(ranks);
      std::vector<std::vector<float>> models(static_cast<std::size_t>(ranks));
      std::atomic<int> exchanges{0};
      run_ranks(ranks, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise topology=" + one.graph);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {one.count}, "identity");
        std::vector<float> model = normal_values(kSeed, rank, 0, one.count);
        for (int step = 0; step < kSteps; ++step) {
          // Callers may change their models before, between and after the calls.
          for (float& value : model) value += 0.25F;
          push(tensor.get(), model);
          std::this_thread::yield();
          for (float& value : model) value += 0.5F;
          exchanges += pull(tensor.get(), model);
          for (float& value : model) value -= 0.75F * static_cast<float>(rank % 2);
        }
        push(tensor.get(), model);
        drain(group, exchanges, tensor.get(), model);
        models[static_cast<std::size_t>(rank)] = std::move(model);
        group.barrier();
      });
      INFO(one.graph << ", " << ranks << " ranks, " << one.count << " elements");
      CHECK(exchanges % 2 == 0);  // both ranks of an exchange count it
      if (ranks > 1) CHECK(exchanges > 0);
      for (std::size_t i = 0; i < one.count; ++i) {
        double wanted = 0;
        for (int rank = 0; rank < ranks; ++rank) wanted += rank % 2 == 0 ? kSteps * 0.75 : 0;
        for (int rank = 0; rank < ranks; ++rank)
          wanted += static_cast<double>(normal_values(kSeed, rank, 0, i + 1).back());
        CHECK(std::abs(sum_of(models, i) - wanted) < 1e-2);
        if (i == 40) break;
      }
    }
  }
}

TEST_CASE("pairwise: all ranks come to the mean, also where all ask each other at the same time") {
  INFO("seed " << kSeed);
  for (const std::string graph : {"ring", "complete", "star"}) {
    for (const int ranks : {2, 3, 6}) {
      constexpr std::size_t kCount = 300;
      ThreadGroup group(ranks);
      std::vector<std::vector<float>> models(static_cast<std::size_t>(ranks));
      std::atomic<int> exchanges{0};
      std::atomic<int> satisfied{0};
      run_ranks(ranks, [&](int rank) {
        const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise topology=" + graph);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
        std::vector<float> model = normal_values(kSeed, rank, 0, kCount);
        // Until every rank has taken part in a hundred exchanges, however fast its thread is.
        for (int mine = 0; satisfied < ranks;) {
          push(tensor.get(), model);
          const int before = mine;
          const int now = pull(tensor.get(), model);
          mine += now;
          exchanges += now;
          if (before < 100 && mine >= 100) ++satisfied;
          std::this_thread::yield();
        }
        drain(group, exchanges, tensor.get(), model);
        models[static_cast<std::size_t>(rank)] = std::move(model);
        group.barrier();
      });
      INFO(graph << ", " << ranks << " ranks");
      double worst = 0;
      for (std::size_t i = 0; i < kCount; ++i) {
        double mean = 0;
        for (int rank = 0; rank < ranks; ++rank)
          mean += static_cast<double>(normal_values(kSeed, rank, 0, kCount)[i]) / ranks;
        for (const auto& model : models) worst = std::max(worst, std::abs(static_cast<double>(model[i]) - mean));
      }
      CHECK(worst < 0.01);  // of standard normal starts; a hundred exchanges are some 2^-50 on the complete graph
    }
  }
}

TEST_CASE("pairwise: a rank answers questions while it makes no calls, so that nobody waits for it") {
  constexpr std::size_t kCount = 50021;
  ThreadGroup group(3);
  std::vector<std::vector<float>> models(3);
  std::atomic<int> exchanges{0};
  std::atomic<int> turn{0};
  run_ranks(3, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise topology=star timeout=2");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
    std::vector<float> model(kCount, static_cast<float>(rank == 0 ? 0 : 3));
    exchanges += pull(tensor.get(), model);  // from now on this rank answers questions
    group.barrier();
    // All exchanges are with rank 0, which is in the barrier below. The others take turns: one that made all its
    // exchanges before the other began would end with another model.
    for (int own = 0; rank != 0 && own < 40; ++own) {
      while (turn % 2 != rank - 1) std::this_thread::yield();
      int ended = 0;
      while (ended == 0) {
        push(tensor.get(), model);  // again, since rank 0 declines until its last exchange has ended
        std::this_thread::yield();
        ended = pull(tensor.get(), model);
      }
      exchanges += ended;
      ++turn;
    }
    group.barrier();
    if (rank == 0) {
      const int theirs = pull(tensor.get(), model);  // The last exchange may have ended only on the other side.
      expect(theirs >= 79, "the centre took part in ", theirs, " exchanges of 80");
      exchanges += theirs;
    }
    drain(group, exchanges, tensor.get(), model);
    models[static_cast<std::size_t>(rank)] = std::move(model);
    group.barrier();
  });
  for (const std::size_t i : {std::size_t{0}, kCount - 1}) {
    CHECK(std::abs(sum_of(models, i) - 6) < 1e-4);
    for (const auto& model : models) CHECK(std::abs(model[i] - 2) < 1e-3);
  }
}

TEST_CASE(
    "pairwise: one question, or two that cross each other, make one exchange, after which both ranks have the mean") {
  for (const bool both : {false, true}) {
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      // With progress=polling rank 1 does not notice the question of rank 0 before it has asked rank 0 itself.
      const CommHandle comm = make_comm(group, rank, "transport=inproc progress=polling mixing=pairwise");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {2}, "identity", GOSS_FLOAT64);
      double model[2] = {rank == 0 ? 1.0 : 4.0, 7.0};
      if (rank == 0) ok(goss_push(tensor.get(), model), "push");
      group.barrier();
      if (rank == 1 && both) ok(goss_push(tensor.get(), model), "push");
      int exchanges = 0;
      const auto pull = [&] {
        int now = 0;
        ok(goss_pull(tensor.get(), model, &now), "pull");
        exchanges += now;
      };
      while (exchanges == 0) pull();
      for (int i = 0; i < 20; ++i) pull(), group.barrier();
      expect(exchanges == 1, exchanges, " exchanges");
      expect(model[0] == 2.5 && model[1] == 7, "the mean of 1 and 4 is ", model[0], ", of 7 and 7 ", model[1]);
      double weight = 0;
      ok(goss_tensor_weight(tensor.get(), &weight), "weight");
      expect(weight == 1, "weight ", weight);
    });
  }
}

// A push asks nobody while the rank's last question is open. After two questions have crossed, that may still be so
// when their exchange has been counted already: then one of the two ranks has to push again.
TEST_CASE("pairwise: two ranks that always ask at the same time exchange, and do not refuse each other") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {64}, "identity");
    std::vector<float> model(64, static_cast<float>(rank));
    const Deadline deadline = Deadline::in(20);
    for (int round = 0; round < 300; ++round) {
      group.barrier();
      push(tensor.get(), model);
      while (pull(tensor.get(), model) == 0) {
        expect(!deadline.expired(), "no exchange in round ", round);
        push(tensor.get(), model);
      }
    }
    group.barrier();
  });
}

TEST_CASE("pairwise: goss_mix_mean includes the exchanges that are under way, whatever calls the ranks have made") {
  INFO("seed " << kSeed);
  for (const std::string more : {"", "progress=polling", "on_failure=continue transport=tcp"}) {
    for (const int ranks : {1, 2, 3, 7}) {
      constexpr std::size_t kCount = 70001;
      const auto steps_of = [](int rank, int turn) { return (rank + turn) % 3 * 4; };  // Some ranks make no call.
      ThreadGroup group(ranks);
      run_ranks(ranks, [&](int rank) {
        const std::string transport = more.starts_with("on_failure") ? "" : " transport=inproc";
        const CommHandle comm = make_comm(group, rank, "mixing=pairwise topology=complete " + more + transport);
        const TensorHandle tensor = make_tensor(comm.get(), "w", {kCount}, "identity");
        std::vector<float> model(kCount, 0);
        double wanted = 0;
        for (int turn = 0; turn < 6; ++turn) {
          for (int step = 0; step < steps_of(rank, turn); ++step) {
            for (float& value : model) value += static_cast<float>(1 + rank);
            pull(tensor.get(), model);
            push(tensor.get(), model);
          }
          ok(goss_mix_mean(tensor.get(), model.data(), model.data()), "mean");
          for (int other = 0; other < ranks; ++other) wanted += (1.0 + other) * steps_of(other, turn) / ranks;
          expect(std::abs(static_cast<double>(model.back()) - wanted) < 1e-3, ranks, " ranks, ", more, ": the mean is ",
                 model.back(), ", not ", wanted);
        }
        group.barrier();
      });
    }
  }
}

TEST_CASE("pairwise: after a reset the next call's model counts, not the one before the reset") {
  ThreadGroup group(2);
  run_ranks(2, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {3}, "identity");
    std::vector<float> model(3, 100.0F);
    pull(tensor.get(), model);
    group.barrier();
    ok(goss_tensor_reset(tensor.get()), "reset");
    group.barrier();
    model.assign(3, static_cast<float>(rank));
    pull(tensor.get(), model);
    group.barrier();
    if (rank == 0) push(tensor.get(), model);
    while (pull(tensor.get(), model) == 0) std::this_thread::yield();
    expect(model[2] == 0.5F, "the mean of 0 and 1 is ", model[2]);
    group.barrier();
  });
}

TEST_CASE("pairwise: corrected ranks stay at the optimum of all data while a rank stalls, and stop with their steps") {
  constexpr std::size_t kCount = 211;
  constexpr int kStall = 300;
  constexpr int kReturn = 360;
  constexpr int kLastStep = 400;
  for (const int ranks : {3, 7}) {
    INFO(ranks, " ranks");
    // Each rank descends a parabola of its own. The sum of any parabolas has its minimum at the mean of theirs.
    std::vector<std::vector<float>> minima;
    for (int rank = 0; rank < ranks; ++rank) minima.push_back(normal_values(kSeed, rank, 0, kCount));
    std::vector<double> of_all, of_others;
    for (std::size_t i = 0; i < kCount; ++i) {
      of_all.push_back(sum_of(minima, i) / ranks);
      of_others.push_back((sum_of(minima, i) - minima[0][i]) / (ranks - 1));
    }
    const Step step = [&](int rank, int turn, std::size_t i, float value) -> std::optional<float> {
      if (rank == 0 && turn >= kStall && turn < kReturn) return std::nullopt;
      return minima[static_cast<std::size_t>(rank)][i] - value;
    };
    const Rate rate = [](int turn) { return turn < kLastStep ? 0.1 : 0; };
    const double forgetting = distance(of_all, of_others);
    CHECK(distance(means_of_training({ranks, kCount, false, kReturn}, rate, step).back(), of_all) > 0.9 * forgetting);
    const auto means = means_of_training({ranks, kCount, true, kLastStep + 50}, rate, step);
    CHECK(distance(means[kStall - 1], of_all) < 0.02 * forgetting);
    CHECK(distance(means[kReturn - 1], of_all) < 0.25 * forgetting);
    CHECK(distance(means[kLastStep - 1], of_all) < 0.25 * forgetting);
    CHECK(distance(means.back(), means[kLastStep]) < 1e-3 * forgetting);
  }
}

TEST_CASE("pairwise: a correction keeps the optimum where one rank outweighs the others, under any schedule") {
  constexpr int kTurns = 600;
  const Step step = [](int rank, int, std::size_t, float value) { return (rank == 3 ? 9.0F : 0.0F) - value; };
  const Rate falling = [](int turn) { return 0.1 * std::min(1.0, 2.0 * (kTurns - turn) / kTurns); };
  const Rate restarting = [](int turn) { return turn < 200 || turn >= 400 ? 0.1 : 1e-12; };
  const Rate warming_up = [](int turn) { return 1e-9 + 0.1 * turn / kTurns; };
  for (const Rate& rate : {falling, restarting, warming_up}) {
    const auto means = means_of_training({4, 3, true, kTurns}, rate, step);
    for (int turn = kTurns / 2; turn < kTurns; turn += 10) {
      CHECK(distance(means[static_cast<std::size_t>(turn)], {2.25, 2.25, 2.25}) < 0.05);
    }
  }
}

TEST_CASE("pairwise: ranks whose steps differ only by noise get no correction, however far one of them lags") {
  constexpr std::size_t kCount = 1009;
  constexpr int kRanks = 3;
  constexpr int kTurns = 200;
  const auto stalls = [](int rank, int turn) { return rank == 2 && (turn < 60 || turn % 100 >= 80); };
  for (const float common : {0.0F, 0.25F, 5.0F}) {
    std::map<std::pair<int, int>, std::vector<float>> noise;
    std::vector<double> mean_of_steps(kCount);
    for (int rank = 0; rank < kRanks; ++rank) {
      for (int turn = 0; turn < kTurns; ++turn) {
        const std::vector<float>& own = noise[{rank, turn}] = normal_values(kSeed + 1000 * turn, rank, 0, kCount);
        for (std::size_t i = 0; i < kCount && !stalls(rank, turn); ++i) mean_of_steps[i] += (common + own[i]) / kRanks;
      }
    }
    const Step step = [&](int rank, int turn, std::size_t i, float) -> std::optional<float> {
      if (stalls(rank, turn)) return std::nullopt;
      return common + noise.at({rank, turn})[i];
    };
    const auto means = means_of_training(
        {kRanks, kCount, true, kTurns}, [](int) { return 1; }, step);
    CHECK(distance(means.back(), mean_of_steps) < 1e-5 * distance(mean_of_steps, std::vector<double>(kCount)));
  }
}

TEST_CASE("pairwise: a drift correction is refused under other methods, and for a rate that is none") {
  ThreadGroup alone(1);
  const CommHandle of_push_sum = make_comm(alone, 0, "transport=inproc");
  const TensorHandle pushed = make_tensor(of_push_sum.get(), "w", {3}, "identity");
  CHECK(goss_tensor_correct_drift(pushed.get(), 1) == GOSS_ERR_UNSUPPORTED);
  const CommHandle comm = make_comm(alone, 0, "transport=inproc mixing=pairwise");
  const TensorHandle tensor = make_tensor(comm.get(), "w", {3}, "identity");
  for (const double rate : {-1.0, std::nan(""), std::numeric_limits<double>::infinity()})
    CHECK(goss_tensor_correct_drift(tensor.get(), rate) == GOSS_ERR_ARGUMENT);
}

TEST_CASE("pairwise: rounds, directed graphs, codecs, staleness and NaN are refused") {
  ThreadGroup group(4);
  run_ranks(4, [&](int rank) {
    std::vector<float> model(5000, 1);
    const auto refused = [&](const std::string& more, const std::string& codec, goss_status status,
                             const std::vector<std::string>& words) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise " + more);
      const TensorHandle tensor = make_tensor(comm.get(), "w", {5000}, codec);
      fails(goss_push(tensor.get(), model.data()), status, words, more);
      fails(goss_pull(tensor.get(), model.data(), nullptr), status, words, more);
      group.barrier();
    };
    refused("topology=exponential", "identity", GOSS_ERR_ARGUMENT, {"pairwise", "both ways"});
    fails(try_comm(group, rank, "transport=inproc mixing=pairwise staleness=1"), GOSS_ERR_ARGUMENT,
          {"pairwise", "staleness=1"}, "staleness");
    refused("topology=ring", "int8", GOSS_ERR_UNSUPPORTED, {"'w'", "int8"});
    const CommHandle comm = make_comm(group, rank, "transport=inproc mixing=pairwise");
    const TensorHandle tensor = make_tensor(comm.get(), "w", {5000}, "identity");
    fails(goss_mix(tensor.get(), model.data()), GOSS_ERR_UNSUPPORTED, {"pairwise", "goss_push"}, "mix");
    model[1] = std::numeric_limits<float>::quiet_NaN();
    fails(goss_push(tensor.get(), model.data()), GOSS_ERR_NUMERIC, {"'w'"}, "NaN");
    group.barrier();
  });
}

}  // namespace gossamer::test::pairwise_test
