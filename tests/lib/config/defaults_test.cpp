// The defaults by purpose: a text changes only the keys that it names.
#include <doctest/doctest.h>

#include <cmath>
#include <sstream>

#include "tests/support/outer_steps.hpp"

namespace gossamer::test::defaults_test {
namespace {

using outer_steps::Floats;
using outer_steps::Trainee;

std::string value_of(const std::string& config, const std::string& key) {
  std::array<char, 200> value{};
  ok(goss_config_value(config.c_str(), key.c_str(), value.data(), value.size(), nullptr), key);
  return value.data();
}

/// What `body` returns on each rank.
std::vector<Floats> on_each(int ranks, const std::string& config, const std::function<Floats(goss_comm*, int)>& body) {
  std::vector<Floats> results(static_cast<std::size_t>(ranks));
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "log=error " + config);
    results[static_cast<std::size_t>(rank)] = body(comm.get(), rank);
    ok(goss_barrier(comm.get()), "goss_barrier");
  });
  return results;
}

constexpr std::size_t kCount = 64 * 64;

Floats train(goss_comm* comm, int rank) {
  Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
  own.flush();
  own.train(0, 7);
  return own.values();
}

float largest_of(const Floats& values) {
  return std::abs(std::ranges::max(values, {}, [](float each) { return std::abs(each); }));
}

}  // namespace

TEST_CASE("each purpose has its defaults, and a text changes only the keys that it names") {
  const std::string outer = "mixing=mean outer=adaptive ";
  const std::string gossip = "outer=none codec=identity mixing=average ";
  for (const auto& [config, settings] : std::vector<std::pair<std::string, std::string>>{
           {"", gossip + "every=1"},
           {"every=30", outer + "codec=int4"},
           {"every=1k timeout=600", outer + "codec=int4 every=1000"},
           {"purpose=outer timeout=600", outer + "codec=int4 every=30"},
           {"purpose=outer every=1 topology=torus", outer + "codec=int4 every=1"},
           {"every=30 codec=identity outer=none", "mixing=mean outer=none codec=identity"},
           {"mixing=mean", "outer=none codec=identity every=1"},
           {"every=30 topology=ring", gossip + "weights=lazy"},
           {"every=30 mixing=average", gossip + "topology=one-peer-exponential weights=auto"},
           {"purpose=gossip every=30", gossip + "topology=one-peer-exponential"},
           {"purpose=outer topology=exponential", gossip + "every=1 weights=lazy"},
           {"purpose=outer mixing=choco",
            "outer=none codec=identity every=1 topology=hypercube:chords=on weights=lazy"},
           {"mixing=choco", "topology=hypercube:chords=on weights=lazy"},
           {"topology=ring codec=int8", "mixing=choco weights=lazy"},
           {"topology=ring weights=auto", gossip + "weights=auto"},
           {"on_failure=continue", gossip + "topology=hypercube:chords=on weights=lazy"}}) {
    std::istringstream words(settings);
    for (std::string word; words >> word;) {
      const std::string key = word.substr(0, word.find('='));
      CHECK_MESSAGE(key + "=" + value_of(config, key) == word, config);
    }
  }
}

TEST_CASE("no variable makes a written identity lossy") {
  const EnvironmentVariable codec("GOSSAMER_CODEC", "int4");
  CHECK(value_of("codec=identity", "codec") == "identity");
  CHECK(value_of("codec='identity'", "codec") == "identity");
  CHECK(value_of("codec=int8", "codec") == "int4");
  CHECK(value_of("", "codec") == "int4");
}

TEST_CASE("every= alone mixes by int4, and its sums stay exact, also on the tensor that mixes") {
  for (const std::string more : {" node=off", " node=2", " node=off granularity=model", " node=2 fragments=2 late=1"}) {
    INFO(more);
    const auto sum_in_between = [](goss_comm* comm, int rank) {
      Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
      own.flush();
      own.train(0, 4);
      Floats counts(kCount);
      for (std::size_t i = 0; i < kCount; ++i) counts[i] = static_cast<float>(i * i % 1009);
      ok(goss_allreduce(own.tensor(), counts.data(), GOSS_SUM), "goss_allreduce");
      for (std::size_t i = 0; i < kCount; ++i)
        expect(counts[i] == static_cast<float>(4 * (i * i % 1009)), "sum ", i, " is ", counts[i]);
      own.train(4, 7);
      return own.values();
    };
    const std::string base = "transport=inproc every=2" + more;
    const std::vector<Floats> wanted = on_each(4, base + " mixing=mean outer=adaptive codec=int4", train);
    CHECK(on_each(4, base, train) == wanted);
    CHECK(on_each(4, base, sum_in_between) == wanted);
    CHECK(on_each(4, base + " codec=identity", train) != wanted);
  }
}

