#include "tools/memory_limit.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include "base/error.hpp"

namespace gossamer::tools {

std::string gigabytes_text(double bytes) {
  return fixed(bytes * 1e-9, bytes < 1e10 ? 2 : 0) + " GB";
}

double installed_memory() {
  return static_cast<double>(sysconf(_SC_PHYS_PAGES)) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

void expect_memory(double bytes, int processes, std::string_view what, std::string_view cure) {
  const auto expect = [&](double needed, std::string_view whose, double limit) {
    if (needed <= limit) return;
    fail(Status::memory, what, " needs at least ", gigabytes_text(needed), " of memory, and ", whose,
         gigabytes_text(limit), ": ", cure);
  };
  expect(bytes * processes, "this machine has ", installed_memory());
  rlimit limit{RLIM_INFINITY, RLIM_INFINITY};
  getrlimit(RLIMIT_AS, &limit);
  expect(bytes, "ulimit -v allows ", static_cast<double>(limit.rlim_cur));
}

}  // namespace gossamer::tools
