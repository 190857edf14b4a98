#pragma once

#include <string>
#include <vector>

#include "tests/members/simulator/timeline.hpp"

namespace gossamer::faults {

/// The training that all processes run.
struct Job {
  enum class Kind { all_reduce, average, outer_steps, gossip };

  Kind kind = Kind::all_reduce;
  std::string keys;         ///< of the configuration
  std::string codec;        ///< Sums have a second tensor with this codec, unless it is empty.
  std::size_t count = 0;    ///< The elements of a tensor.
  std::size_t ballast = 0;  ///< The program keeps so many further words. Newcomers follow a large state.
  Time step{0};             ///< A step computes for up to so long.
  bool is_blocking = true;
  bool calls_between_steps = false;
  // The next fields are for outer steps.
  std::size_t gap = 1;  ///< An exchange begins in each gap-th call.
  std::size_t fragments = 1;
  std::size_t late = 0;
  bool is_in_place = false;
  bool flushes_early = true;  ///< Otherwise only the first and the last step flush.
  bool is_plain_mean = true;  ///< Neither a codec nor a momentum changes the mean.
};

struct Fault {
  enum class Kind {
    kill,
    vanish,  ///< The host ends without a packet.
    leave,   ///< The program ends its loop.
    join,    ///< A process starts on a host that has none.
    stop,
    split,
    cut,
    slow,
    hold,  ///< Packets wait, and arrive afterwards.
    hole,  ///< Only small packets pass.
    new_address,
    forgotten_connection,
    reset_connection,
  };
  /// Which paths a fault of the network concerns.
  enum class Reach { one_way, both_ways, into_host, out_of_host, whole_host };

  Kind kind;
  Reach reach;
  std::size_t host;
  std::size_t other;  ///< another host
  /// The fault begins so long, and then so many packets, after the fault before it has begun.
  Time delay;
  std::size_t packets;
  std::optional<Time> duration;  ///< Empty if the fault lasts. After a death, the process is started again so late.
};

/// What a seed has chosen before the run.
struct Plan {
  static constexpr Time kTimeout = 9s;  ///< The key timeout=. Faults that end are much shorter.

  explicit Plan(std::uint64_t seed);
  [[nodiscard]] std::string describe() const;

  std::size_t founders;
  std::size_t hosts;
  Time latency;
  Time longest_wake;
  std::size_t buffer_bytes;
  bool hits_founding;  ///< Otherwise the faults wait for the end of the first step.
  Job job;
  std::vector<Fault> faults;
};

}  // namespace gossamer::faults
