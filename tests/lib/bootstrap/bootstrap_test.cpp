#include "lib/bootstrap/bootstrap.hpp"

#include <doctest/doctest.h>
#include <unistd.h>

#include <cstring>

#include "tests/support/tree_ranks.hpp"

namespace gossamer::test::bootstrap_test {
namespace {

template <typename Function>
Error error_of(Function function) {
  try {
    function();
  } catch (const Error& error) {
    return error;
  }
  return Error(Status::ok, "no error");
}

TEST_CASE("env bootstrap: every rank gets all blobs in rank order") {
  for (int size : {1, 2, 3, 8}) {
    CAPTURE(size);
    const ReservedPort port;
    const auto outcomes = run_processes(size, kHangSeconds, [&](int rank, ForkedRanks&) {
      set_ranks(rank, size, port, rank % 2 == 0 ? "127.0.0.1" : "localhost");
      return exchange_twice(*meet_within(kPatienceSeconds), 300'000);
    });
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("env bootstrap: ranks wait for a rank 0 that starts last") {
  const ReservedPort port;
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks&) {
    set_ranks(rank, 3, port);
    if (rank == 0) usleep(300'000);
    return exchange_twice(*meet_within(kPatienceSeconds), 1);
  });
  check_all(outcomes, Status::ok, {"ok"});
}

TEST_CASE("env bootstrap: every rank names the ranks that do not arrive") {
  const ReservedPort port;
  const auto outcomes = run_processes(2, kHangSeconds, [&](int rank, ForkedRanks&) {
    set_ranks(rank, 4, port);
    return exchange_twice(*meet_within(2), 1);
  });
  check_all(outcomes, Status::timeout,
            {"ranks 2, 3 of 4 did not arrive at 127.0.0.1:" + std::to_string(port) + " within 2 s"});
}

TEST_CASE("env bootstrap: a rank that does not find rank 0 says at which address it tried") {
  const ReservedPort port;
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    set_ranks(1, 2, port);
    return exchange_twice(*meet_within(0.3), 1);
  });
  check_all(outcomes, Status::timeout,
            {"rank 0 at 127.0.0.1:" + std::to_string(port) + " did not answer within 0.3 s", "Connection refused"});
}

TEST_CASE("env bootstrap: if the port of rank 0 is taken, the sentence says so and how to choose another") {
  const Fd taken = listen_on(0);
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    set_ranks(0, 2, local_port(taken));
    return exchange_twice(*meet_within(kPatienceSeconds), 1);
  });
  check_all(outcomes, Status::system,
            {"port " + std::to_string(local_port(taken)), "is taken (Address already in use)", "set GOSSAMER_PORT"});
}

TEST_CASE("rank 0 takes the port of port= instead of MASTER_PORT") {
  const Fd taken = listen_on(0);
  const std::uint16_t port = local_port(taken);
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    set_ranks(0, 2, static_cast<std::uint16_t>(port - 1));
    EnvBootstrapOptions options;
    options.port = std::to_string(port);
    return exchange_twice(*env_bootstrap(options), 1);
  });
  check_all(outcomes, Status::system, {"port " + std::to_string(port), "is taken", "set GOSSAMER_PORT"});
}

TEST_CASE("a rank that dies between exchanges is named on all ranks") {
  const ReservedPort port;
  auto outcomes = run_processes(4, kHangSeconds, [&](int rank, ForkedRanks&) -> std::string {
    set_ranks(rank, 4, port);
    const std::unique_ptr<Bootstrap> bootstrap = meet_within(kPatienceSeconds);
    bootstrap->allgather(blob_of(rank, 8));
    if (rank == 2) kill(getpid(), SIGKILL);
    bootstrap->allgather(blob_of(rank, 8));
    return "nothing noticed";
  });
  CHECK(outcomes[2].signal == SIGKILL);
  outcomes.erase(outcomes.begin() + 2);
  check_all(outcomes, Status::peer, {"rank 2", "before exchange 2"});
}

