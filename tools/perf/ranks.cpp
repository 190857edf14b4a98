#include "tools/perf/ranks.hpp"

#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <barrier>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <thread>
#include <vector>

#include "base/blob.hpp"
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

bool send_whole(const Fd& socket, Bytes bytes) {
  return send(socket.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL) == std::ssize(bytes);
}

bool receive_whole(const Fd& socket, MutableBytes bytes) {
  return bytes.empty() || recv(socket.get(), bytes.data(), bytes.size(), MSG_WAITALL) == std::ssize(bytes);
}

/// The context is a child's socket to its parent, which sends back the blobs of all children.
int gather_by_parent(void* context, const void* mine, void* all, std::size_t bytes) {
  const auto& [socket, ranks] = *static_cast<const std::pair<Fd, std::size_t>*>(context);
  const bool has_sent =
      send_whole(socket, bytes_in(bytes)) && send_whole(socket, {static_cast<const std::byte*>(mine), bytes});
  return has_sent && receive_whole(socket, {static_cast<std::byte*>(all), bytes * ranks}) ? 0 : 1;
}

/// Serves gather_by_parent() until a child has closed its socket.
void relay_blobs(const std::vector<Fd>& children) {
  for (std::vector<std::byte> all;; all.clear()) {
    for (const Fd& child : children) {
      std::size_t bytes = 0;
      if (!receive_whole(child, std::as_writable_bytes(std::span(&bytes, 1)))) return;
      all.resize(all.size() + bytes);
      if (!receive_whole(child, MutableBytes(all).last(bytes))) return;
    }
    for (const Fd& child : children) send_whole(child, all);
  }
}

goss_comm* meet_by_parent(Fd socket, int rank, int ranks, const std::string& config) {
  std::pair context(std::move(socket), static_cast<std::size_t>(ranks));
  const goss_bootstrap bootstrap{rank, ranks, gather_by_parent, &context};
  goss_comm* comm = nullptr;
  expect_ok(goss_comm_create(&bootstrap, config.c_str(), &comm), "making the communicator");
  return comm;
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
  make_room_for_files(static_cast<std::size_t>(ranks), sentence("the parent of ", ranks, " ranks"));
  std::vector<Fd> children;
  for (int rank = 0; rank < ranks; ++rank) {
    std::array ends = {-1, -1};
    const pid_t child = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends.data()) == 0 ? fork() : -1;
    if (child < 0) fail(Status::system, "cannot start rank ", rank, ": ", std::strerror(errno));
    children.emplace_back(ends[0]);
    Fd to_parent(ends[1]);
    if (child == 0) {
      children.clear();
      std::exit(guarded(rank, [&] {
        if (before) before(rank);
        return rank_main(meet_by_parent(std::move(to_parent), rank, ranks, config));
      }));
    }
  }
  relay_blobs(children);
  children.clear();
  int code = 0;
  for (int left = ranks; left > 0; --left) {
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
  const auto is_set = [](const char* name) { return std::getenv(name) != nullptr; };
  if (!is_set("RANK") && !is_set("MASTER_ADDR") && (is_set("PMIX_NAMESPACE") || is_set("PMI_FD"))) return;
  setenv("MASTER_ADDR", "127.0.0.1", 0);
  // All ranks of a job on one host have the same parent process, the launcher's daemon; other jobs have another one.
  setenv("MASTER_PORT", std::to_string(20000 + getppid() % 12000).c_str(), 0);
}

}  // namespace gossamer::tools