TEST_CASE("goss_mix without any key has the rounds of purpose=gossip, and connects their graph itself") {
  for (const std::string hosts : {"transport=tcp shortcuts=near node=off", "transport=inproc node=2"}) {
    for (const int ranks : {3, 8, 10}) {
      INFO(hosts, " on ", ranks);
      CHECK(on_each(ranks, hosts, train) == on_each(ranks, hosts + " purpose=gossip", train));
    }
  }
}

TEST_CASE("a momentum stays bounded under each default graph") {
  for (const std::string config : {"", "topology=ring", "topology=hypercube", "shortcuts=off", "on_failure=continue"}) {
    const std::vector<Floats> models = on_each(8, "transport=inproc node=off " + config, [](goss_comm* comm, int rank) {
      const TensorHandle tensor = make_tensor(comm, "w", {64}, "");
      const Floats goal = normal_values(1, rank, 0, 64);
      Floats model(64);
      Floats speed(64);
      for (int step = 0; step < 300; ++step) {
        for (std::size_t i = 0; i < 64; ++i) model[i] -= speed[i] = 0.9F * speed[i] + model[i] - goal[i];
        ok(goss_mix(tensor.get(), model.data()), "goss_mix");
      }
      return model;
    });
    CHECK_MESSAGE(largest_of(models[0]) < 10, config);
  }
}

TEST_CASE("goss_push keeps the ring") {
  const std::vector<Floats> heard = on_each(8, "transport=inproc", [](goss_comm* comm, int rank) {
    const TensorHandle tensor = make_tensor(comm, "w", {1}, "");
    Floats model = {rank == 0 ? 1.0F : 0.0F};
    if (rank == 0) ok(goss_push(tensor.get(), model.data()), "goss_push");
    for (int messages = 0; messages == 0 && (rank == 1 || rank == 7);)
      ok(goss_pull(tensor.get(), model.data(), &messages), "goss_pull");
    ok(goss_barrier(comm), "goss_barrier");
    return model;
  });
  CHECK(heard[1][0] > 0);
  CHECK(heard[7][0] > 0);
}

TEST_CASE("an outer step leaves out a rank that has blown up, as if that rank had not moved") {
  for (const std::string config : {"node=off", "node=2", "node=2 outer=nesterov codec=identity", "fragments=2"}) {
    const auto run = [&](float factor) {
      return on_each(4, "transport=inproc every=2 " + config, [&](goss_comm* comm, int rank) {
        Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
        own.flush();
        own.train(0, 4);
        own.flush();
        Floats values = own.values();
        const Floats move = outer_steps::move_of(rank, 4, kCount);
        for (std::size_t i = 0; i < kCount; ++i) values[i] += (rank % 2 == 0 ? factor : 1) * move[i];
        own.set(values);
        for (int call = 0; call < 2; ++call) ok(own.mix(), "goss_mix");
        for (const bool is_first_question : {true, false}) {
          int dropped = -1;
          ok(goss_mix_dropped(comm, &dropped), "goss_mix_dropped");
          expect(dropped == (is_first_question && rank % 2 == 0 && factor > 0 ? 1 : 0), "dropped is ", dropped);
        }
        return own.values();
      });
    };
    const std::vector<Floats> idle = run(0);
    for (const float factor : {1e4F, 1e13F}) CHECK_MESSAGE(run(factor) == idle, config, " ", factor);
  }
}

TEST_CASE("under late= a rank that has blown up gets the common model, and is left out only once") {
  const std::vector<Floats> models = on_each(3, "transport=inproc every=4 late=2", [](goss_comm* comm, int rank) {
    Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
    own.set(Floats(kCount, 1));
    own.flush();
    int drops = 0;
    for (int step = 0; step < 60; ++step) {
      Floats values = own.values();
      const Floats noise = normal_values(2, rank, step, kCount);
      for (std::size_t i = 0; i < kCount; ++i)
        values[i] += 0.1F * (1 - values[i]) + (rank == 1 && step == 14 ? 1e13F : 0.01F) * noise[i];
      own.set(values);
      ok(own.mix(), "goss_mix");
      int dropped = 0;
      ok(goss_mix_dropped(comm, &dropped), "goss_mix_dropped");
      drops += dropped;
    }
    expect(drops == (rank == 1 ? 1 : 0), drops, " exchanges have left this rank out");
    return own.values();
  });
  for (const Floats& each : models) CHECK(largest_of(each) < 1.3);
}

