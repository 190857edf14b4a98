// Simulated ranks have exact times and rates, against which the report is held.
#include <doctest/doctest.h>

#include <climits>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <random>
#include <set>

#include "base/host_name.hpp"
#include "lib/communicator/report/advice.hpp"
#include "tests/support/warnings.hpp"
#include "tests/support/world.hpp"
#include "tools/simulate/world.hpp"

namespace gossamer::test::report {
namespace {

using nlohmann::json;
using simulation::check;

struct Job {
  simulation::Cluster cluster{.ranks = 4};
  std::string config{};
  std::size_t count = 4096;
  int steps = 20;
  std::function<double(int rank, int step)> seconds = [](int, int) { return 0.8; };
  std::function<float(int rank, int step)> scale = [](int, int) { return 1.0F; };
  enum class Call { all_reduce, average, mix, reduce_scatter, without_tensor, push } call = Call::all_reduce;
  bool has_barrier = false;
  std::function<void(simulation::Rank& rank, goss_comm* comm, int step)> before_step{};
  double first_weight = 1;
  int spike_from = INT_MAX;  // From this step on, the last value of rank 1 is 1e30.
};

struct Outcome {
  json report;
  std::string text;
  std::string warnings;
  std::vector<std::vector<int>> refused;  // by rank: the steps
  std::string error;
};

json report_of(goss_comm* comm) {
  std::array<char, GOSS_REPORT_BYTES> text{};
  check(goss_comm_report(comm, GOSS_JSON, text.data(), text.size()));
  return json::parse(text.data());
}

Outcome run(const Job& job) {
  Outcome outcome;
  outcome.refused.resize(static_cast<std::size_t>(job.cluster.ranks));
  std::set<std::string> reports;
  const CapturedStderr captured;
  simulation::World(job.cluster).run([&](simulation::Rank& rank) {
    const simulation::Comm comm = rank.connect(job.config);
    goss_tensor* tensor = nullptr;
    const bool is_sharded = job.call == Job::Call::reduce_scatter;
    std::vector<float> shard(job.count / static_cast<std::size_t>(job.cluster.ranks));
    check(is_sharded
              ? goss_tensor_create_sharded(comm.get(), "w", GOSS_FLOAT32, 1, &job.count, shard.size(), nullptr, &tensor)
              : goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 1, &job.count, nullptr, &tensor));
    std::mt19937 random(static_cast<unsigned>(rank.number()));
    std::normal_distribution<float> normal;
    std::vector<float> values(job.count, 100);
    for (int step = 0; step < job.steps; ++step) {
      if (job.before_step) job.before_step(rank, comm.get(), step);
      rank.compute(job.seconds(rank.number(), step));
      if (job.has_barrier) check(goss_barrier(comm.get()));
      const bool moves = job.call == Job::Call::mix;
      for (float& value : values) value = (moves ? value : 0) + job.scale(rank.number(), step) * normal(random);
      if (rank.number() == 1 && step >= job.spike_from) values.back() = 1e30F;
      const std::pair before(values, shard);
      const goss_samples mine{rank.number() == 0 ? job.first_weight : 1, 0};
      void* const data = values.data();
      if (job.call == Job::Call::push) check(goss_pull(tensor, data, nullptr));
      const goss_status status =
          job.call == Job::Call::push ? goss_push(tensor, data)
          : job.call == Job::Call::without_tensor
              ? goss_comm_allreduce(comm.get(), data, data, job.count, GOSS_FLOAT32, GOSS_MEAN, "identity")
          : moves                          ? goss_mix(tensor, data)
          : is_sharded                     ? goss_reduce_scatter(tensor, data, 0, shard.data(), GOSS_MEAN)
          : job.call == Job::Call::average ? goss_average(1, &tensor, &data, &mine, nullptr)
                                           : goss_allreduce(tensor, data, GOSS_MEAN);
      if (status != GOSS_ERR_NUMERIC) {
        check(status);
        continue;
      }
      outcome.refused[static_cast<std::size_t>(rank.number())].push_back(step);
      outcome.error = goss_last_error();
      CHECK((std::pair(values, shard) == before));
    }
    std::array<char, GOSS_REPORT_BYTES> text{};
    check(goss_comm_report(comm.get(), GOSS_JSON, text.data(), text.size()));
    reports.insert(text.data());
    check(goss_comm_report(comm.get(), GOSS_TEXT, text.data(), text.size()));
    outcome.text = text.data();
    goss_tensor_destroy(tensor);
  });
  CHECK(reports.size() == 1);
  outcome.report = json::parse(*reports.begin());
  outcome.warnings = captured.text();
  return outcome;
}

bool has(const std::string& text, std::string_view words) {
  return text.find(words) != std::string::npos;
}

doctest::Approx about(double value, double share) {
  return doctest::Approx(value).epsilon(share).scale(0);
}

const std::array<simulation::Cluster, 5> kClusters{
    {{.ranks = 2}, {.ranks = 3, .ranks_per_host = 3}, {.ranks = 5}, {.ranks = 8, .ranks_per_host = 2}, {.ranks = 40}}};

}  // namespace

