#include "net/round_trip.hpp"

#include <linux/tcp.h>  // newer than netinet/tcp.h, beside which it cannot be included
#include <netinet/in.h>
#include <sys/socket.h>

#include <cstddef>

namespace gossamer {

Clock::duration round_trip_of(int fd) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  constexpr std::size_t kNeeded = offsetof(tcp_info, tcpi_min_rtt) + sizeof info.tcpi_min_rtt;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return {};
  if (length < kNeeded) return std::chrono::microseconds(info.tcpi_rtt);  // Linux before 4.6 has only the mean.
  constexpr auto kUnknown = ~decltype(info.tcpi_min_rtt){};
  return std::chrono::microseconds(info.tcpi_min_rtt == kUnknown ? 0 : info.tcpi_min_rtt);
}

std::optional<SendCounts> send_counts_of(int fd) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  constexpr std::size_t kNeeded = offsetof(tcp_info, tcpi_dsack_dups) + sizeof info.tcpi_dsack_dups;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0 || length < kNeeded) return std::nullopt;
  constexpr std::int64_t kLongQueueMicroseconds = 100'000;
  return SendCounts{info.tcpi_bytes_acked, std::int64_t{info.tcpi_total_retrans} - info.tcpi_dsack_dups,
                    info.tcpi_rtt > info.tcpi_min_rtt + kLongQueueMicroseconds,
                    info.tcpi_notsent_bytes == 0 && info.tcpi_unacked <= 2};
}

void acknowledge_at_once(int fd) noexcept {
  constexpr int kOn = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &kOn, sizeof kOn);
}

}  // namespace gossamer