TEST_CASE("when rank 0 dies, all other ranks name it") {
  const ReservedPort port;
  auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks&) -> std::string {
    set_ranks(rank, 3, port);
    const std::unique_ptr<Bootstrap> bootstrap = meet_within(kPatienceSeconds);
    if (rank == 0) kill(getpid(), SIGKILL);
    bootstrap->allgather(blob_of(rank, 8));
    return "nothing noticed";
  });
  outcomes.erase(outcomes.begin());
  check_all(outcomes, Status::peer, {"rank 0 at 127.0.0.1:" + std::to_string(port)});
}

TEST_CASE("a rank that stays away from an exchange is named on all ranks that wait") {
  const ReservedPort port;
  auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
    set_ranks(rank, 3, port);
    const std::unique_ptr<Bootstrap> bootstrap = meet_within(3);
    const Error error = rank == 1 ? Error(Status::ok, "") : error_of([&] { bootstrap->allgather(blob_of(rank, 8)); });
    team.barrier();
    if (rank != 1) throw Error(error);
    return "slept";
  });
  CHECK(outcomes[1].said == "slept");
  outcomes.erase(outcomes.begin() + 1);
  check_all(outcomes, Status::timeout, {"rank 1 of 3 did not take part in exchange 1", "within 3 s"});
}

TEST_CASE("in a tree every rank names the ranks that do not arrive") {
  const ReservedPort port;
  const auto outcomes = run_processes(
      12, kHangSeconds, [&](int rank, ForkedRanks&) { return exchange_twice(*meet_in_tree(rank, 14, port, 3), 1); });
  check_all(outcomes, Status::timeout, {"ranks 12, 13 of 14 did not arrive at 127.0.0.1:" + std::to_string(port)});
}

TEST_CASE("in a tree a rank that stays away from an exchange is named on all ranks, also on those below it") {
  constexpr int kRanks = 16;
  for (const Position position : {Position::inner, Position::leaf}) {
    const ReservedPort port;
    const auto outcomes = run_processes(kRanks, kHangSeconds, [&](int rank, ForkedRanks& team) -> std::string {
      const std::size_t before = sockets_of(getpid()).size();
      const std::unique_ptr<Bootstrap> bootstrap = meet_in_tree(rank, kRanks, port, 3);
      const int absent = rank_at(position, team, rank, before);
      const Error error =
          rank == absent ? Error(Status::ok, "") : error_of([&] { bootstrap->allgather(blob_of(rank, 8)); });
      team.barrier();
      const std::string expected =
          sentence("rank ", absent, " of 16 did not take part in exchange 1 of the bootstrap within 3 s");
      return rank == absent || (error.status() == Status::timeout && error.what() == expected) ? "right" : error.what();
    });
    check_all(outcomes, Status::ok, {"right"});
  }
}

TEST_CASE("blobs of different sizes are refused on all ranks") {
  const ReservedPort port;
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks&) -> std::string {
    set_ranks(rank, 3, port);
    meet_within(kPatienceSeconds)->allgather(blob_of(rank, rank == 2 ? 9 : 8));
    return "nothing noticed";
  });
  check_all(outcomes, Status::mismatch, {"rank 2", "9 bytes", "rank 0 8"});
}