TEST_CASE("the report names a rank that is 1.5 times as slow, and the time that it costs") {
  for (const simulation::Cluster& cluster : kClusters) {
    for (const bool has_barrier : {false, true}) {
      CAPTURE(cluster.ranks);
      const Outcome outcome = run({.cluster = cluster,
                                   .seconds = [](int rank, int) { return rank == 1 ? 1.2 : 0.8; },
                                   .has_barrier = has_barrier});
      CHECK(outcome.report["slowest_rank"]["rank"] == 1);
      CHECK(outcome.report["slowest_rank"]["late_seconds"].get<double>() == about(0.4, 0.15));
      CHECK(outcome.report["waiting_share"].get<double>() == about((cluster.ranks - 1.0) / cluster.ranks / 3, 0.05));
      CHECK(has(outcome.text, "rank 1 on " + host_name() + " comes "));
    }
  }
}

TEST_CASE("one long pause, scatter and unlike values cause no alarm") {
  for (const simulation::Cluster& cluster : kClusters) {
    CAPTURE(cluster.ranks);
    const Outcome outcome =
        run({.cluster = cluster,
             .steps = 40,
             .seconds = [](int rank, int step) { return rank == 0 && step == 9 ? 20 : 0.8 + (rank + step) % 2 * 0.3; },
             .scale = [](int rank,
                         int step) { return rank == 0       ? (step == 5 ? 3000.0F : 8.0F)
                                            : rank % 2 == 0 ? 0.0F
                                                            : 1.0F; }});
    CHECK(outcome.report["advice"].empty());
    CHECK(outcome.warnings.empty());
  }
}

TEST_CASE("the report has the rate of the links, the bytes of a ring, and the advice that follows") {
  const simulation::Cluster slow{.ranks = 4, .link = {1e-3, 12.5e6}};
  const Job job{.cluster = slow, .count = 1 << 18, .steps = 6, .seconds = [](int, int) { return 0.2; }};
  const double ring = 6 * 1.5 * 4 * (1 << 18);
  const Outcome dense = run(job);
  CHECK(dense.report["slowest_link"]["bytes_per_second"].get<double>() == about(12.5e6, 0.1));
  CHECK(dense.report["bytes_sent"].get<double>() == about(ring, 0.01));
  CHECK(dense.report["bytes_saved"] == 0);
  CHECK(has(dense.text, "Take codec=int8"));

  Job compressed = job;
  compressed.config = "codec=int8";
  const Outcome lossy = run(compressed);
  CHECK(lossy.report["bytes_saved"].get<double>() == about(0.75 * ring, 0.02));
  CHECK(lossy.report["advice"].empty());
}

