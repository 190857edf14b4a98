#include "lib/plan/tensor_memory.hpp"

#include <sys/resource.h>
#include <sys/sysinfo.h>

#include "base/number.hpp"
#include "lib/device/cuda_driver.hpp"

namespace gossamer {
namespace {

std::string tensor_in_words(std::string_view name, const Shape& shape) {
  return sentence(name.empty() ? "an array" : sentence("'", name, "'"), " has ", shape.count(), " ",
                  name_of(shape.dtype), ", which are ", size_in_words(static_cast<double>(shape.bytes())));
}

}  // namespace

std::string size_in_words(double bytes) {
  return bytes >= 1e9   ? fixed(bytes / 1e9, 1) + " GB"
         : bytes >= 1e6 ? fixed(bytes / 1e6, 1) + " MB"
                        : fixed(bytes, 0) + " bytes";
}

std::size_t installed_memory() noexcept {
  struct sysinfo host {};
  return sysinfo(&host) == 0 ? (host.totalram + host.totalswap) * host.mem_unit : SIZE_MAX / 2;
}

std::optional<Error> excess_of_memory(std::string_view name, const Shape& shape) {
  constexpr std::size_t kSurelyFits = 1 << 26;  // Small tensors cost no system calls.
  if (shape.bytes() <= kSurelyFits || CudaDriver::is_loaded()) return std::nullopt;  // A GPU may have more memory.
  rlimit limit{};
  if (getrlimit(RLIMIT_AS, &limit) != 0) return std::nullopt;
  const std::size_t installed = installed_memory();
  const bool is_limited = limit.rlim_cur < installed;
  const std::size_t most = is_limited ? limit.rlim_cur : installed;
  if (shape.bytes() <= most) return std::nullopt;
  return Error(Status::memory,
               sentence(tensor_in_words(name, shape), ", and ", is_limited ? "ulimit -v allows " : "this host has ",
                        size_in_words(static_cast<double>(most)), ": check the dims"));
}

Error lack_of_memory(std::string_view name, const Shape& shape) {
  return {Status::memory,
          sentence(tensor_in_words(name, shape),
                   ", and no memory is left for its buffers: free some, or start fewer ranks on this host")};
}

}  // namespace gossamer