TEST_CASE("ranks that keep moving far are the rule if they are most, and otherwise an error") {
  const auto moved = [](int far_ranks) {
    return on_each(4, "transport=inproc every=2 outer=none", [&](goss_comm* comm, int rank) {
      Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
      own.set(Floats(kCount, 1e-3F));
      own.flush();
      for (int step = 0; step < 50; ++step) {
        Floats values = own.values();
        for (float& each : values) each += rank < far_ranks && step >= 4 ? 1e-2F : 1e-6F;
        own.set(values);
        ok(own.mix(), "goss_mix");
      }
      return own.values();
    });
  };
  CHECK(moved(3)[0][0] == doctest::Approx(0.75 * 44 * 1e-2).epsilon(0.01).scale(0));
  CHECK_THROWS_WITH(moved(1), doctest::Contains("leaving it out has not healed it"));
}

TEST_CASE("goss_push ignores every=") {
  CHECK_NOTHROW(on_each(2, "transport=inproc every=30", [](goss_comm* comm, int) {
    Floats model(kCount);
    const TensorHandle tensor = make_tensor(comm, "w", {kCount}, "");
    ok(goss_push(tensor.get(), model.data()), "goss_push");
    ok(goss_barrier(comm), "goss_barrier");
    return model;
  }));
}

TEST_CASE("a rank that does all the learning is not left out") {
  const std::vector<Floats> models = on_each(2, "transport=inproc every=2 outer=none", [](goss_comm* comm, int rank) {
    Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
    own.set(Floats(kCount, 1));
    own.flush();
    for (int step = 0; step < 8; ++step) {
      Floats values = own.values();
      for (float& each : values) each += rank == 0 && step >= 4 ? 0.25F : 1e-6F;
      own.set(values);
      ok(own.mix(), "goss_mix");
    }
    return own.values();
  });
  CHECK(models[1][0] == doctest::Approx(1.5).epsilon(0.01));
}

TEST_CASE("an outer momentum with a sparse codec gets as near as the plain mean, or within 1 % of its start") {
  for (const std::string codec : {"topk", "randomk", "randomk:ratio=0.1", "efsign"}) {
    for (const int ranks : {2, 8}) {
      const auto distance_under = [&](const std::string& outer) {
        const std::string config = "transport=inproc node=off mixing=mean codec=" + codec + " outer=" + outer;
        return largest_of(on_each(ranks, config, [](goss_comm* comm, int) {
                            const TensorHandle tensor = make_tensor(comm, "w", {1024}, "");
                            Floats model = normal_values(1, 0, 0, 1024);
                            for (int step = 0; step < 600; ++step) {
                              for (float& each : model) each *= 0.99F;
                              ok(goss_mix(tensor.get(), model.data()), "goss_mix");
                            }
                            return model;
                          }).front());
      };
      const float plain = distance_under("none");
      for (const std::string outer : {"nesterov", "slowmo", "bmuf", "iso"})
        CHECK_MESSAGE(distance_under(outer) < std::max(2 * plain, largest_of(normal_values(1, 0, 0, 1024)) / 100),
                      codec, " ", outer, " on ", ranks);
    }
  }
}

TEST_CASE("a resumed run keeps its outer step if outer= is left to the default, and otherwise takes the named one") {
  std::array<std::vector<std::byte>, 2> states;
  const std::vector<Floats> models =
      on_each(2, "transport=inproc every=2 outer=nesterov", [&](goss_comm* comm, int rank) {
        Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
        own.flush();
        own.train(0, 4);
        states.at(static_cast<std::size_t>(rank)) = save(own.tensor());
        return own.values();
      });
  const auto resume = [&](const std::string& outer) {
    return on_each(2, "transport=inproc every=2 " + outer, [&](goss_comm* comm, int rank) {
      Trainee own(make_tensor(comm, "w", {64, 64}, ""), kCount, rank);
      load(own.tensor(), states.at(static_cast<std::size_t>(rank)));
      own.set(models[static_cast<std::size_t>(rank)]);
      own.train(4, 8);
      return own.values();
    });
  };
  CHECK(resume("") == resume("outer=nesterov"));
  CHECK(resume("") != resume("outer=adaptive"));
}

}  // namespace gossamer::test::defaults_test