TEST_CASE("rank and size come from RANK and WORLD_SIZE or else from the variables of a launcher") {
  struct Case {
    Variables variables;
    Status status;
    std::string text;  // "0 of 1" for rank and size, or a part of the error
  };
  const std::vector<Case> cases = {
      {{}, Status::argument, "RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT"},
      {{{"RANK", "0"}}, Status::argument, "RANK is set in the environment, but not WORLD_SIZE"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "1"}}, Status::ok, "0 of 1"},
      {{{"RANK", "7"}, {"PMI_RANK", "0"}, {"PMI_SIZE", "1"}}, Status::ok, "0 of 1"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "1"}, {"PMI_RANK", "3"}, {"PMI_SIZE", "4"}}, Status::ok, "0 of 1"},
      {{{"OMPI_COMM_WORLD_RANK", "0"}, {"OMPI_COMM_WORLD_SIZE", "1"}}, Status::ok, "0 of 1"},
      {{{"SLURM_PROCID", "0"}, {"SLURM_NTASKS", "1"}}, Status::ok, "0 of 1"},
      {{{"RANK", "1x"}, {"WORLD_SIZE", "2"}}, Status::argument, "RANK=1x"},
      {{{"RANK", ""}, {"WORLD_SIZE", "2"}}, Status::argument, "RANK="},
      {{{"RANK", "-1"}, {"WORLD_SIZE", "2"}}, Status::argument, "RANK=-1"},
      {{{"RANK", "2"}, {"WORLD_SIZE", "2"}}, Status::argument, "not an integer from 0 to 1"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "0"}}, Status::argument, "WORLD_SIZE=0"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "2"}, {"MASTER_PORT", "1"}}, Status::argument, "MASTER_ADDR is not set"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "2"}, {"MASTER_ADDR", "x"}}, Status::argument, "MASTER_PORT is not set"},
      {{{"RANK", "0"}, {"WORLD_SIZE", "2"}, {"MASTER_ADDR", "x"}, {"MASTER_PORT", "65536"}},
       Status::argument,
       "MASTER_PORT=65536"},
  };
  for (const Case& expected : cases) {
    CAPTURE(expected.text);
    const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
      set_variables(expected.variables);
      const std::unique_ptr<Bootstrap> bootstrap = meet_within(1);
      return sentence(bootstrap->rank(), " of ", bootstrap->size());
    });
    check_all(outcomes, expected.status, {expected.text});
  }
}

int fill_by_rank(void* context, const void* mine, void* all, size_t bytes) {
  const int size = *static_cast<int*>(context);
  for (int rank = 0; rank < size; ++rank) {
    std::memcpy(static_cast<char*>(all) + static_cast<std::size_t>(rank) * bytes, mine, bytes);
  }
  return 0;
}

int refuse(void*, const void*, void*, size_t) {
  return 42;
}

TEST_CASE("callback bootstrap: the caller's function gets the blob and its size") {
  int size = 3;
  const auto bootstrap = callback_bootstrap({1, size, fill_by_rank, &size});
  CHECK(bootstrap->rank() == 1);
  CHECK(bootstrap->size() == 3);
  const std::vector<std::byte> mine = blob_of(1, 5);
  const std::vector<std::byte> all = bootstrap->allgather(mine);
  REQUIRE(all.size() == 15);
  for (std::size_t i = 0; i < all.size(); ++i) CHECK(all[i] == mine[i % 5]);
}

TEST_CASE("callback bootstrap: bad arguments are refused, and a failure of the caller's function is thrown") {
  int size = 2;
  for (const auto& [rank, ranks] : {std::pair{-1, 0}, std::pair{0, 0}, std::pair{2, 2}, std::pair{-1, 2}}) {
    const Error error = error_of([&] { callback_bootstrap({rank, ranks, fill_by_rank, &size}); });
    CHECK(error.status() == Status::argument);
    CHECK(std::string(error.what()).find(sentence("rank ", rank, " of ", ranks)) != std::string::npos);
  }
  const Error missing = error_of([&] { callback_bootstrap({0, 2, nullptr, &size}); });
  CHECK(missing.status() == Status::argument);
  CHECK(std::string(missing.what()).find("NULL") != std::string::npos);

  const Error failed = error_of([&] { callback_bootstrap({0, 2, refuse, nullptr})->allgather(blob_of(0, 4)); });
  CHECK(failed.status() == Status::system);
  CHECK(std::string(failed.what()).find("returned 42") != std::string::npos);
}

}  // namespace
}  // namespace gossamer::test::bootstrap_test
