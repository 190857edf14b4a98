#include "net/open_files.hpp"

#include <sys/resource.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <system_error>

#include "base/error.hpp"

namespace gossamer {
namespace {

std::size_t count_open_files() {
  struct stat folder {};  // From Linux 6.2 on, the folder's size is the number of files.
  if (::stat("/proc/self/fd", &folder) == 0 && folder.st_size > 0) return static_cast<std::size_t>(folder.st_size);
  std::error_code error;
  const std::filesystem::directory_iterator files("/proc/self/fd", error);
  if (error) return 0;
  return static_cast<std::size_t>(std::distance(begin(files), end(files))) - 1;  // without the folder itself
}

}  // namespace

void make_room_for_files(std::size_t more, std::string_view who, std::size_t welcome) {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  const std::size_t least = count_open_files() + more;
  const std::size_t enough =
      least + 2 * more + welcome + 64;  // for the transport's connections, and what the program opens
  if (least > limit.rlim_max) {
    fail(Status::system, who, " needs ", enough, " open files and connections, and this process may have ",
         limit.rlim_max, ": raise the limit (ulimit -n ", enough, ")");
  }
  if (enough <= limit.rlim_cur) return;
  limit.rlim_cur = std::min<rlim_t>(enough, limit.rlim_max);
  setrlimit(RLIMIT_NOFILE, &limit);
}

}  // namespace gossamer
