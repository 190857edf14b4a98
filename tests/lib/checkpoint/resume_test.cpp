// The configuration rules: a run resumes under another codec or outer step, with all that still has a meaning.
#include <doctest/doctest.h>

#include <cmath>

#include "tests/support/outer_steps.hpp"
#include "tests/support/saved_states.hpp"

namespace gossamer::test::resume_test {
namespace {

using outer_steps::Floats;
using outer_steps::Trainee;
using Saved = std::vector<std::byte>;

const Dims kDims = {23, 64};  // Four ranks get shares of different lengths.
constexpr std::size_t kCount = 23 * 64;

struct Run {
  int ranks = 3;
  std::string config;
  std::vector<Saved> states{};
  std::vector<Floats> values{};

  /// Loads the states and values of the last call, if there was one, and keeps those that `body` leaves.
  void go_on(const std::string& more, const std::function<void(Trainee&, int)>& body) {
    const bool loads = !states.empty();
    const std::vector<Saved> before = std::exchange(states, std::vector<Saved>(static_cast<std::size_t>(ranks)));
    values.resize(states.size(), Floats(kCount));
    ThreadGroup group(ranks);
    run_ranks(ranks, [&](int rank) {
      const auto own = static_cast<std::size_t>(rank);
      const CommHandle comm =
          make_comm(group, rank, "transport=inproc min_compress=0 log=error " + config + " " + more);
      Trainee trainee(make_tensor(comm.get(), "w", kDims, ""), kCount, rank);
      for (std::size_t i = own; loads && i < before.size(); i += states.size()) load(trainee.tensor(), before[i]);
      trainee.set(values[own]);
      body(trainee, rank);
      states[own] = save(trainee.tensor());
      values[own] = trainee.values();
    });
  }
  void reload(const std::string& more) {
    go_on(more, [](Trainee&, int) {});
  }
  /// The sum over the ranks of all arrays whose names end so, by element.
  [[nodiscard]] std::vector<double> sum_of(const std::string& ending) const {
    std::vector<double> sum(kCount);
    for (const Saved& each : states) {
      const OpenedState state(each);
      for (const auto& [name, bytes] : state.arrays) {
        if (!name.ends_with(ending) || bytes.empty()) continue;
        std::size_t at = std::stoul(state.metadata.at(name + ".elements").substr(1));
        for (const float value : state.floats(name)) sum.at(at++) += static_cast<double>(value);
      }
    }
    return sum;
  }
};

template <typename A, typename B>
double largest_difference(const A& a, const B& b) {
  double most = 0;
  for (std::size_t i = 0; i < a.size(); ++i) most = std::max(most, std::abs(double{a[i]} - double{b[i]}));
  return most;
}

const std::vector<double> kZeros(kCount);

void sum_gradients(Trainee& own, int rank, int first, int end) {
  for (int call = first; call < end; ++call) {
    Floats gradient = normal_values(1, rank, call, kCount);
    ok(goss_allreduce(own.tensor(), gradient.data(), GOSS_SUM), "goss_allreduce");
    own.set(gradient);
  }
}

}  // namespace

TEST_CASE("another spelling of a codec goes on with the same bits") {
  using Specs = std::pair<std::string, std::string>;
  for (const auto& [saved, now] : {Specs{"topk", "topk:ratio=0.01"},
                                   {"topk:ratio=0.05,values=fp16", "topk:values=fp16,ratio=5e-2"},
                                   {"powersgd:rank=2", "powersgd:start=warm,rank=2,ef=on"},
                                   {"oktopk:ratio=0.10", "oktopk:ratio=0.1"}}) {
    INFO(saved, ", then ", now);
    Run whole{.config = "node=off"};
    Run resumed = whole;
    whole.go_on("codec=" + saved, [](Trainee& own, int rank) { sum_gradients(own, rank, 0, 5); });
    resumed.go_on("codec=" + saved, [](Trainee& own, int rank) { sum_gradients(own, rank, 0, 3); });
    resumed.go_on("codec=" + now, [](Trainee& own, int rank) { sum_gradients(own, rank, 3, 5); });
    CHECK(resumed.values == whole.values);
  }
}

TEST_CASE("under another codec the sums get all that the residuals owed") {
  const std::vector<std::string> codecs = {"topk:ratio=0.05", "int4", "powersgd:rank=2", "randomk:ratio=0.2"};
  for (const std::string config : {"node=off", "node=4", "node=4 granularity=model"}) {
    for (const std::string& saved : codecs) {
      Run first{.ranks = 8, .config = config};
      first.go_on("codec=" + saved, [](Trainee& own, int rank) { sum_gradients(own, rank, 0, 2); });
      const std::vector<double> owed = first.sum_of("residual");
      REQUIRE(largest_difference(owed, kZeros) > 0.1);
      for (const std::string& now : codecs) {
        INFO(config, ": ", saved, ", then ", now);
        Run run = first;
        run.go_on("codec=" + now, [](Trainee& own, int) {
          Floats zeros(kCount);
          ok(goss_allreduce(own.tensor(), zeros.data(), GOSS_SUM), "goss_allreduce");
          own.set(zeros);
        });
        std::vector<double> paid = run.sum_of("residual");
        for (std::size_t i = 0; i < kCount; ++i) paid[i] += static_cast<double>(run.values[0][i]);
        CHECK(largest_difference(paid, owed) < 1e-4);
      }
    }
  }
}

TEST_CASE("a momentum of the codec outlasts other options, and a warm start does not") {
  const auto keeps_memory = [](const std::string& saved, const std::string& now) {
    Run run{.config = "node=off"};
    run.go_on("codec=" + saved, [](Trainee& own, int rank) { sum_gradients(own, rank, 0, 2); });
    const Saved memory = OpenedState(run.states[0]).arrays.at("codec");
    REQUIRE(!memory.empty());
    run.reload("codec=" + now);
    return OpenedState(run.states[0]).arrays["codec"] == memory;
  };
  CHECK(keeps_memory("dgc:ratio=0.05", "dgc:ratio=0.2"));
  CHECK(keeps_memory("powersgd:rank=2", "powersgd:rank=2,ef=off"));
  CHECK_FALSE(keeps_memory("gradiveq:slice=16,dims=2", "gradiveq:slice=16,dims=2,refresh=3"));
}

TEST_CASE("the configured outer step goes on from the saved model and momentum") {
  for (const std::string saved : {"nesterov", "slowmo", "iso", "adaptive"}) {
    INFO(saved);
    Run run{.config = "mixing=mean"};
    run.go_on("outer=" + saved, [](Trainee& own, int) {
      own.flush();
      own.train(0, 3);
    });
    const OpenedState state(run.states[0]);
    run.go_on("outer=slowmo:alpha=2,beta=0.25", [](Trainee& own, int) { own.train(3, 4); });
    // The saved momentum has the sign of a gradient.
    std::vector<double> wanted = outer_steps::mean_move(run.ranks, 3, kCount);
    const Floats model = state.floats("model");
    const Floats momentum = state.floats("momentum");
    for (std::size_t i = 0; i < kCount; ++i)
      wanted[i] = double{model[i]} + 2 * (wanted[i] - 0.25 * double{momentum[i]});
    CHECK(largest_difference(run.values[0], wanted) < 1e-5);
  }
}

// outer=iso cuts this model after 0 or 23 rows, and the other steps after 11.
TEST_CASE("fragments that another outer step cuts otherwise keep their residuals and a late result") {
  using Outers = std::pair<std::string, std::string>;
  for (const auto& [saved, now] :
       {Outers{"nesterov", "iso"}, {"adaptive", "nesterov"}, {"adaptive", "adaptive:blend=off"}}) {
    for (const std::string node : {"off", "4"}) {
      for (const int stop : {10, 12}) {
        INFO(saved, ", then ", now, " on node=", node, " after ", stop);
        Run run{.ranks = 8, .config = "mixing=mean codec=int4 every=4 fragments=2 late=1 node=" + node};
        run.go_on("outer=" + saved, [&](Trainee& own, int) {
          own.flush();
          own.train(0, stop);
        });
        Run other = run;
        other.reload("outer=" + now);
        REQUIRE(largest_difference(run.sum_of("residual"), kZeros) > 0);
        CHECK(largest_difference(other.sum_of("residual"), run.sum_of("residual")) < 1e-7);
        CHECK(other.sum_of("momentum") == run.sum_of("momentum"));
        // The next call only applies the late result, which no outer step changes any more.
        const auto apply = [](Trainee& own, int) { ok(own.mix(), "goss_mix"); };
        run.go_on("outer=" + saved, apply);
        other.go_on("outer=" + now, apply);
        CHECK(other.values == run.values);
        other.go_on("outer=" + now, [](Trainee& own, int) { own.flush(); });
        CHECK(other.values.front() == other.values.back());
      }
    }
  }
}

TEST_CASE("on fewer ranks the residuals of fragments add up") {
  Run run{.ranks = 4, .config = "mixing=mean codec=int4 every=2 fragments=2 node=off outer=nesterov"};
  run.go_on("", [](Trainee& own, int) {
    own.flush();
    own.train(0, 4);
  });
  const std::vector<double> owed = run.sum_of("residual");
  run.ranks = 3;
  run.reload("");
  CHECK(largest_difference(owed, kZeros) > 0);
  CHECK(largest_difference(run.sum_of("residual"), owed) < 1e-7);
}

TEST_CASE("the estimates of gossip outlast another codec, and reach the ranks of a host that now mix their elements") {
  for (const std::string mixing : {"choco:gamma=0.5", "choco-push-sum:gamma=0.5", "dcd"}) {
    for (const std::string hosts : {"node=off", "node=4"}) {
      INFO(mixing, " ", hosts);
      Run run{.ranks = 12, .config = "mixing=" + mixing + " " + hosts};
      run.go_on("codec=int8", [](Trainee& own, int) { own.train(0, 3); });
      const std::string estimate = mixing == "dcd" ? "method.replica" : "method.estimate";
      const std::vector<double> before = run.sum_of(estimate);
      REQUIRE(largest_difference(before, kZeros) > 0.1);
      // Each rank of a host takes the share of the next one.
      Run turned = run;
      for (std::size_t rank = 0; hosts == "node=4" && rank < run.states.size(); ++rank) {
        OpenedState state(run.states[rank / 4 * 4 + (rank + 1) % 4]);
        state.metadata["rank"] = sentence(rank);
        turned.states[rank] = state.edited();
      }
      turned.reload("codec=fp16");
      CHECK(turned.sum_of(estimate) == before);
      const auto train = [](Trainee& own, int) { own.train(3, 5); };
      run.go_on("codec=fp16", train);
      turned.go_on("codec=fp16", train);
      CHECK(turned.values == run.values);
    }
  }
}

TEST_CASE("outer steps after gossip give all ranks one model") {
  Run run{.ranks = 4, .config = "every=2 node=off outer=nesterov:momentum=0.3"};
  run.go_on("topology=ring", [](Trainee& own, int) { own.train(0, 6); });
  REQUIRE(run.values[0] != run.values[1]);
  run.go_on("", [](Trainee& own, int) { own.train(6, 10); });
  CHECK(run.values[0] == run.values[1]);
}

TEST_CASE("models meet after a resume under another method, graph or weights") {
  for (const std::string now :
       {"mixing=choco topology=complete", "mixing=choco topology=ring weights=lazy", "mixing=dcd"}) {
    INFO(now);
    Run run{.ranks = 5, .config = "codec=int8 node=off"};
    run.go_on("mixing=choco topology=ring weights=auto", [](Trainee& own, int) { own.train(0, 3); });
    run.go_on(now, [](Trainee& own, int) {
      for (int round = 0; round < 300; ++round) ok(own.mix(), "goss_mix");
    });
    for (const Floats& each : run.values) CHECK(largest_difference(each, run.values[0]) < 5e-3);
  }
}

}  // namespace gossamer::test::resume_test
