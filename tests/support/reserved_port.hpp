#pragma once

#include <netinet/in.h>
#include <sys/socket.h>

#include <cstdint>
#include <random>
#include <stdexcept>
#include <vector>

#include "base/fd.hpp"

namespace gossamer::test {

/// A TCP port on which ranks may listen, and which nobody else gets as long as this object lives.
///
/// A socket stays bound to the port, and never listens. It binds without SO_REUSEADDR, so the kernel refuses a port
/// that any other socket has. It then sets that option, which admits the listeners of the library and of PyTorch. The
/// kernel gives a bound port neither to a connection nor to a bind to port 0. reserved_port.py does the same.
class ReservedPort {
 public:
  /// Reserves `count` consecutive ports, and stands for the first of them.
  explicit ReservedPort(int count = 1) {
    const int choices = kEnd - kFirst - count + 1;
    const int start = static_cast<int>(std::random_device()() % static_cast<unsigned>(choices));
    for (int i = 0; i < choices; ++i) {
      first_ = kFirst + (start + i) % choices;
      if (try_to_hold(count)) return;
    }
    throw std::runtime_error("no port can be reserved");
  }

  [[nodiscard]] std::uint16_t number(int index = 0) const noexcept {
    return static_cast<std::uint16_t>(first_ + index);
  }
  operator std::uint16_t() const& noexcept { return number(); }
  operator std::uint16_t() const&& = delete;  // The number would outlive the reservation.

 private:
  static constexpr int kFirst = 10000;
  static constexpr int kEnd = 20000;  // From here on the library derives ports, and would listen on a reserved one.

  bool try_to_hold(int count) {
    sockets_.clear();
    for (int port = first_; port < first_ + count; ++port) {
      const int held = sockets_.emplace_back(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)).get();
      sockaddr_in address{};
      address.sin_family = AF_INET;
      address.sin_port = htons(static_cast<std::uint16_t>(port));
      if (held < 0 || bind(held, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return false;
      const int on = 1;
      setsockopt(held, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    }
    return true;
  }

  int first_ = 0;
  std::vector<Fd> sockets_;
};

}  // namespace gossamer::test
