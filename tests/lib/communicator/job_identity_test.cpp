// Which processes are ranks of one job, by the variables that their launchers set.
#include <doctest/doctest.h>
#include <unistd.h>

#include <functional>

#include "lib/config/config.hpp"
#include "tests/support/env_ranks.hpp"
#include "tests/support/skip.hpp"

namespace gossamer::test::job_identity_test {
namespace {

/// The variables of a launcher: the names of those for rank and size, and those that name the job.
struct Launch {
  const char* rank = "RANK";
  const char* size = "WORLD_SIZE";
  Variables job;

  void set(int number, std::uint16_t port) const {
    Variables variables = {{rank, std::to_string(number)},
                           {size, "2"},
                           {"MASTER_ADDR", "127.0.0.1"},
                           {"MASTER_PORT", std::to_string(port)}};
    variables.insert(variables.end(), job.begin(), job.end());
    set_variables(variables);
  }
};

/// Runs ours(rank, port) as ranks 0 and 1 of a job, and other(port) as rank 1 of another job on the same port. Rank 1
/// of the first job starts when that of the other job has ended.
std::vector<Outcome> meet_beside(const std::function<std::string(int, std::uint16_t)>& ours,
                                 const std::function<std::string(std::uint16_t)>& other) {
  const ReservedPort port;
  const Gate gate;
  return run_processes(3, kHangSeconds, [&](int process, ForkedRanks&) {
    if (process == 1) gate.pass();
    if (process < 2) return ours(process, port);
    try {
      std::string said = other(port);
      gate.open();
      return said;
    } catch (const Error&) {
      gate.open();
      throw;
    }
  });
}

void check_refused(const std::vector<Outcome>& outcomes, const std::vector<std::string>& parts) {
  check(outcomes[0], Status::ok, {"ok"});
  check(outcomes[1], Status::ok, {"ok"});
  check(outcomes[2], Status::mismatch, parts);
}

TEST_CASE("a rank of another job is told which job has the port, and that job starts undisturbed") {
  struct Case {
    Launch ours;
    Variables theirs;
    std::vector<std::string> parts;
  };
  const std::vector<Case> cases = {
      {{.job = {{"SLURM_JOB_ID", "4711"}}},
       {{"SLURM_JOB_ID", "4712"}},
       {"belongs to job 4711 ", "is of job 4712 ", "(SLURM_JOB_ID)", "GOSSAMER_JOB"}},
      {{.job = {{"SLURM_JOB_ID", "4711"}}}, {}, {"job 4711 ", "without a name"}},
      {{.job = {{"TORCHELASTIC_RUN_ID", "a"}, {"SLURM_JOB_ID", "1"}}},
       {{"TORCHELASTIC_RUN_ID", "b"}, {"SLURM_JOB_ID", "1"}},
       {"job a ", "job b ", "(TORCHELASTIC_RUN_ID)"}},
      {{.job = {{"TORCHELASTIC_RUN_ID", "none"}, {"SLURM_JOB_ID", "1"}}},
       {{"TORCHELASTIC_RUN_ID", "none"}, {"SLURM_JOB_ID", "2"}},
       {"job 1 ", "job 2 "}},
      {{.job = {{"PMIX_NAMESPACE", "a"}}}, {{"PMIX_NAMESPACE", "b"}}, {"job a ", "job b ", "(PMIX_NAMESPACE)"}},
      // Two mpiruns, or two sruns, in one Slurm allocation.
      {{"OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", {{"PMIX_NAMESPACE", "a"}, {"SLURM_JOB_ID", "1"}}},
       {{"PMIX_NAMESPACE", "b"}, {"SLURM_JOB_ID", "1"}},
       {"job a ", "job b "}},
      {{"PMI_RANK", "PMI_SIZE", {{"PMI_JOBID", "1.0"}, {"SLURM_JOB_ID", "1"}}},
       {{"PMI_JOBID", "1.1"}, {"SLURM_JOB_ID", "1"}},
       {"job 1.0 ", "job 1.1 "}},
      {{"SLURM_PROCID", "SLURM_NTASKS", {{"SLURM_JOB_ID", "1"}, {"SLURM_STEP_ID", "0"}}},
       {{"SLURM_JOB_ID", "1"}, {"SLURM_STEP_ID", "1"}},
       {"job 1.0 ", "job 1.1 ", "(SLURM_JOB_ID)"}},
  };
  for (const Case& expected : cases) {
    CAPTURE(expected.parts.front());
    const auto ours = [&](int rank, std::uint16_t port) {
      expected.ours.set(rank, port);
      return meet();
    };
    check_refused(meet_beside(ours,
                              [&](std::uint16_t port) {
                                Launch{expected.ours.rank, expected.ours.size, expected.theirs}.set(1, port);
                                return meet();
                              }),
                  expected.parts);
  }
}

std::string meet_as(const std::string& job, int rank, std::uint16_t port) {
  Launch{.job = {{"SLURM_JOB_ID", "1"}}}.set(rank, port);
  EnvBootstrapOptions options;
  options.job = job;
  return exchange_twice(*env_bootstrap(options), 1);
}

TEST_CASE("a job name from the user replaces the launcher's") {
  check_refused(meet_beside([](int rank, std::uint16_t port) { return meet_as("melt", rank, port); },
                            [](std::uint16_t port) { return meet_as("freeze", 1, port); }),
                {"job melt ", "job freeze ", "(GOSSAMER_JOB or job=)"});
}

void become_nobody() {
  if (setuid(65534) != 0) fail(Status::system, "cannot be user 65534");
}

TEST_CASE("jobs of users who share a secret are different, unless the users have named them alike") {
  if (getuid() != 0) return test::skip("only root can change its user");
  const auto meet_as_user = [](const char* job, int rank, std::uint16_t port) {
    setenv("GOSSAMER_SECRET", "known to both of the users", 1);
    return meet_as(job, rank, port);
  };
  check_refused(meet_beside([&](int rank, std::uint16_t port) { return meet_as_user("", rank, port); },
                            [&](std::uint16_t port) {
                              become_nobody();
                              return meet_as_user("", 1, port);
                            }),
                {"of user 0 ", "of user 65534 "});
  const ReservedPort port;
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks&) {
    if (rank == 1) become_nobody();
    return meet_as_user("melt", rank, port);
  });
  check_all(outcomes, Status::ok, {"ok"});
}