TEST_CASE("the report names the rank that is slow now, and has the recent waiting beside the total") {
  for (const simulation::Cluster& cluster : std::span(kClusters).first(3)) {
    CAPTURE(cluster.ranks);
    const auto slow_until = [&](int last) {
      return [=](int rank, int step) { return rank == (step < last ? 0 : 1) ? (step < last ? 3.0 : 1.2) : 0.8; };
    };
    const Outcome moved = run({.cluster = cluster, .count = 64, .steps = 160, .seconds = slow_until(60)});
    CHECK(moved.report["slowest_rank"]["rank"] == 1);
    CHECK(moved.report["slowest_rank"]["late_seconds"].get<double>() == about(0.4, 0.02));
    const double others = (cluster.ranks - 1.0) / cluster.ranks;
    CHECK(moved.report["recent"]["waiting_share"].get<double>() == about(others / 3, 0.02));
    CHECK(moved.report["waiting_share"].get<double>() == about(others * (59 * 2.2 + 40) / (59 * 3 + 120), 0.02));
    CHECK(moved.report["recent"]["seconds"].get<double>() == about(60, 0.15));
  }
}

TEST_CASE("the report names a slow rank although no tensor and no size outlasts a step") {
  for (const bool has_tensors : {false, true}) {
    CAPTURE(has_tensors);
    simulation::World({.ranks = 3}).run([&](simulation::Rank& rank) {
      const simulation::Comm comm = rank.connect("");
      std::vector<float> values(200);
      for (std::size_t count = 100; count < values.size(); ++count) {
        rank.compute(rank.number() == 1 ? 1.5 : 1);
        goss_tensor* tensor = nullptr;
        if (has_tensors) check(goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 1, &count, nullptr, &tensor));
        if (has_tensors) rank.compute(rank.number() == 1 ? 1.5 : 1);
        check(has_tensors
                  ? goss_allreduce(tensor, values.data(), GOSS_SUM)
                  : goss_comm_allreduce(comm.get(), values.data(), values.data(), count, GOSS_FLOAT32, GOSS_SUM, ""));
        goss_tensor_destroy(tensor);
      }
      json report = report_of(comm.get());
      CHECK(report["recent"]["seconds"] > 0);
      CHECK(report["slowest_rank"]["rank"] == 1);
    });
  }
}

TEST_CASE("under period= a rank that leaves out nearly all steps says so once, and a rank of half the speed does not") {
  const CapturedStderr captured;
  simulation::World({.ranks = 3}).run([](simulation::Rank& rank) {
    const simulation::Comm comm = rank.connect("mixing=mean every=12 period=12");
    std::vector<float> model(64);
    const std::size_t count = model.size();
    goss_tensor* tensor = nullptr;
    check(goss_tensor_create(comm.get(), "w", GOSS_FLOAT32, 1, &count, nullptr, &tensor));
    for (std::uint64_t steps = 0; steps < 120; check(goss_mix_steps(tensor, &steps))) {
      rank.compute(std::array{1, 2, 12}.at(static_cast<std::size_t>(rank.number())));
      check(goss_mix(tensor, model.data()));
    }
    goss_tensor_destroy(tensor);
  });
  const std::string said = captured.text();
  CHECK(said.starts_with("gossamer[2] warn: under period=12 this rank makes less than a fifth"));
  CHECK(std::ranges::count(said, '\n') == 1);
}

TEST_CASE("a change that meets all ranks blames none, whenever it comes") {
  for (int change = 20; change < 60; change += 7) {
    CAPTURE(change);
    const auto slow_down = [&](simulation::Rank& rank, goss_comm*, int step) {
      if (step == change) rank.set_link_rate(1e4);
    };
    CHECK_FALSE(run({.count = 256, .steps = 60, .seconds = [](int, int) { return 0.1; }, .before_step = slow_down})
                    .report.contains("slowest_rank"));
    const auto longer = [&](int, int step) { return step < change ? 0.02 : 0.2; };
    CHECK_FALSE(run({.count = 256, .steps = 60, .seconds = longer}).report.contains("slowest_rank"));
  }
}

