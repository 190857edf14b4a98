// goss_mix in the steps of on_failure=shrink: fragments, late results, and gossip with neighbours.
#include <doctest/doctest.h>

#include <algorithm>
#include <atomic>
#include <cmath>
#include <span>
#include <utility>

#include "tests/support/members.hpp"

namespace gossamer::test::members_mix_test {
namespace {

using namespace members;
using Model = std::vector<float>;

/// A process's local step number `call`.
void train(Model& model, int process, int call) {
  const Model move = gradient_of(16 * static_cast<std::uint64_t>(call) + static_cast<std::uint64_t>(process));
  std::ranges::transform(model, move, model.begin(), std::plus<>());
}

double distance(const Model& a, const Model& b) {
  double largest = 0;
  for (std::size_t i = 0; i < a.size(); ++i) largest = std::max<double>(largest, std::abs(a[i] - b[i]));
  return largest;
}

struct Process {
  Process(CommHandle own, int own_number, bool in_group = true)
      : comm(std::move(own)),
        tensor(make_tensor(comm.get(), "w", {kRows, kColumns}, "")),
        number(own_number),
        has_steps(in_group) {}

  void begin_step() const {
    if (has_steps) begin(comm.get());
  }
  void end_step() const {
    if (has_steps) ok(goss_step_end(comm.get()), "goss_step_end");
  }
  /// Takes local steps, of which the last one is due.
  void mix_until_due(bool trains = true) {
    for (int due = 0; due == 0; ++calls) {
      if (trains) train(model, number, calls);
      ok(goss_mix_due(tensor.get(), &due), "goss_mix_due");
      ok(goss_mix(tensor.get(), model.data()), "goss_mix");
    }
  }
  void go_on_until(int end, bool trains = true) {
    while (calls < end) {
      begin_step();
      mix_until_due(trains);
      end_step();
      sizes.resize(static_cast<std::size_t>(calls), goss_comm_size(comm.get()));
    }
  }
  void flush() {
    begin_step();
    ok(goss_mix_flush(tensor.get()), "goss_mix_flush");
    ok(goss_mix(tensor.get(), model.data()), "goss_mix");
    end_step();
  }