TEST_CASE("ranks of one job meet although some variables of their launchers differ") {
  struct Case {
    Variables first;
    Variables second;
  };
  const std::vector<Case> cases = {
      // torchrun with workers in two Slurm allocations; then one srun for each node, each with its own step and
      // namespace.
      {{{"TORCHELASTIC_RUN_ID", "a"}, {"SLURM_JOB_ID", "1"}}, {{"TORCHELASTIC_RUN_ID", "a"}, {"SLURM_JOB_ID", "2"}}},
      {{{"SLURM_JOB_ID", "1"}, {"SLURM_STEP_ID", "0"}, {"PMIX_NAMESPACE", "1.0"}},
       {{"SLURM_JOB_ID", "1"}, {"SLURM_STEP_ID", "1"}, {"PMIX_NAMESPACE", "1.1"}}},
      {{{"TORCHELASTIC_RUN_ID", "none"}}, {}},
  };
  for (const Case& expected : cases) {
    CAPTURE(expected.first.front().first);
    const ReservedPort port;
    const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks&) {
      Launch{.job = rank == 0 ? expected.first : expected.second}.set(rank, port);
      return meet();
    });
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("job and port are read from the environment, or from a configuration that may be invalid otherwise") {
  const std::string_view text = "nonsense  seed=x myjob=1\tjob=melt port=29501";
  CHECK(Config::value_of("job", text) == "melt");
  CHECK(Config::value_of("port", text) == "29501");
  CHECK(Config::value_of("job", "").empty());
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    setenv("GOSSAMER_JOB", "freeze", 1);
    return Config::value_of("job", text);
  });
  check_all(outcomes, Status::ok, {"freeze"});
  CHECK(Config::parse("job=a port=1").common() == Config::parse("job=b port=2").common());
}

TEST_CASE("the environment goes before key=value, and key==value before the environment") {
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    setenv("GOSSAMER_TIMEOUT", "4", 1);
    setenv("GOSSAMER_JOB", "freeze", 1);
    return sentence(Config::parse("timeout=7").timeout_seconds, " ", Config::parse("timeout==7").timeout_seconds, " ",
                    Config::value_of("job", "job=melt"), " ", Config::value_of("job", "job==melt"));
  });
  check_all(outcomes, Status::ok, {"4 7 freeze melt"});
}

}  // namespace
}  // namespace gossamer::test::job_identity_test
