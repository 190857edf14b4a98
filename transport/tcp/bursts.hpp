#pragma once

#include <utility>

#include "net/round_trip.hpp"

namespace gossamer::tcp {

/// Decides when BBR starts anew on a connection that carries short bursts.
///
/// BBR paces a connection at the rate that its last bursts have reached. Those bursts have shared the link with the
/// bursts to other ranks, so the rate is too low. Every ten seconds BBR also sends next to nothing for 200 ms, and all
/// ranks wait for that connection. A BBR that has just started does neither, and keeps the connection's window.
///
/// Such a start overflows short queues and fills long queues, and a long transfer needs what BBR has learnt. So BBR is
/// left alone for a minute after a lost packet, a long wait in a queue, or a long transfer.
class Bursts {
 public:
  static constexpr std::size_t kLongestBurst = 1 << 20;

  /// Whether should_restart() is to be asked before a message of so many bytes.
  [[nodiscard]] bool is_due(std::size_t bytes, Clock::time_point now) const noexcept {
    return bytes > kShortestBurst && now >= asked_ + kInterval;
  }

  /// The peer has so many `connections`, which share the message of so many `bytes`.
  [[nodiscard]] bool should_restart(const TcpCounts& counts, std::size_t bytes, std::size_t connections,
                                    Clock::time_point now) noexcept {
    const std::uint64_t sent = (counts.acknowledged_bytes - last_.acknowledged_bytes) * connections;
    const bool is_long = sent > kLongestBurst || bytes > kLongestBurst;
    if (!counts.is_idle && !is_long) return false;           // A repetition may yet turn out to be needless.
    const bool was_long = std::exchange(is_long_, is_long);  // The rest of a long transfer is no short burst.
    if (is_long || was_long || counts.lost_packets > last_.lost_packets || counts.meets_long_queues) {
      left_alone_until_ = now + kLeftAlone;
    }
    last_ = counts;
    asked_ = now;
    return are_harmless();
  }

  /// Whether nothing speaks against restarts, by the last counts.
  [[nodiscard]] bool are_harmless() const noexcept { return asked_ >= left_alone_until_; }

 private:
  static constexpr std::size_t kShortestBurst = 16 << 10;
  static constexpr std::chrono::milliseconds kInterval{100};
  static constexpr std::chrono::minutes kLeftAlone{1};

  TcpCounts last_;
  bool is_long_ = false;
  Clock::time_point asked_{};
  Clock::time_point left_alone_until_{};
};

}  // namespace gossamer::tcp