  CommHandle comm;
  TensorHandle tensor;
  int number;
  bool has_steps;
  Model model = Model(kCount);
  int calls = 0;
  std::vector<int> sizes;  ///< of the group, after the step of each call
};

/// The processes of the next test make so many calls. Two of them leave while an exchange is under way.
constexpr std::array kCalls = {4, 6, 12, 12};

/// Streaming DiLoCo with every=4, fragments=2 and a momentum of 0.5, as docs/outer_steps.md has it. A result is the
/// mean over as many of the last processes as `sizes` has for the call that applies it. Returns the model after the
/// last flush.
Model streamed(int late, const std::vector<int>& sizes) {
  std::vector<Model> models(kCalls.size(), Model(kCount));
  std::vector<Model> sent;
  Model common(kCount);
  Model momentum(kCount);
  const auto exchange = [&](int call, std::size_t first, std::size_t end, bool flushes) {
    const int size = call < kCalls.back() ? sizes[static_cast<std::size_t>(call)] : 2;
    for (std::size_t i = first; i < end; ++i) {
      float mean = 0;
      for (const Model& each : std::span(sent).last(static_cast<std::size_t>(size)))
        mean += (each[i] - common[i]) / static_cast<float>(size);
      momentum[i] = 0.5F * momentum[i] + mean;
      common[i] += flushes ? mean : momentum[i];
      for (std::size_t p = 0; p < kCalls.size(); ++p) models[p][i] += common[i] - sent[p][i];
    }
  };
  const auto apply = [&](int call) {
    const std::size_t first = (call - late) % 4 == 1 ? 0 : kCount / 2;
    if (call >= late && (call - late) % 2 == 1) exchange(call, first, first + kCount / 2, false);
  };
  for (int call = 0; call < kCalls.back(); ++call) {
    for (std::size_t p = 0; p < kCalls.size(); ++p) train(models[p], static_cast<int>(p), call);
    if (late > 0) apply(call);
    if (call % 2 == 1) sent = models;
    if (late == 0) apply(call);
  }
  if (late > 0) apply(kCalls.back() - 1 + late);
  sent = models;
  exchange(kCalls.back(), 0, kCount, true);
  return common;
}

TEST_CASE("while members leave, each late result is the mean over the members of the step that applies it") {
  // A residual of bf16 has up to 2^-9 of a move. The residuals of those who leave are lost.
  const std::array cases = {
      std::pair("codec=identity", 1e-4), std::pair("codec=identity node=on progress=polling", 1e-4),
      std::pair("codec=bf16:ef=on node=on", 0.1), std::pair("codec=bf16 granularity=model node=off", 0.15)};
  for (const auto& each : cases) {
    for (const int late : {0, 1, 2}) {
      const std::string config =
          shrinking(sentence(each.first, " mixing=mean outer=slowmo every=4 fragments=2 late=", late));
      INFO(config);
      ThreadGroup group(kCalls.size());
      std::vector<Model> ends(kCalls.size());
      std::vector<int> sizes;
      run_ranks(kCalls.size(), [&](int rank) {
        Process process(make_comm(group, rank, config), rank);
        process.flush();
        process.go_on_until(kCalls[static_cast<std::size_t>(rank)]);
        if (process.calls == kCalls.back()) process.flush();
        if (rank == 3) sizes = process.sizes;
        ends[static_cast<std::size_t>(rank)] = process.model;
      });
      CHECK(ends[2] == ends[3]);
      CHECK(distance(ends[2], streamed(late, sizes)) < each.second);
    }
  }
}

/// Of four members, one leaves between steps, and one after its mix. The others then meet NaN once.
Model survivors_model(const std::string& keys, bool in_place) {
  const std::string config = shrinking(keys + " mixing=mean every=2");
  ThreadGroup group(kCalls.size());
  std::vector<Model> ends(kCalls.size());
  run_ranks(kCalls.size(), [&](int rank) {
    Process process(make_comm(group, rank, config), rank);
    const TensorHandle of_loss = make_tensor(process.comm.get(), "loss", {1}, "identity");
    if (in_place) ok(goss_mix_in_place(process.tensor.get()), "goss_mix_in_place");
    process.flush();
    process.go_on_until(rank == 0 ? 4 : 6);
    if (rank == 0) return;
    process.begin_step();
    process.mix_until_due();
    if (rank == 1) return;
    float loss = 0;  // This sum cannot end without the member that has left, so the others repeat the mix.
    ok(goss_allreduce(of_loss.get(), &loss, GOSS_SUM), "goss_allreduce");
    process.end_step();
    process.begin_step();
    train(process.model, rank, process.calls);
    const float first = std::exchange(process.model[0], std::nanf(""));
    process.mix_until_due(false);
    expect(goss_step_end(process.comm.get()) == GOSS_ERR_NUMERIC, "NaN is taken");
    process.model[0] = first;
    process.go_on_until(process.calls + 2);
    ends[static_cast<std::size_t>(rank)] = process.model;
  });
  expect(ends[2] == ends[3], "the members differ");
  return ends[2];
}

TEST_CASE("while members leave, mixes in place have the bits of other mixes") {
  for (const std::string keys : {"codec=int4 outer=adaptive node=off", "codec=int8 outer=iso node=2",
                                 "codec=int8 outer=nesterov node=off", "outer=slowmo node=on"}) {
    INFO(keys);
    CHECK(survivors_model(keys, true) == survivors_model(keys, false));
  }
}

TEST_CASE("the state of a mix in place is out of reach until the step ends") {
  ThreadGroup group(1);
  Process process(make_comm(group, 0, shrinking("mixing=mean outer=nesterov")), 0);
  ok(goss_mix_in_place(process.tensor.get()), "goss_mix_in_place");
  process.flush();
  process.begin_step();
  process.mix_until_due();
  CHECK(goss_tensor_reset(process.tensor.get()) == GOSS_ERR_ARGUMENT);
  CHECK_THROWS(save(process.tensor.get()));
  process.end_step();
  const std::vector<std::byte> state = save(process.tensor.get());
  process.begin_step();
  CHECK(save(process.tensor.get()) == state);
  process.end_step();
}

TEST_CASE("a state that is saved during a late exchange goes on with the bits of a communicator without members") {
  for (const std::string keys : {"codec=int4 outer=iso late=2", "codec=topk:ratio=0.1 outer=nesterov late=1",
                                 "codec=int8:rounding=stochastic granularity=model late=2"}) {
    INFO(keys);
    const std::string config = keys + " mixing=mean every=4 fragments=2 node=off transport=tcp";
    struct Saved {
      std::vector<std::byte> state;
      Model model;
    };
    std::array<Saved, 3> saved;
    const auto run = [&](const std::string& whole, int first, int end) {
      ThreadGroup group(3);
      std::array<Model, 3> ends;
      run_ranks(3, [&](int rank) {
        Saved& own = saved[static_cast<std::size_t>(rank)];
        Process process(make_comm(group, rank, whole), rank, whole != config);
        if (first > 0) {
          load(process.tensor.get(), own.state);
          process.model = own.model;
          process.calls = first;
        } else {
          process.flush();
        }
        process.go_on_until(end);
        own = {save(process.tensor.get()), process.model};
        process.flush();
        ends[static_cast<std::size_t>(rank)] = process.model;
      });
      return ends;
    };
    const auto plain = run(config, 0, 14);
    CHECK(run(shrinking(config), 0, 14) == plain);
    run(shrinking(config), 0, 8);
    CHECK(run(shrinking(config), 8, 14) == plain);
  }
}

TEST_CASE("a newcomer gets the common model and its momentum, and no member's residual") {
  for (const std::string keys :
       {"codec=int4 outer=iso late=2 node=off", "codec=powersgd:rank=2 outer=nesterov late=1 node=on",
        "codec=topk:ratio=0.1 outer=slowmo granularity=model node=off"}) {
    INFO(keys);
    const std::string config = shrinking(keys + " mixing=mean every=4 fragments=2");
    ThreadGroup founders(2);
    std::array<Model, 3> ends;
    std::atomic<int> founders_calls = 0;
    run_ranks(3, [&](int rank) {
      if (rank == 2) founders_calls.wait(0);
      Process process(rank == 2 ? join(config) : make_comm(founders, rank, config), rank);
      int together = 0;
      ok(goss_comm_keep(process.comm.get(), "model", process.model.data(), kCount * sizeof(float)), "goss_comm_keep");
      ok(goss_comm_keep(process.comm.get(), "together", &together, sizeof together), "goss_comm_keep");
      if (rank < 2) process.go_on_until(12);
      founders_calls = process.calls + 1;
      founders_calls.notify_all();
      while (together < 6) {
        process.begin_step();
        if (process.calls == 0) {
          Model residual(kCount, 1);
          ok(goss_tensor_residual(process.tensor.get(), residual.data()), "goss_tensor_residual");
          expect(residual == Model(kCount), "the newcomer has a residual");
        }
        process.mix_until_due();
        process.end_step();
        if (goss_comm_size(process.comm.get()) == 3) ++together;
      }
      process.flush();
      ends[static_cast<std::size_t>(rank)] = process.model;
    });
    CHECK(ends[0] == ends[1]);
    CHECK(ends[0] == ends[2]);
  }
}

TEST_CASE("a newcomer that applies an owed exchange has the common model afterwards") {
  // The founders drift apart, and their mean stays 0. The newcomer trains nothing. Each step has an owed exchange.
  const std::string config = shrinking("mixing=mean every=1 late=1 node=off");
  ThreadGroup founders(2);
  std::atomic<bool> has_begun = false;
  Model first_of_newcomer;
  run_ranks(3, [&](int rank) {
    if (rank == 2) has_begun.wait(false);
    Process process(rank == 2 ? join(config) : make_comm(founders, rank, config), rank);
    ok(goss_comm_keep(process.comm.get(), "model", process.model.data(), kCount * sizeof(float)), "goss_comm_keep");
    if (rank < 2) process.flush();
    do {
      process.begin_step();
      for (float& weight : process.model) weight += rank == 0 ? 1.0F : rank == 1 ? -1.0F : 0.0F;
      process.mix_until_due(false);
      process.end_step();
      has_begun = true;
      has_begun.notify_all();
    } while (goss_comm_size(process.comm.get()) < 3);
    if (rank == 2) first_of_newcomer = process.model;
  });
  // The founders have sent 1 and -1, and the newcomer one of these values.
  CHECK(distance(first_of_newcomer, Model(kCount)) < 0.34);
}

TEST_CASE("all members may return to one member's checkpoint in the middle of a training") {
  const std::string config = shrinking("codec=int8 node=off mixing=mean outer=slowmo every=4 fragments=2 late=2");
  ThreadGroup group(3);
  std::vector<std::byte> state;
  Model model;
  std::array<Model, 3> ends;
  run_ranks(3, [&](int rank) {
    Process process(make_comm(group, rank, config), rank);
    process.go_on_until(6);
    if (rank == 1) std::tie(state, model) = std::pair(save(process.tensor.get()), process.model);
    process.go_on_until(10);
    load(process.tensor.get(), state);
    process.model = model;
    process.go_on_until(14);
    process.flush();
    ends[static_cast<std::size_t>(rank)] = process.model;
  });
  CHECK(std::ranges::count(ends, ends[0]) == 3);
}

TEST_CASE("a codec that other members would refuse is refused although the founders' host compresses nothing") {
  for (const std::string keys : {"codec=signsgd mixing=mean late=1", "codec=dgc mixing=mean late=1",
                                 "codec=int8:dense_calls=2 mixing=mean late=1", "codec=int8 mixing=average"}) {
    INFO(keys);
    const std::string config = shrinking(keys + " node=on");
    ThreadGroup group(2);
    run_ranks(2, [&](int rank) {
      Process process(make_comm(group, rank, config), rank);
      process.begin_step();
      expect(goss_mix(process.tensor.get(), process.model.data()) == GOSS_ERR_UNSUPPORTED, "goss_mix is taken");
      process.end_step();
    });
  }
}

TEST_CASE("while members leave, gossip with neighbours brings the others to the mean of their own models") {
  for (const std::string keys :
       {"mixing=average node=off", "mixing=average node=2", "mixing=push-sum topology=exponential node=off",
        "mixing=average topology=one-peer-exponential node=off", "mixing=choco codec=int8 node=off",
        "mixing=moshpit topology=complete node=off"}) {
    INFO(keys);
    constexpr std::array kEnds = {1, 1, 2, 60, 60, 60};
    const std::string config = shrinking(keys);
    ThreadGroup group(kEnds.size());
    std::array<Model, 3> before;
    std::array<Model, 3> after;
    run_ranks(kEnds.size(), [&](int rank) {
      const int end = kEnds[static_cast<std::size_t>(rank)];
      Process process(make_comm(group, rank, config), rank);
      process.go_on_until(std::min(end, 2));
      if (rank < 3) return;
      train(process.model, rank, 2);
      before[static_cast<std::size_t>(rank - 3)] = process.model;
      process.go_on_until(end, false);
      after[static_cast<std::size_t>(rank - 3)] = process.model;
    });
    Model mean(kCount);
    for (std::size_t i = 0; i < kCount; ++i) mean[i] = (before[0][i] + before[1][i] + before[2][i]) / 3;
    for (const Model& model : after) CHECK(distance(model, mean) < 1e-3);
  }
}

TEST_CASE("the outer momentum of gossip with neighbours outlasts a member") {
  // All processes move by 1 in each step, so the models are equal, and u <- u / 2 + 1 from the second exchange on.
  const std::string config = shrinking("mixing=choco outer=slowmo node=off");
  ThreadGroup group(3);
  run_ranks(3, [&](int rank) {
    Process process(make_comm(group, rank, config), rank);
    float wanted = 1;
    float momentum = 0;
    for (int step = 1; step <= 3 * (rank + 1); ++step) {
      for (float& weight : process.model) ++weight;
      process.go_on_until(step, false);
      expect(distance(process.model, Model(kCount, wanted)) < 1e-4, process.model[0], " for ", wanted, " in step ",
             step);
      momentum = momentum / 2 + 1;
      wanted += momentum;
    }
  });
}

}  // namespace
}  // namespace gossamer::test::members_mix_test