TEST_CASE("a later report has the present rate of a link that has become slower or faster") {
  for (const auto& rates : {std::pair(25e6, 1.25e6), std::pair(1.25e6, 25e6)}) {
    const auto change_after_report = [&](simulation::Rank& rank, goss_comm* comm, int step) {
      if (step != 10) return;
      CHECK(report_of(comm)["slowest_link"]["bytes_per_second"].get<double>() == about(rates.first, 0.15));
      rank.set_link_rate(rates.second);
    };
    const Outcome outcome =
        run({.cluster = {.ranks = 3, .link = {1e-3, rates.first}}, .before_step = change_after_report});
    CHECK(outcome.report["slowest_link"]["bytes_per_second"].get<double>() == about(rates.second, 0.15));
  }
}

TEST_CASE("the report has the latency, and advises no codec against it") {
  const Outcome far = run({.cluster = {.ranks = 4, .link = {0.1, 12.5e6}}, .seconds = [](int, int) { return 0.1; }});
  CHECK(far.report["farthest_link"]["round_trip_seconds"].get<double>() == about(0.2, 0.01));
  CHECK(has(far.text, "latency:      up to 200 ms"));
  REQUIRE(far.report["advice"].size() == 1);
  CHECK(has(far.text, "round trips of 200 ms"));
  CHECK(has(far.text, "Take outer steps."));
}

TEST_CASE("the report names encrypt=off only where encryption limits the job") {
  const auto advice = [](double waiting_seconds, double tls_seconds) {
    Report report;
    report.recent = {.seconds = 10, .waiting_seconds = waiting_seconds, .tls_seconds = tls_seconds};
    return advice_on(report, Config::parse(""));
  };
  REQUIRE(advice(8, 3).size() == 1);
  CHECK(has(advice(8, 3).front(), "encryption takes 30 % of the time"));
  CHECK(has(advice(8, 3).front(), "take encrypt=off"));
  CHECK(advice(8, 0.5).empty());  // A slow link limits this job.
  CHECK(advice(0.1, 3).empty());  // Computing hides the calls.
}

TEST_CASE("advice on a slow link can be followed, and then shortens the wait") {
  struct Case {
    Job::Call call;
    std::string config;
    std::string advice;
    std::string followed;
    std::size_t count = 1 << 14;
  };
  using enum Job::Call;
  const std::vector<Case> cases = {
      {all_reduce, "", "Take codec=int8, which sends one byte for each value.", "codec=int8"},
      {reduce_scatter, "", "Take codec=int8, which sends one byte for each value.", "codec=int8"},
      {all_reduce, "", "time. Take codec=int8 and min_compress=0,", "codec=int8 min_compress=0", 1000},
      {all_reduce, "codec=int8", "time. Take min_compress=0,", "codec=int8 min_compress=0", 1000},
      {mix, "", "time. Raise every=.", "every=4"},
      {mix, "mixing=average every=2", "time. Raise every=.", "mixing=average every=8"},
      {mix, "topology=exponential", "time. Raise every=.", "topology=exponential every=4"},
      {mix, "mixing=choco:gamma=0.5", "value, or raise every=.", "mixing=choco:gamma=0.5 codec=int8"},
      {mix, "mixing=mean every=2 codec=int8", "time. Raise every=, or hide the exchange by late=.",
       "mixing=mean every=4 codec=int8 late=1"},
      {mix, "mixing=average every=2 every_from=2 period=9",
       "time. Raise every=, every_from= and period= by one factor.", "mixing=average every=8 every_from=8 period=36"},
      {mix, "mixing=mean codec=int8 late=1", "time. Raise every= and late=.", "mixing=mean codec=int8 every=4 late=4"}};
  for (const Case& each : cases) {
    Job job{.cluster = {.ranks = 4, .link = {1e-5, 25.0 * static_cast<double>(each.count)}},
            .config = each.config,
            .count = each.count,
            .steps = 40,
            .seconds = [](int, int) { return 0.02; },
            .call = each.call};
    const Outcome before = run(job);
    INFO(each.config, "\n", before.text);
    CHECK(has(before.text, each.advice));
    CHECK(has(before.text, "slowest link") == !has(each.config, "exponential"));
    job.config = each.followed;
    CHECK(run(job).report["seconds"].get<double>() < 0.95 * before.report["seconds"].get<double>());
  }
}

