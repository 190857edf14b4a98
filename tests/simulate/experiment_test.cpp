#include "tools/simulate/experiment.hpp"

#include <doctest/doctest.h>

#include <cstddef>
#include <string>
#include <vector>

#include "base/error.hpp"
#include "compress/codec.hpp"

namespace gossamer::test::experiment_test {
namespace {

using simulation::Cluster;
using simulation::Experiment;
using simulation::Subject;
using simulation::Timing;

/// Times each subject with its values, and then in a dry run.
void expect_dry_runs_alike(Experiment experiment, const std::vector<Subject>& subjects) {
  for (Subject subject : subjects) {
    experiment.subjects.push_back(subject);
    subject.is_dry = true;
    REQUIRE(simulation::obstacle_to_dry_run(experiment, subject) == "");
    experiment.subjects.push_back(subject);
  }
  const std::vector<Timing> timings = simulation::run_experiment(experiment).timings;
  for (std::size_t i = 0; i < subjects.size(); ++i) {
    INFO(experiment.config, " on ", experiment.cluster.ranks, " ranks: ", subjects[i].codec);
    const Timing& real = timings[2 * i];
    const Timing& dry = timings[2 * i + 1];
    CHECK(real.bits == Timing::Bits::same);
    CHECK(dry.seconds == doctest::Approx(real.seconds).scale(0).epsilon(0.01));
    CHECK(dry.bytes_sent == doctest::Approx(real.bytes_sent).epsilon(0.002));
  }
}

}  // namespace

TEST_CASE("a dry run takes the time of the call with values") {
  constexpr std::size_t kBytes = 1'500'004;  // Several slabs, of which the last is shorter.
  const std::vector<Subject> subjects = {{kBytes, "identity", 2e8}, {kBytes, "int8", 1e8}};
  constexpr Link kLink{20e-6, 1.25e8};
  for (const char* config : {"topology=ring", "topology=torus:3x4", "topology=hypercube", "topology=complete"}) {
    expect_dry_runs_alike({.cluster = {.ranks = 12, .link = kLink}, .config = config}, subjects);
  }
  const Cluster hosts{.ranks = 12, .ranks_per_host = 3, .link = kLink};
  expect_dry_runs_alike({.cluster = hosts}, subjects);
  expect_dry_runs_alike({.cluster = hosts, .config = "node=off"}, subjects);
  // Where the round trips are the limit, the length of the messages decides the time of few hops.
  expect_dry_runs_alike({.cluster = {.ranks = 8, .link = {500e-6, 1e10}}}, {{kBytes, "int4", 1e10}});
  const Cluster racks{.ranks = 8, .link = kLink, .hosts_per_rack = 4, .uplink_bytes_per_second = 1e8};
  expect_dry_runs_alike({.cluster = racks, .config = "topology=hypercube message_kib=16"}, subjects);
}

TEST_CASE("every codec that is admitted to a dry run sends what the dry run supposes") {
  std::vector<Subject> subjects;
  for (const CodecEntry& entry : codecs()) {
    if (simulation::has_fixed_payloads(entry.name)) subjects.push_back({300'000, std::string(entry.name)});
  }
  CHECK(subjects.size() >= 5);
  const Cluster cluster{.ranks = 4, .link = {1e-6, 1e6}};
  expect_dry_runs_alike({.cluster = cluster, .config = "topology=hypercube", .warmup = 0}, subjects);
  for (const char* codec : {"topk", "powersgd", "3lc", "int8:reduce=integer", "int8:dense_calls=5"}) {
    CHECK_FALSE(simulation::has_fixed_payloads(codec));
  }
}

TEST_CASE("a codec's speed bounds a simulated call where the wire is fast") {
  constexpr std::size_t kBytes = 8'000'000;
  for (const int ranks_per_host : {1, 4}) {
    const Experiment experiment{.cluster = {.ranks = 16, .ranks_per_host = ranks_per_host, .link = {1e-8, 1e14}},
                                .subjects = {{kBytes, "int8", 1e8, true}}};
    // The ranks of a host share the codec's work, and each reads 2 (m − 1) / m of the tensor at 5 GB/s.
    const double seconds = ranks_per_host == 1 ? 0.08 : 0.02 + 0.0024;
    CHECK(simulation::run_experiment(experiment).timings.front().seconds ==
          doctest::Approx(seconds).scale(0).epsilon(0.01));
  }
}

}  // namespace gossamer::test::experiment_test
