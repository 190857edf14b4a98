// MASTER_ADDR may be a name that appears only when rank 0's host has started, as in Kubernetes.
#include <dlfcn.h>
#include <doctest/doctest.h>
#include <netdb.h>

#include <cstring>

#include "tests/support/env_ranks.hpp"

namespace {

constexpr const char* kLate = "trainer-0.gossamer.test";
int lookups_until_known = 0;

}  // namespace

/// Stands before the C library's function in this program, and knows one more name, after some time.
extern "C" int getaddrinfo(const char* node, const char* service, const addrinfo* hints, addrinfo** result) {
  static const auto real = reinterpret_cast<decltype(&getaddrinfo)>(dlsym(RTLD_NEXT, "getaddrinfo"));
  if (node == nullptr || std::strcmp(node, kLate) != 0) return real(node, service, hints, result);
  if ((hints->ai_flags & AI_NUMERICHOST) != 0 || lookups_until_known-- > 0) return EAI_NONAME;
  return real("127.0.0.1", service, hints, result);
}

namespace gossamer::test::late_name_process_test {

TEST_CASE("ranks wait for the name in MASTER_ADDR as they wait for rank 0") {
  const ReservedPort port;
  const auto outcomes = run_processes(3, kHangSeconds, [&](int rank, ForkedRanks&) {
    lookups_until_known = 3 * rank;
    set_ranks(rank, 3, port, kLate);
    return meet();
  });
  check_all(outcomes, Status::ok, {"ok"});
}

TEST_CASE("a name that stays unknown is an error of the name when the timeout ends") {
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    lookups_until_known = 1 << 30;
    set_ranks(1, 2, 1, kLate);
    return meet(0.3);
  });
  check_all(outcomes, Status::system, {sentence("MASTER_ADDR=", kLate, " is not a known host"), "within 0.3 s"});
}

}  // namespace gossamer::test::late_name_process_test