TEST_CASE("a program that does not wait for its full links gets no advice") {
  const Outcome outcome = run({.cluster = {.ranks = 4, .link = {1e-5, 3e4}}, .call = Job::Call::push});
  CHECK(outcome.report["bytes_sent"].get<double>() / 3e4 > 0.25 * outcome.report["seconds"].get<double>());
  CHECK(outcome.report["advice"].empty());
}

TEST_CASE("beside non-blocking calls, the waiting and the lateness are no longer than the program's waits") {
  for (const bool waits_in_other_thread : {false, true}) {
    constexpr int kSteps = 8;
    ThreadGroup group(2);
    std::array<double, 2> blocked{};
    double longest = 0;
    json report;
    run_ranks(2, [&](int rank) {
      const CommHandle comm = make_comm(group, rank, "transport=inproc");
      const TensorHandle tensor = make_tensor(comm.get(), "w", {1}, "");
      float value = 1;
      for (int step = 0; step < kSteps; ++step) {
        goss_request* request = nullptr;
        check(goss_iallreduce(tensor.get(), &value, GOSS_MEAN, &request));
        const auto wait = [&] { goss_wait(&request); };
        std::jthread other = waits_in_other_thread ? std::jthread(wait) : std::jthread();
        std::this_thread::sleep_for(std::chrono::milliseconds(rank == 1 ? 45 : 30));
        const auto start = std::chrono::steady_clock::now();
        waits_in_other_thread ? other.join() : wait();
        const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
        blocked[static_cast<std::size_t>(rank)] += seconds;
        if (rank == 0) longest = std::max(longest, seconds);
      }
      const json own = report_of(comm.get());
      if (rank == 0) report = own;
    });
    CHECK(report["waiting_is_upper_bound"] == waits_in_other_thread);
    if (waits_in_other_thread) continue;
    CHECK(report["waiting_share"].get<double>() * report["seconds"].get<double>() <= (blocked[0] + blocked[1]) / 2);
    if (report.contains("slowest_rank") && report["slowest_rank"]["rank"] == 1)
      CHECK(report["slowest_rank"]["late_seconds"].get<double>() <= longest * 1.01);
  }
}

TEST_CASE("the report names the link that leaves a rack") {
  const Outcome outcome =
      run({.cluster = {.ranks = 4, .hosts_per_rack = 2, .uplink_bytes_per_second = 1e8}, .steps = 2});
  const json& link = outcome.report["slowest_link"];
  CHECK(link["from_rank"].get<int>() / 2 != link["to_rank"].get<int>() / 2);
  CHECK(has(outcome.text, "Check the network of both hosts"));
}

TEST_CASE("a rank whose values are 100 times as large warns once, and is in the report") {
  for (const simulation::Cluster& cluster : kClusters) {
    for (const Job::Call call : {Job::Call::all_reduce, Job::Call::average, Job::Call::mix}) {
      CAPTURE(cluster.ranks);
      CAPTURE(call);
      const Outcome outcome =
          run({.cluster = cluster,
               .config = call == Job::Call::mix ? "mixing=mean every=2 outer=nesterov" : "codec=int8",
               .steps = 24,
               .scale = [](int rank, int) { return rank == 1 ? 1.0F : 0.01F; },
               .call = call});
      CAPTURE(outcome.warnings);
      CHECK(outcome.report["largest_rank"]["rank"] == 1);
      CHECK(outcome.report["largest_rank"]["times"].get<double>() == about(100, 0.5));
      CHECK(has(outcome.warnings, "the values of rank 1 on " + host_name()));
      CHECK(std::ranges::count(outcome.warnings, '\n') == 1);
    }
  }
}

