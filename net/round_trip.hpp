#pragma once

#include <cstdint>
#include <optional>

#include "base/deadline.hpp"
#include "base/sum_limits.hpp"

namespace gossamer {

using limits::kFarSeconds;

/// The shortest round trip of late on a TCP connection, as the kernel has measured it; 0 if it does not say.
Clock::duration round_trip_of(int fd) noexcept;

/// What the kernel has counted on a TCP connection.
struct TcpCounts {
  std::uint64_t acknowledged_bytes = 0;
  /// Packets that had to be sent again, and packets that have arrived behind a gap.
  std::int64_t lost_packets = 0;
  bool meets_long_queues = false;  ///< The mean round trip of late exceeds the shortest by a tenth of a second.
  bool is_idle = false;            ///< At most two packets lack their acknowledgement, which the other side may delay.
};
/// Returns nothing before Linux 5.4.
std::optional<TcpCounts> tcp_counts_of(int fd) noexcept;

/// If the kernel repeats a packet or a probe in vain, returns the time since the other side's last answer.
std::optional<Clock::duration> unanswered_for(int fd) noexcept;

/// A full packet of the connection carries so many bytes; 0 if the kernel does not say.
std::size_t segment_bytes_of(int fd) noexcept;

/// Packets with so many bytes pass all usual tunnels. Linux's own probing of the MTU begins above this size.
inline constexpr int kSmallSegmentBytes = 1000;
/// Says whether the connection's packets carry at most kSmallSegmentBytes.
bool has_small_segments(int fd) noexcept;
/// Only the loopback has longer packets.
inline constexpr std::size_t kJumboFrameBytes = 9000;

/// Whether the kernel has repeated a packet several times in vain.
bool repeats_in_vain(int fd) noexcept;
/// Whether the other side reports packets that arrive behind a gap (SACK). Only then can the next function say yes.
bool reports_gaps(int fd) noexcept;
/// Whether a packet is lost again and again, although a later packet has arrived.
bool has_lasting_gap(int fd) noexcept;

/// Until this side sends again, its kernel delays no acknowledgement. So the other side measures true round trips.
void acknowledge_at_once(int fd) noexcept;

}  // namespace gossamer
