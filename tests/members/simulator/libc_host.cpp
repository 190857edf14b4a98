// What a process learns of its host. A simulated host has one core and no files, so no run depends on the real host.
#include <hwloc.h>
#include <sched.h>
#include <sys/random.h>
#include <sys/resource.h>

#include <cstdio>
#include <cstring>
#include <span>

#include "tests/members/simulator/libc.hpp"
#include "tests/members/simulator/network.hpp"

namespace gossamer::faults {

SIMULATED char* getenv(const char* name) noexcept {
  if (Thread::running() == nullptr) return nullptr;
  const auto found = this_process().environment.find(std::string_view(name));
  return found == this_process().environment.end() ? nullptr : found->second.data();
}

SIMULATED int gethostname(char* name, std::size_t capacity) noexcept {
  std::strncpy(name, this_process().host.name().c_str(), capacity);
  return 0;
}

SIMULATED pid_t getpid() noexcept {
  return static_cast<pid_t>(Thread::running() != nullptr ? 2 + this_process().number : syscall(SYS_getpid));
}

SIMULATED ssize_t getrandom(void* bytes, std::size_t count, unsigned flags) {
  if (Thread::running() == nullptr) return syscall(SYS_getrandom, bytes, count, flags);
  for (std::byte& each : std::span(static_cast<std::byte*>(bytes), count)) {
    each = static_cast<std::byte>(this_process().timeline.random.next());
  }
  return static_cast<ssize_t>(count);
}

SIMULATED ssize_t write(int descriptor, const void* bytes, std::size_t count) {
  if (Thread::running() == nullptr) return syscall(SYS_write, descriptor, bytes, count);
  this_process().on_stderr({static_cast<const char*>(bytes), count});
  return static_cast<ssize_t>(count);
}

SIMULATED int isatty(int /*descriptor*/) noexcept {
  return 0;
}

SIMULATED int fcntl(int /*descriptor*/, int /*command*/, ...) {
  return 0;
}

SIMULATED int access(const char* /*path*/, int /*mode*/) noexcept {
  return result_of(-ENOENT);
}

/// The streams of the C++ library open their files by this function.
SIMULATED FILE* fopen64(const char* /*path*/, const char* /*mode*/) {
  errno = ENOENT;
  return nullptr;
}

/// The address sanitizer asks for these limits before it can check any access.
SIMULATED __attribute__((no_sanitize("address"))) int getrlimit(__rlimit_resource_t resource, rlimit* limit) noexcept {
  if (resource == RLIMIT_CORE || resource == RLIMIT_STACK) {
    return static_cast<int>(syscall(SYS_prlimit64, 0, resource, nullptr, limit));
  }
  return result_of(-ENOSYS);
}

SIMULATED int sched_getaffinity(pid_t /*process*/, std::size_t bytes, cpu_set_t* cores) noexcept {
  CPU_ZERO_S(bytes, cores);
  CPU_SET_S(0, bytes, cores);
  return 0;
}

SIMULATED int hwloc_topology_init(hwloc_topology_t* /*topology*/) {
  return -1;
}

}  // namespace gossamer::faults
