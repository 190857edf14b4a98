#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "base/bytes.hpp"

namespace gossamer::simulation {

/// What a rank has moved so far.
struct Counts {
  std::uint64_t messages_sent = 0;
  std::uint64_t bytes_sent = 0;
  std::uint64_t bytes_to_other_hosts = 0;  ///< They are a part of `bytes_sent`.
  std::uint64_t bytes_received = 0;
  std::uint64_t bootstrap_rounds = 0;
  std::uint64_t bootstrap_bytes = 0;          ///< The rank has got so many bytes from all rounds together.
  std::uint64_t largest_bootstrap_round = 0;  ///< In bytes.
};

/// What a message stands for.
struct Freight {
  std::size_t wire_bytes = 0;  ///< The network takes the time of so many bytes.
  bool is_copied = true;       ///< If not, the receiver gets only the message's length.
};

/// What all endpoints of a rank have in common. The rank may change the last two fields between its calls.
struct Station {
  Counts counts;
  /// The rank's processor works so long on each byte that it receives, and on one message at a time.
  double seconds_per_byte = 0;
  /// Tells what the rank's messages stand for in a dry run. If the function is empty, they stand for themselves.
  std::function<Freight(Bytes message)> weigh;
};

}  // namespace gossamer::simulation
