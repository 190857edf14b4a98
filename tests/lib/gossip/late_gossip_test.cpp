// late= between neighbours, and goss_mix_mean.
#include <doctest/doctest.h>

#include <barrier>
#include <limits>

#include "tests/lib/gossip/gossip_cases.hpp"

namespace gossamer::test::late_gossip_test {
namespace {

using gossip::kCount;
using gossip::kSeed;
using gossip::Models;

void take_step(std::vector<float>& model, int rank, int step) {
  const std::vector<float> move = normal_values(kSeed, rank, 2 + step, kCount);
  for (std::size_t i = 0; i < kCount; ++i) model[i] += 0.1F * move[i];
}

/// Returns the ranks' models after body(rank, tensor, model), from gossip::start_of() on.
template <typename Body>
Models after(const std::string& config, int ranks, const Body& body) {
  Models models = gossip::starts(ranks);
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm =
        make_comm(group, rank,
                  "transport=inproc min_compress=0 " + config +
                      (config.find("topology=") == std::string::npos ? " topology=ring weights=auto" : ""));
    const TensorHandle tensor = make_tensor(comm.get(), "w", {gossip::kRows, gossip::kColumns}, "");
    body(rank, tensor.get(), models[static_cast<std::size_t>(rank)]);
  });
  return models;
}

void train(goss_tensor* tensor, std::vector<float>& model, int rank, int first, int end) {
  for (int step = first; step < end; ++step) {
    take_step(model, rank, step);
    ok(goss_mix(tensor, model.data()), "goss_mix");
  }
}

/// The formula of the manual, on a ring.
Models by_formula(int ranks, int steps, int every, int late) {
  Models models = gossip::starts(ranks);
  Models sent;
  const auto count = static_cast<std::size_t>(ranks);
  for (int step = 0; step < steps; ++step) {
    for (std::size_t rank = 0; rank < count; ++rank) {
      take_step(models[rank], static_cast<int>(rank), step);
      if (sent.empty() || (step + 1 - late) % every != 0) continue;
      for (std::size_t i = 0; i < kCount; ++i)
        models[rank][i] += (sent[(rank + 1) % count][i] + sent[(rank + count - 1) % count][i] - 2 * sent[rank][i]) / 3;
    }
    if ((step + 1) % every == 0) sent = models;
  }
  return models;
}

double largest_difference(const Models& one, const Models& other) {
  double largest = 0;
  for (std::size_t rank = 0; rank < one.size(); ++rank) {
    const std::vector<double> theirs(other[rank].begin(), other[rank].end());
    largest = std::max(largest, gossip::distance({one[rank]}, theirs));
  }
  return largest;
}

}  // namespace

TEST_CASE("under late= a rank mixes in its neighbours' models from before its last steps") {
  for (const std::string mixing : {"average", "push-sum", "average progress=polling"}) {
    for (const auto& [every, late] : {std::pair(1, 1), std::pair(3, 1), std::pair(3, 3)}) {
      const std::string config = sentence("mixing=", mixing, " every=", every, " late=", late);
      INFO(config, ", seed ", kSeed);
      const Models models = after(config, 5, [](int rank, goss_tensor* tensor, std::vector<float>& model) {
        train(tensor, model, rank, 0, 14);
      });
      CHECK(largest_difference(models, by_formula(5, 14, every, late)) < 1e-5);
    }
  }
}

TEST_CASE("a late round waits for no neighbour") {
  std::barrier has_mixed(2);
  const Models models = after("late=1", 2, [&](int rank, goss_tensor* tensor, std::vector<float>& model) {
    if (rank == 1) has_mixed.arrive_and_wait();
    ok(goss_mix(tensor, model.data()), "goss_mix");
    if (rank == 0) has_mixed.arrive_and_wait();
    ok(goss_mix(tensor, model.data()), "goss_mix");
  });
  CHECK(gossip::distance(models, gossip::mean_of(gossip::starts(2))) < 1e-6);
}

