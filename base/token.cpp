#include "base/token.hpp"

#include <sys/random.h>

#include <cerrno>
#include <fstream>
#include <system_error>

#include "base/error.hpp"

namespace gossamer {

// std::random_device will not do: libstdc++ takes the processor's RDSEED, which has returned zeros on some models.
std::uint64_t random_token() {
  std::uint64_t token = 0;
  do {
    if (getrandom(&token, sizeof token, 0) == sizeof token) return token;
  } while (errno == EINTR);
  const std::string why = std::generic_category().message(errno);
  // Old kernels lack the system call, and some sandboxes forbid it.
  if (std::ifstream("/dev/urandom", std::ios::binary).read(reinterpret_cast<char*>(&token), sizeof token)) return token;
  fail(Status::system, "no random numbers: getrandom says '", why, "', and /dev/urandom cannot be read");
}

}  // namespace gossamer
