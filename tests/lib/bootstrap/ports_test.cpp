// On which ports ranks meet where several jobs, and the stores of torch.distributed, share a host.
#include <doctest/doctest.h>
#include <sys/socket.h>

#include <algorithm>

#include "lib/bootstrap/rendezvous.hpp"
#include "tests/support/env_ranks.hpp"

namespace gossamer::test::ports_test {
namespace {

/// A rank that torchrun has started, whose agent listens on `port`.
std::string meet_under_torchrun(int rank, std::uint16_t port) {
  Variables variables = rank_variables(rank, 2, port);
  variables.emplace_back("TORCHELASTIC_USE_AGENT_STORE", "True");
  variables.emplace_back("TORCHELASTIC_RUN_ID", "none");
  set_variables(variables);
  return meet();
}

/// Ranks 0 and 1 meet on the first free one of these ports.
std::string meet_on(const std::vector<std::uint16_t>& ports, int rank, const JobName& job = {7, "job 7"},
                    double timeout_seconds = 20) {
  const Rendezvous rendezvous{.rank = rank,
                              .size = 2,
                              .job = job,
                              .address = "127.0.0.1",
                              .ports = ports,
                              .timeout_seconds = timeout_seconds,
                              .secret = Secret({}, Secret::Origin::given)};
  const Log log(rank, LogLevel::warn);
  return exchange_twice(rank == 0 ? *root_rendezvous(rendezvous, log) : *member_rendezvous(rendezvous, log), 10);
}

/// What may listen where ranks look for rank 0.
enum class Stranger { silent, closes, chats };

/// Listens as such a stranger until `over` is open. Returns "ok" if nobody has spoken first.
std::string serve(const Fd& listener, Stranger kind, const Gate& over) {
  std::vector<Fd> silent;
  while (!over.is_open()) {
    pollfd ready{listener.get(), POLLIN, 0};
    wait_for({&ready, 1}, 0.01);
    Fd socket = accept_on(listener);
    if (!socket.valid()) continue;
    if (kind == Stranger::chats) send(socket.get(), "HTTP/1.1 400 Bad Request\r\n\r\n", 28, MSG_NOSIGNAL);
    if (kind == Stranger::silent) silent.push_back(std::move(socket));
  }
  char letter = 0;
  const auto was_told = [&](const Fd& socket) { return recv(socket.get(), &letter, 1, MSG_DONTWAIT) > 0; };
  return std::ranges::any_of(silent, was_told) ? "somebody speaks to a stranger" : "ok";
}

}  // namespace

TEST_CASE("two torchruns with neighbouring ports: each job meets, and touches neither store") {
  const ReservedPort port(2);
  const Fd first = listen_on(port);
  const Fd second = listen_on(port.number(1));
  REQUIRE((first.valid() && second.valid()));
  const auto outcomes = run_processes(4, kHangSeconds, [&](int process, ForkedRanks&) {
    return meet_under_torchrun(process / 2, port.number(process % 2));
  });
  check_all(outcomes, Status::ok, {"ok"});
  CHECK(!accept_on(first).valid());
  CHECK(!accept_on(second).valid());
}

TEST_CASE("where rank 0 may choose its port, the others find it behind whatever listens on the first one") {
  for (const Stranger kind : {Stranger::silent, Stranger::closes, Stranger::chats}) {
    CAPTURE(static_cast<int>(kind));
    const Fd taken = listen_on(0);
    const ReservedPort vacant;
    const std::vector<std::uint16_t> ports = {local_port(taken), vacant};
    const Gate met;
    const auto outcomes = run_processes(3, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
      if (process == 2) return serve(taken, kind, met);
      std::string said = meet_on(ports, process);
      if (process == 1) met.open();
      return said;
    });
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("where rank 0 may choose its port, a rank that finds only another job's is told of both jobs") {
  const ReservedPort first;
  const ReservedPort second;
  const std::vector<std::uint16_t> ports = {first, second};
  const Gate refused;
  const auto outcomes = run_processes(3, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
    if (process == 1) refused.pass();
    if (process < 2) return meet_on(ports, process);
    try {
      return meet_on(ports, 1, {8, "job 8"}, 2);
    } catch (const Error&) {
      refused.open();
      throw;
    }
  });
  check(outcomes[0], Status::ok, {"ok"});
  check(outcomes[1], Status::ok, {"ok"});
  check(outcomes[2], Status::mismatch, {"belongs to job 7", "is of job 8", "GOSSAMER_JOB"});
}

TEST_CASE("a rank that meets a stranger on the only port says so, and what to set") {
  const Fd taken = listen_on(0);
  const std::uint16_t port = local_port(taken);
  for (const Stranger kind : {Stranger::silent, Stranger::closes, Stranger::chats}) {
    CAPTURE(static_cast<int>(kind));
    const Gate given_up;
    const auto outcomes = run_processes(2, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
      if (process == 0) return serve(taken, kind, given_up);
      set_ranks(1, 2, port);
      try {
        return meet(0.5);
      } catch (const Error&) {
        given_up.open();
        throw;
      }
    });
    check(outcomes[1], Status::timeout,
          {sentence("what listens at 127.0.0.1:", port, " is no Gossamer rank"), "set GOSSAMER_PORT"});
  }
}

TEST_CASE("ranks on one host need an address if their job's name may be that of several launches") {
  const auto outcomes = run_processes(1, kHangSeconds, [&](int rank, ForkedRanks&) {
    set_variables({{"PMI_RANK", std::to_string(rank)},
                   {"PMI_SIZE", "2"},
                   {"MPI_LOCALNRANKS", "2"},
                   {"SLURM_JOB_ID", sentence("test", getpid())}});
    return meet(1);
  });
  check_all(outcomes, Status::argument, {"MASTER_ADDR is not set"});
}

TEST_CASE("ranks that a launcher has started on one host need no address") {
  const std::vector<std::array<const char*, 4>> launchers = {
      {"OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", "OMPI_COMM_WORLD_LOCAL_SIZE", "PMIX_NAMESPACE"},
      {"PMI_RANK", "PMI_SIZE", "MPI_LOCALNRANKS", "PMI_JOBID"},
      {"SLURM_PROCID", "SLURM_NTASKS", "SLURM_STEP_TASKS_PER_NODE", "SLURM_JOB_ID"}};
  for (const auto& [rank_name, size, here, job] : launchers) {
    CAPTURE(here);
    const std::string name = sentence("test", getpid());
    for (const bool all_here : {true, false}) {
      const auto outcomes = run_processes(all_here ? 2 : 1, kHangSeconds, [&](int rank, ForkedRanks&) {
        set_variables({{rank_name, std::to_string(rank)}, {size, "2"}, {here, all_here ? "2" : "1"}, {job, name}});
        EnvBootstrapOptions options;
        options.way = "tcp";
        return exchange_twice(*env_bootstrap(options), 10);
      });
      check_all(outcomes, all_here ? Status::ok : Status::argument, {all_here ? "ok" : "MASTER_ADDR is not set"});
    }
  }
}

}  // namespace gossamer::test::ports_test
