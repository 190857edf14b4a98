#include "lib/bootstrap/rendezvous_wire.hpp"

#include <algorithm>
#include <cerrno>

#include "base/interruption.hpp"
#include "net/round_trip.hpp"

namespace gossamer::rendezvous_wire {

void send_failure(FrameStream& stream, const Error& error) {
  const std::string_view why = std::string_view(error.what()).substr(0, kLargestFailure - sizeof(std::int32_t));
  stream.send(failure, blob_with(static_cast<std::int32_t>(error.status()), std::as_bytes(std::span(why))));
}

Error error_in(Bytes payload) {
  ByteReader reader(payload);
  const auto status = reader.get<std::int32_t>();
  const Bytes text = reader.take(reader.remaining());
  const bool known = status > static_cast<int>(Status::ok) && status <= static_cast<int>(Status::internal);
  return {known ? static_cast<Status>(status) : Status::internal, std::string(chars_in(text))};
}

std::string host_in(std::string_view address) {
  constexpr std::string_view kMapped = "::ffff:";
  std::string_view host = address.substr(0, address.rfind(':'));
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  if (host.starts_with(kMapped) && host.find('.') != std::string_view::npos) host.remove_prefix(kMapped.size());
  return std::string(host);
}

bool is_within_host(const Fd& socket) {
  const SocketAddress other = peer_address(socket).neutral();
  return (!other.is_ipv6() && other.is_local_only()) || other.has_ip_of(local_address(socket));
}

Ip peer_ip(const Fd& socket) {
  const SocketAddress address = peer_address(socket);
  Ip ip{};
  ip[10] = ip[11] = std::byte{0xFF};
  std::ranges::copy_backward(address.ip(), ip.end());
  return ip;
}

SocketAddress outer_address(const Fd& socket, const Ip& seen) {
  const SocketAddress address = SocketAddress::of_ip(seen).neutral();
  return address.is_local_only() || address.has_ip_of(local_address(socket)) ? SocketAddress() : address;
}

void wait_a_moment(std::span<pollfd> descriptors, const Deadline& deadline) {
  wait_for(descriptors, std::min(deadline.remaining_seconds(), kInterruptionSeconds));
  expect_no_interruption();
}

Error with_lost_packets(const Error& error) {
  return {error.status(),
          sentence(error.what(), ". Small packets have passed between these hosts, and longer ones stay ",
                   "unanswered: check the MTU on the way")};
}

Fd connect_to(const SocketAddress& address, const Deadline& deadline) {
  const Deadline give_up = Deadline::in(std::min(kConnectingSeconds, deadline.remaining_seconds()));
  // The ranks say little here, so they can afford packets that pass where full packets get lost.
  Fd socket = start_connect(address, address.is_local_only() ? 0 : kSmallSegmentBytes);
  if (!socket.valid()) return socket;
  for (;;) {
    const int error = connect_result(socket);
    if (error == 0) return socket;
    if (error != EINPROGRESS || give_up.expired()) {
      errno = error == EINPROGRESS ? ETIMEDOUT : error;
      return {};
    }
    pollfd writable{socket.get(), POLLOUT, 0};
    wait_a_moment({&writable, 1}, give_up);
  }
}

pollfd flushed(FrameStream& stream) {
  stream.flush();
  return {stream.fd(), static_cast<short>(stream.wants_write() ? POLLIN | POLLOUT : POLLIN), 0};
}

std::optional<Frame> await_frame(FrameStream& stream, const Deadline& deadline) {
  for (;;) {
    if (std::optional<Frame> frame = stream.next()) return frame;
    if (stream.ended() || deadline.expired()) return std::nullopt;
    pollfd awaited = flushed(stream);
    wait_a_moment({&awaited, 1}, deadline);
  }
}

}  // namespace gossamer::rendezvous_wire
