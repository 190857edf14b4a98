#include "transport/ucx/locked_memory.hpp"

#include <linux/capability.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <fstream>
#include <string>

#include "base/number.hpp"

namespace gossamer::ucx {
namespace {

/// The word that follows `word` in a file; empty if there is none.
std::string word_after(const char* path, std::string_view word) {
  std::ifstream file(path);
  std::string each;
  while (file >> each && each != word) continue;
  return file >> each ? each : std::string();
}

/// Root of a user namespace, as in a container without privileges, has the capability in vain.
bool may_exceed_limit() {
  __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> capabilities{};
  if (::syscall(SYS_capget, &header, capabilities.data()) != 0) return false;
  if ((capabilities[0].effective & (1U << CAP_IPC_LOCK)) == 0) return false;
  std::ifstream users("/proc/self/uid_map");
  std::string inside;
  std::string outside;
  std::string count;
  return !(users >> inside >> outside >> count) || count == "4294967295";
}

}  // namespace

LockedMemory LockedMemory::read() {
  LockedMemory memory;
  rlimit limit{};
  const auto installed = static_cast<rlim_t>(::sysconf(_SC_PHYS_PAGES)) * static_cast<rlim_t>(::sysconf(_SC_PAGESIZE));
  if (::getrlimit(RLIMIT_MEMLOCK, &limit) == 0 && limit.rlim_cur < installed && !may_exceed_limit()) {
    memory.limit_bytes = limit.rlim_cur;
  }
  memory.pinned_bytes = 1024 * parse_number<std::uint64_t>(word_after("/proc/self/status", "VmPin:")).value_or(0);
  return memory;
}

}  // namespace gossamer::ucx
