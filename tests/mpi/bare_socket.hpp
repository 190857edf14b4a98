#pragma once

#include <arpa/inet.h>
#include <mpi.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <span>
#include <system_error>
#include <vector>

/// The least work for a sum of two ranks over the loopback: the ranks swap their values by TCP, and add. They send no
/// header, and check nothing.
class BareSocket {
 public:
  /// Both ranks of MPI_COMM_WORLD call this.
  explicit BareSocket(int rank) : rank_(rank), socket_(checked(::socket(AF_INET, SOCK_STREAM, 0))) {
    sockaddr_in address{AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
    auto* const name = reinterpret_cast<sockaddr*>(&address);
    socklen_t length = sizeof address;
    if (rank == 0) {
      checked(::bind(socket_, name, length));
      checked(::listen(socket_, 1));
      checked(::getsockname(socket_, name, &length));
    }
    MPI_Bcast(&address, sizeof address, MPI_BYTE, 0, MPI_COMM_WORLD);
    if (rank == 0) {
      const int listener = socket_;
      socket_ = checked(::accept(listener, nullptr, nullptr));
      ::close(listener);
    } else {
      checked(::connect(socket_, name, length));
    }
    const int on = 1;
    checked(::setsockopt(socket_, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
  }
  BareSocket(const BareSocket&) = delete;
  BareSocket& operator=(const BareSocket&) = delete;
  ~BareSocket() { ::close(socket_); }

  /// Of long values each rank adds one half, and the ranks then swap their sums.
  void sum(std::span<float> values) {
    if (values.size() < theirs_.size()) return add_theirs(values, values);
    for (std::size_t first = 0; first < values.size(); first += 2 * theirs_.size()) {
      const std::span<float> piece = values.subspan(first, std::min(2 * theirs_.size(), values.size() - first));
      std::span<float> own = piece.first(piece.size() / 2);
      std::span<float> other = piece.subspan(piece.size() / 2);
      if (rank_ == 1) std::swap(own, other);
      add_theirs(other, own);
      exchange(std::as_bytes(own), std::as_writable_bytes(other));
    }
  }

 private:
  void add_theirs(std::span<const float> sent, std::span<float> own) {
    exchange(std::as_bytes(sent), std::as_writable_bytes(std::span(theirs_).first(own.size())));
    MPI_Reduce_local(theirs_.data(), own.data(), static_cast<int>(own.size()), MPI_FLOAT, MPI_SUM);
  }

  /// Returns 0 for a call that would block.
  static int checked(ssize_t result) {
    if (result < 0 && errno != EAGAIN) throw std::system_error(errno, std::generic_category(), "the bare socket");
    return std::max(static_cast<int>(result), 0);
  }

  void exchange(std::span<const std::byte> out, std::span<std::byte> in) const {
    const auto bytes = [](ssize_t result) { return static_cast<std::size_t>(checked(result)); };
    while (!out.empty() || !in.empty()) {
      if (!out.empty()) out = out.subspan(bytes(::send(socket_, out.data(), out.size(), MSG_DONTWAIT)));
      if (in.empty()) continue;
      const ssize_t received = ::recv(socket_, in.data(), in.size(), MSG_DONTWAIT);
      if (received == 0) throw std::system_error(ECONNRESET, std::generic_category(), "the bare socket");
      in = in.subspan(bytes(received));
    }
  }

  int rank_;
  int socket_;
  std::vector<float> theirs_ = std::vector<float>(std::size_t{1} << 16);  // So many values stay in the cache.
};