TEST_CASE("values that blow up in a single call warn, and max_norm_ratio refuses that call on all ranks") {
  for (const simulation::Cluster& cluster : kClusters) {
    for (const Job::Call call : {Job::Call::all_reduce, Job::Call::average}) {
      for (const std::size_t count : {std::size_t{1}, std::size_t{4099}}) {
        CAPTURE(cluster.ranks);
        CAPTURE(call);
        CAPTURE(count);
        Job job{.cluster = cluster,
                .config = "codec=int8",
                .count = count,
                .steps = 25,
                .scale = [](int rank, int step) { return rank == 1 && step == 22 ? 1e30F : 1.0F; },
                .call = call};
        CHECK(has(run(job).warnings, "the values of rank 1 "));
        job.config += " max_norm_ratio=1000";
        const Outcome refused = run(job);
        for (const std::vector<int>& steps : refused.refused) CHECK(steps == std::vector{22});
        CHECK(has(refused.error, "the input of rank 1 to 'w'"));
      }
    }
  }
}

TEST_CASE("a single value that blows up is found in its outer step, and within 68 calls of other kinds") {
  for (const Job::Call call : {Job::Call::all_reduce, Job::Call::average, Job::Call::reduce_scatter}) {
    CAPTURE(call);
    CHECK(has(run({.count = 1 << 14, .steps = 69, .call = call, .spike_from = 20}).warnings, "the values of rank 1 "));
  }
  const Job outer{.config = "mixing=mean outer=nesterov", .steps = 6, .call = Job::Call::mix, .spike_from = 5};
  CHECK(has(run(outer).warnings, "rank 1 has moved"));
}

TEST_CASE("max_norm_ratio refuses a reduce-scatter for a single value, and leaves the shard as it was") {
  for (const int ranks_per_host : {1, 2, 4}) {
    for (const std::string codec : {"identity", "int8"}) {
      for (const std::size_t count : {std::size_t{4096}, std::size_t{1} << 17}) {
        INFO(ranks_per_host, " ranks on a host, ", codec, ", ", count, " values");
        const Outcome outcome = run({.cluster = {.ranks = 4, .ranks_per_host = ranks_per_host},
                                     .config = "max_norm_ratio=1000 codec=" + codec,
                                     .count = count,
                                     .steps = 4,
                                     .scale = [](int rank, int step) { return rank == 2 && step == 1 ? 1e9F : 1.0F; },
                                     .call = Job::Call::reduce_scatter,
                                     .spike_from = 3});
        for (const std::vector<int>& steps : outcome.refused) CHECK(steps == std::vector{1, 3});
        CHECK(has(outcome.error, "the input of rank 1 to 'w'"));
      }
    }
  }
}

TEST_CASE("max_norm_ratio refuses or heals each kind of call, or else says that it cannot") {
  using enum Job::Call;
  const std::vector<std::pair<Job::Call, std::string>> unguarded = {{without_tensor, ""},
                                                                    {push, ""},
                                                                    {push, "mixing=pairwise"},
                                                                    {mix, ""},
                                                                    {mix, "mixing=choco:gamma=0.5 codec=int8"}};
  const std::vector<std::pair<Job::Call, std::string>> guarded = {
      {all_reduce, "granularity=bundle"},
      {all_reduce, "granularity=model codec=int8"},
      {all_reduce, "codec=topk"},
      {average, ""},
      {mix, "mixing=mean"},
      {mix, "mixing=mean codec=int8"},
      {mix, "mixing=mean codec=int8 granularity=model"},
      {mix, "mixing=mean outer=nesterov"},
      {mix, "mixing=mean outer=adaptive codec=int4"},
      {mix, "mixing=mean every=2 fragments=2"},
      {mix, "mixing=mean every=2 fragments=2 late=1 outer=adaptive"}};
  for (const int ranks_per_host : {1, 2, 4}) {
    for (const bool is_guarded : {false, true}) {
      for (const auto& each : is_guarded ? guarded : unguarded) {
        const Job job{.cluster = {.ranks = 4, .ranks_per_host = ranks_per_host},
                      .config = "max_norm_ratio=1000 " + each.second,
                      .steps = 12,
                      .scale = [](int rank, int step) { return rank == 1 && step == 6 ? 1e9F : 1.0F; },
                      .call = each.first};
        INFO(ranks_per_host, " ranks on a host, ", each.second);
        const bool is_plain = each.first == without_tensor;
        if (!is_guarded && !is_plain) {
          CHECK_THROWS_WITH(run(job), doctest::Contains("max_norm_ratio= cannot guard"));
          continue;
        }
        const Outcome outcome = run(job);
        INFO(outcome.warnings, outcome.error);
        const bool has_deltas = each.first == mix && each.second != "mixing=mean";
        CHECK(has(outcome.error, "max_norm_ratio is") == (is_guarded && !has_deltas));
        CHECK(has(outcome.warnings, "are dropped") == (is_guarded && has_deltas));
        CHECK(has(outcome.warnings, "max_norm_ratio=1000 does not guard") == is_plain);
        CHECK(outcome.warnings.find("does not guard") == outcome.warnings.rfind("does not guard"));
      }
    }
  }
}

