#include "tools/simulate/mapping.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <fstream>
#include <string>

#include "base/error.hpp"
#include "base/number.hpp"

namespace gossamer::simulation {

Mapping::Mapping(std::size_t bytes) {
  if (bytes == 0) return;
  void* const memory = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (memory == MAP_FAILED) {
    fail(Status::memory, "no ", bytes, " bytes of addresses for a simulated rank: ", std::strerror(errno),
         "; simulate fewer ranks, or raise ulimit -v");
  }
  madvise(memory, bytes, MADV_NOHUGEPAGE);  // Otherwise one used byte might take 2 MiB.
  bytes_ = {static_cast<std::byte*>(memory), bytes};
}

Mapping::~Mapping() {
  if (!bytes_.empty()) munmap(bytes_.data(), bytes_.size());
}

double resident_bytes() {
  std::string mapped_pages;
  std::string resident_pages;
  std::ifstream("/proc/self/statm") >> mapped_pages >> resident_pages;
  return parse_number<double>(resident_pages).value_or(0) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

}  // namespace gossamer::simulation
