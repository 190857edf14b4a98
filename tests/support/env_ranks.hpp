#pragma once

#include <doctest/doctest.h>

#include <cstdlib>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "lib/bootstrap/bootstrap.hpp"
#include "net/socket.hpp"
#include "tests/support/processes.hpp"
#include "tests/support/reserved_port.hpp"

/// Ranks that meet by environment variables. They are forked processes, since each needs an environment of its own.
namespace gossamer::test {

constexpr double kPatienceSeconds = 30;

/// Sets these variables and unsets all others that tell a process its rank or its job.
inline void set_variables(const Variables& variables) {
  for (const char* name :
       {"RANK", "WORLD_SIZE", "MASTER_ADDR", "MASTER_PORT", "PMI_RANK", "PMI_SIZE", "SLURM_PROCID", "SLURM_NTASKS",
        "OMPI_COMM_WORLD_RANK", "OMPI_COMM_WORLD_SIZE", "TORCHELASTIC_RUN_ID", "TORCHELASTIC_USE_AGENT_STORE",
        "SLURM_JOB_ID", "SLURM_STEP_ID", "PMI_JOBID", "PMIX_NAMESPACE"}) {
    unsetenv(name);
  }
  for (const auto& [name, value] : variables) setenv(name, value.c_str(), 1);
}

inline void set_ranks(int rank, int size, std::uint16_t port, const std::string& host = "127.0.0.1") {
  set_variables(rank_variables(rank, size, port, host));
}

inline std::unique_ptr<Bootstrap> meet_within(double seconds) {
  EnvBootstrapOptions options;
  options.timeout_seconds = seconds;
  return env_bootstrap(options);
}

inline std::vector<std::byte> blob_of(int rank, std::size_t bytes) {
  std::vector<std::byte> blob(bytes, static_cast<std::byte>(rank + 1));
  for (std::size_t i = 0; i < bytes; i += 1000) blob[i] = static_cast<std::byte>(i / 1000);
  return blob;
}

/// Exchanges blobs of 40 and then of `bytes` bytes. Returns "ok" if this rank got those of all ranks in rank order.
inline std::string exchange_twice(Bootstrap& bootstrap, std::size_t bytes) {
  for (std::size_t size : {std::size_t{40}, bytes}) {
    std::vector<std::byte> expected;
    for (int rank = 0; rank < bootstrap.size(); ++rank) {
      const std::vector<std::byte> blob = blob_of(rank, size);
      expected.insert(expected.end(), blob.begin(), blob.end());
    }
    if (bootstrap.allgather(blob_of(bootstrap.rank(), size)) != expected) return sentence(size, " bytes differ");
  }
  return "ok";
}

/// Returns "ok" once the ranks have met and exchanged blobs.
inline std::string meet(double seconds = kPatienceSeconds) {
  return exchange_twice(*meet_within(seconds), 1000);
}

inline void check(const Outcome& outcome, Status status, const std::vector<std::string>& parts) {
  CAPTURE(outcome.said);
  CHECK(outcome.in_time);
  CHECK(outcome.signal == 0);
  CHECK(outcome.status == status);
  for (const std::string& part : parts) CHECK_MESSAGE(outcome.said.find(part) != std::string::npos, part);
}

inline void check_all(const std::vector<Outcome>& outcomes, Status status, const std::vector<std::string>& parts) {
  for (std::size_t rank = 0; rank < outcomes.size(); ++rank) {
    CAPTURE(rank);
    check(outcomes[rank], status, parts);
  }
}

/// Lets a process wait for another one. To be made before both are forked.
class Gate {
 public:
  Gate() {
    if (pipe(ends_) != 0) fail(Status::system, "no pipe");
  }
  ~Gate() {
    for (const int end : ends_) close(end);
  }
  Gate(const Gate&) = delete;
  Gate& operator=(const Gate&) = delete;

  void open() const {
    const char byte = 0;
    if (write(ends_[1], &byte, 1) != 1) fail(Status::system, "the gate does not open");
  }
  [[nodiscard]] bool is_open() const {
    pollfd ready{ends_[0], POLLIN, 0};
    wait_for({&ready, 1}, 0);
    return ready.revents != 0;
  }
  void pass() const {
    char byte = 0;
    if (read(ends_[0], &byte, 1) != 1) fail(Status::system, "the gate is gone");
  }

 private:
  int ends_[2] = {-1, -1};
};

}  // namespace gossamer::test
