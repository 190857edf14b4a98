#include "net/round_trip.hpp"

#include <linux/tcp.h>  // newer than netinet/tcp.h, beside which it cannot be included
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstring>

namespace gossamer {
namespace {

/// All fields are 0 if the kernel does not answer.
tcp_info tcp_info_of(int fd) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length);
  return info;
}

}  // namespace

Clock::duration round_trip_of(int fd) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  constexpr std::size_t kNeeded = offsetof(tcp_info, tcpi_min_rtt) + sizeof info.tcpi_min_rtt;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return {};
  if (length < kNeeded) return std::chrono::microseconds(info.tcpi_rtt);  // Linux before 4.6 has only the mean.
  constexpr auto kUnknown = ~decltype(info.tcpi_min_rtt){};
  return std::chrono::microseconds(info.tcpi_min_rtt == kUnknown ? 0 : info.tcpi_min_rtt);
}

std::optional<TcpCounts> tcp_counts_of(int fd) noexcept {
  // The headers of older systems end before these fields of tcp_info.
  struct {
    std::array<std::byte, 216> earlier;
    std::uint32_t dsack_dups, reord_seen, rcv_ooopack;
  } all{};
  socklen_t length = sizeof all;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &all, &length) != 0 || length < sizeof all) return std::nullopt;
  tcp_info info{};
  std::memcpy(&info, &all, std::min(sizeof info, sizeof all));
  constexpr std::int64_t kLongQueueMicroseconds = 100'000;
  return TcpCounts{info.tcpi_bytes_acked, std::int64_t{info.tcpi_total_retrans} - all.dsack_dups + all.rcv_ooopack,
                   info.tcpi_rtt > info.tcpi_min_rtt + kLongQueueMicroseconds,
                   info.tcpi_notsent_bytes == 0 && info.tcpi_unacked <= 2};
}

std::optional<Clock::duration> unanswered_for(int fd) noexcept {
  tcp_info info{};
  socklen_t length = sizeof info;
  if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return std::nullopt;
  // A receiver without room answers a repeated packet, and yet does not take that packet.
  const bool is_ignored = info.tcpi_retransmits > 0 && info.tcpi_last_data_sent < info.tcpi_last_ack_recv;
  if (!is_ignored && info.tcpi_probes <= 1) return std::nullopt;
  return std::chrono::milliseconds(info.tcpi_last_ack_recv);
}

std::size_t segment_bytes_of(int fd) noexcept {
  unsigned bytes = 0;
  socklen_t length = sizeof bytes;
  return getsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &bytes, &length) == 0 ? bytes : 0;
}

bool has_small_segments(int fd) noexcept {
  const std::size_t bytes = segment_bytes_of(fd);
  return bytes > 0 && bytes <= kSmallSegmentBytes;
}

bool repeats_in_vain(int fd) noexcept {
  return tcp_info_of(fd).tcpi_retransmits >= 2;
}

bool reports_gaps(int fd) noexcept {
  return (tcp_info_of(fd).tcpi_options & TCPI_OPT_SACK) != 0;
}

bool has_lasting_gap(int fd) noexcept {
  return repeats_in_vain(fd) && tcp_info_of(fd).tcpi_sacked > 0;
}

void acknowledge_at_once(int fd) noexcept {
  constexpr int kOn = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_QUICKACK, &kOn, sizeof kOn);
}

}  // namespace gossamer
