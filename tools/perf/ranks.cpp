#include "tools/perf/ranks.hpp"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <barrier>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <thread>
#include <vector>

#include "base/error.hpp"
#include "base/number.hpp"
#include "net/open_files.hpp"
#include "net/socket.hpp"
#include "tools/perf/session.hpp"

namespace gossamer::tools {
namespace {

int guarded(int rank, const std::function<int()>& body) {
  try {
    return body();
  } catch (const std::exception& error) {
    std::fprintf(stderr, "gossamer: rank %d: %s\n", rank, error.what());
    return 1;
  }
}

/// The table by which ranks that are threads all-gather, and the barrier that separates writing from reading.
struct SharedTable {
  explicit SharedTable(int ranks) : gate(ranks) {}
  std::vector<std::byte> table;
  std::barrier<> gate;
};

/// One rank's context for gather_in_memory().
struct TableRank {
  SharedTable* shared;
  int rank;
  int ranks;
};

int gather_in_memory(void* context, const void* mine, void* all, std::size_t bytes) {
  const TableRank& place = *static_cast<TableRank*>(context);
  std::vector<std::byte>& table = place.shared->table;
  if (place.rank == 0) table.resize(bytes * static_cast<std::size_t>(place.ranks));
  place.shared->gate.arrive_and_wait();
  if (bytes > 0) std::memcpy(table.data() + bytes * static_cast<std::size_t>(place.rank), mine, bytes);
  place.shared->gate.arrive_and_wait();
  if (bytes > 0) std::memcpy(all, table.data(), table.size());
  place.shared->gate.arrive_and_wait();
  return 0;
}

/// Binds a free port, which no other program gets while the socket is open. SO_REUSEADDR lets rank 0 listen there.
Fd reserve_port() {
  Fd held(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_in address{};
  address.sin_family = AF_INET;
  const int on = 1;
  if (!held.valid() || bind(held.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      setsockopt(held.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0) {
    fail(Status::system, "no free port: ", std::strerror(errno));
  }
  return held;
}

goss_comm* join(const std::string& config) {
  goss_comm* comm = nullptr;
  expect_ok(goss_comm_create_env(config.c_str(), &comm), "making the communicator");
  return comm;
}

int exit_code_of(int status) {
  return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}

}  // namespace

int run_threads(int ranks, const std::string& config, const RankMain& rank_main, const BeforeRank& before) {
  constexpr std::size_t kFilesOfRank = 4;  // Its engine has two, its endpoint one, and one is the bell of the host.
  make_room_for_files(kFilesOfRank * static_cast<std::size_t>(ranks), sentence("a process with ", ranks, " ranks"));
  SharedTable shared(ranks);
  std::atomic<int> code = 0;
  std::vector<std::thread> threads;
  for (int rank = 0; rank < ranks; ++rank) {
    threads.emplace_back([&, rank] {
      const int own = guarded(rank, [&] {
        if (before) before(rank);
        TableRank place{&shared, rank, ranks};
        const goss_bootstrap bootstrap{rank, ranks, gather_in_memory, &place};
        goss_comm* comm = nullptr;
        expect_ok(goss_comm_create(&bootstrap, config.c_str(), &comm), "making the communicator");
        return rank_main(comm);
      });
      int none = 0;
      code.compare_exchange_strong(none, own);
    });
  }
  for (std::thread& each : threads) each.join();
  return code;
}

int run_children(int ranks, const std::string& config, const RankMain& rank_main, const BeforeRank& before) {
  setenv("MASTER_ADDR", "127.0.0.1", 1);
  const Fd reservation = reserve_port();
  setenv("GOSSAMER_PORT", std::to_string(local_port(reservation)).c_str(), 1);
  setenv("WORLD_SIZE", std::to_string(ranks).c_str(), 1);
  std::vector<pid_t> children;
  for (int rank = 0; rank < ranks; ++rank) {
    const pid_t child = fork();
    if (child < 0) fail(Status::system, "cannot start rank ", rank, ": ", std::strerror(errno));
    if (child == 0) {
      setenv("RANK", std::to_string(rank).c_str(), 1);
      std::exit(guarded(rank, [&] {
        if (before) before(rank);
        return rank_main(join(config));
      }));
    }
    children.push_back(child);
  }
  int code = 0;
  for (std::size_t left = children.size(); left > 0; --left) {
    int status = 0;
    wait(&status);
    if (code == 0) code = exit_code_of(status);
  }
  return code;
}

int run_from_environment(const std::string& config, const RankMain& rank_main, const BeforeRank& before) {
  if (!has_launcher()) {
    std::fprintf(stderr, "gossamer: one rank; for more: --ranks N, or mpirun -n N gossamer ...\n");
    setenv("RANK", "0", 1);
    setenv("WORLD_SIZE", "1", 1);
  }
  default_rendezvous();
  if (before) before(place_on_host());
  return rank_main(join(config));
}

bool has_launcher() {
  return std::getenv("RANK") != nullptr || std::getenv("PMI_RANK") != nullptr ||
         std::getenv("OMPI_COMM_WORLD_RANK") != nullptr || std::getenv("SLURM_PROCID") != nullptr;
}

int ranks_on_this_host() {
  for (const char* name : {"LOCAL_WORLD_SIZE", "OMPI_COMM_WORLD_LOCAL_SIZE", "MPI_LOCALNRANKS"}) {
    if (const char* ranks = std::getenv(name)) return parse_number<int>(ranks).value_or(1);
  }
  return 1;
}

int place_on_host() {
  for (const char* name : {"LOCAL_RANK", "OMPI_COMM_WORLD_LOCAL_RANK", "MPI_LOCALRANKID", "SLURM_LOCALID"}) {
    if (const char* place = std::getenv(name)) return parse_number<int>(place).value_or(0);
  }
  return 0;
}

void default_rendezvous() {
  setenv("MASTER_ADDR", "127.0.0.1", 0);
  // All ranks of a job on one host have the same parent process, the launcher's daemon; other jobs have another one.
  setenv("MASTER_PORT", std::to_string(20000 + getppid() % 12000).c_str(), 0);
}

}  // namespace gossamer::tools
