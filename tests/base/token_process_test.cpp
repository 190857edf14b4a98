#include <doctest/doctest.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>

#include <array>
#include <cerrno>
#include <csignal>

#include "base/token.hpp"
#include "tests/support/processes.hpp"

namespace gossamer::test::token_process_test {
namespace {

/// Draws two tokens in a process whose kernel answers getrandom by `action`.
Outcome tokens_under_filter(std::uint32_t action) {
  return run_processes(
             1, kHangSeconds,
             [action](int, ForkedRanks&) {
               std::array<sock_filter, 4> rules = {{{BPF_LD | BPF_W | BPF_ABS, 0, 0, offsetof(seccomp_data, nr)},
                                                    {BPF_JMP | BPF_JEQ | BPF_K, 0, 1, SYS_getrandom},
                                                    {BPF_RET | BPF_K, 0, 0, action},
                                                    {BPF_RET | BPF_K, 0, 0, SECCOMP_RET_ALLOW}}};
               const sock_fprog filter{rules.size(), rules.data()};
               const rlimit no_core{0, 0};
               setrlimit(RLIMIT_CORE, &no_core);
               if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 ||
                   prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0) {
                 fail(Status::system, "no filter for system calls");
               }
               const std::uint64_t first = random_token();
               return std::string(first == random_token() ? "equal" : "different");
             })
      .front();
}

TEST_CASE("tokens come from getrandom, and from nowhere else") {
  CHECK(tokens_under_filter(SECCOMP_RET_KILL_PROCESS).signal == SIGSYS);
  CHECK(tokens_under_filter(SECCOMP_RET_ALLOW).said == "different");
  CHECK(tokens_under_filter(SECCOMP_RET_ERRNO | ENOSYS).said.c_str() == doctest::Contains("no random numbers"));
}

}  // namespace
}  // namespace gossamer::test::token_process_test