TEST_CASE("two ranks that blow up together do not hide each other, and all ranks together are no outliers") {
  Job job{.config = "max_norm_ratio=50",
          .scale = [](int rank, int step) { return rank < 2 && step == 7 ? 1e30F : 1.0F; }};
  CHECK(run(job).refused.back() == std::vector{7});
  job.scale = [](int, int step) { return step < 7 ? 1.0F : 65536.0F; };
  CHECK(run(job).refused.back().empty());
}

TEST_CASE("values that grow on all ranks, and the weights of an average, blame no rank") {
  const auto growing = [](int rank, int step) {
    return std::exp2(static_cast<float>(2 * std::max(step - 17, 0) + rank));
  };
  CHECK(run({.steps = 50, .scale = growing}).warnings.empty());
  const Outcome weighted = run(
      {.config = "granularity=model codec=int8 max_norm_ratio=50", .call = Job::Call::average, .first_weight = 1e4});
  CHECK(weighted.refused.front().empty());
}

TEST_CASE("under report= a rank that leaves alone does not keep the others until the timeout") {
  const CapturedStderr captured;
  simulation::World({.ranks = 3}).run([](simulation::Rank& rank) {
    const simulation::Comm comm = rank.connect("report=stderr timeout=1000");
    float value = 1;
    const auto sum = [&] {
      return goss_comm_allreduce(comm.get(), &value, &value, 1, GOSS_FLOAT32, GOSS_SUM, nullptr);
    };
    check(sum());
    if (rank.number() == 0) return;
    CHECK(sum() != GOSS_OK);
    CHECK(rank.now() < 30);
  });
  CHECK(has(captured.text(), "the figures are of this rank alone"));
}

TEST_CASE("n ranks with unrelated changes have the agreement 1/n") {
  for (const std::string outer : {"none", "nesterov", "adaptive"}) {
    CAPTURE(outer);
    const Outcome outcome =
        run({.config = "mixing=mean every=4 codec=int8 outer=" + outer, .count = 1 << 17, .call = Job::Call::mix});
    const json& step = outcome.report.at("outer");
    CHECK(step["agreement"].get<double>() == about(0.25, 0.25));
    CHECK(step["change"].get<double>() == about(std::sqrt(4.0 / 4) / 100, 0.15));
    CHECK(step.contains("gains") == (outer == "adaptive"));
  }
}

TEST_CASE("under report= rank 0 writes one report at the end") {
  const Outcome printed = run({.config = "report=stderr"});
  CHECK(printed.warnings.starts_with("Gossamer's report: 4 ranks on 4 hosts"));
  CHECK(printed.warnings.rfind("Gossamer's report") == 0);

  const auto path = std::filesystem::temp_directory_path() / ("report-" + std::to_string(getpid()) + ".json");
  CHECK(run({.config = "report=" + path.string()}).warnings.empty());
  CHECK(json::parse(std::ifstream(path))["steps"] == 20);
  std::filesystem::remove(path);

  const std::string warnings = run({.config = "report=/nowhere/run.json"}).warnings;
  CHECK(has(warnings, "cannot write /nowhere/run.json"));
  CHECK(has(warnings, "Gossamer's report"));
}

}  // namespace gossamer::test::report