TEST_CASE("a state that is saved during a late round has that round's result") {
  for (const std::string config :
       {"late=1 topology=base", "late=1 mixing=push-sum topology=star weights=out-uniform"}) {
    std::vector<std::vector<std::byte>> states(5);
    Models saved(5);
    const Models unbroken = after(config, 5, [&](int rank, goss_tensor* tensor, std::vector<float>& model) {
      train(tensor, model, rank, 0, 4);
      states[static_cast<std::size_t>(rank)] = save(tensor);
      saved[static_cast<std::size_t>(rank)] = model;
      train(tensor, model, rank, 4, 8);
    });
    const Models resumed = after(config, 5, [&](int rank, goss_tensor* tensor, std::vector<float>& model) {
      train(tensor, model, rank, 0, 1);
      load(tensor, states[static_cast<std::size_t>(rank)]);
      model = saved[static_cast<std::size_t>(rank)];
      train(tensor, model, rank, 4, 8);
    });
    CHECK_MESSAGE(resumed == unbroken, config);
  }
}

TEST_CASE("NaN in a late round fails the next call of the neighbours, and all ranks go on") {
  const Models models = after("late=1", 5, [](int rank, goss_tensor* tensor, std::vector<float>& model) {
    const float sound = model[0];
    if (rank == 0) model[0] = std::numeric_limits<float>::quiet_NaN();
    ok(goss_mix(tensor, model.data()), "goss_mix");
    model[0] = sound;
    CHECK(goss_mix(tensor, model.data()) == (rank == 2 || rank == 3 ? GOSS_OK : GOSS_ERR_NUMERIC));
    for (int round = 0; round < 40; ++round) ok(goss_mix(tensor, model.data()), "goss_mix");
  });
  CHECK(gossip::distance(models, gossip::mean_of(models)) < 1e-5);
}

TEST_CASE("goss_mix_mean gives all ranks the mean that gossip would come to, and gossip stays there") {
  const std::vector<double> mean = gossip::mean_of(gossip::starts(5));
  const std::string uneven = " topology=star weights=out-uniform";
  for (const std::string& config : std::vector<std::string>{
           "", "late=1", "outer=nesterov", "on_failure=continue", "mixing=mean every=4", "mixing=push-sum" + uneven,
           "mixing=push-sum late=1" + uneven, "mixing=push-sum on_failure=continue" + uneven}) {
    INFO(config, ", seed ", kSeed);
    Models looks(5, std::vector<float>(kCount));
    const Models models = after(config, 5, [&](int rank, goss_tensor* tensor, std::vector<float>& model) {
      ok(goss_mix(tensor, model.data()), "goss_mix");
      std::vector<float>& look = looks[static_cast<std::size_t>(rank)];
      ok(goss_mix_mean(tensor, model.data(), look.data()), "goss_mix_mean");
      ok(goss_mix_mean(tensor, model.data(), model.data()), "goss_mix_mean");
      CHECK(largest_difference({model}, {look}) < 1e-6);
      for (int round = 0; round < 3; ++round) ok(goss_mix(tensor, model.data()), "goss_mix");
    });
    CHECK(std::ranges::count(looks, looks.front()) == 5);
    CHECK(gossip::distance(looks, mean) < 1e-6);
    CHECK(gossip::distance(models, mean) < 1e-6);
  }
}

TEST_CASE("goss_mix_mean is uncompressed, and leaves the array alone if a model has NaN") {
  for (const std::string config : {"mixing=choco:gamma=0.5 codec=int4", "on_failure=continue"}) {
    const Models models = after(config, 3, [](int rank, goss_tensor* tensor, std::vector<float>& model) {
      std::vector<float> spoilt = model;
      if (rank == 1) spoilt[7] = std::numeric_limits<float>::infinity();
      fails(goss_mix_mean(tensor, spoilt.data(), model.data()), GOSS_ERR_NUMERIC, {"NaN or Inf"}, "goss_mix_mean");
      ok(goss_mix_mean(tensor, model.data(), model.data()), "goss_mix_mean");
    });
    CHECK(gossip::distance(models, gossip::mean_of(gossip::starts(3))) < 1e-6);
  }
}

}  // namespace gossamer::test::late_gossip_test
