#include "base/token.hpp"

#include <sys/random.h>

#include <cerrno>
#include <system_error>

#include "base/error.hpp"

namespace gossamer {

// std::random_device will not do: libstdc++ takes the processor's RDSEED, which has returned zeros on some models.
void fill_randomly(MutableBytes bytes) {
  while (getrandom(bytes.data(), bytes.size(), 0) != std::ssize(bytes)) {
    if (errno == EINTR) continue;
    fail(Status::system, "no random numbers: getrandom says '", std::generic_category().message(errno), "'");
  }
}

std::uint64_t random_token() {
  std::uint64_t token = 0;
  fill_randomly(std::as_writable_bytes(std::span(&token, 1)));
  return token;
}

}  // namespace gossamer
