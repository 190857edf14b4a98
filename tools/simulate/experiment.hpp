#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/function_ref.hpp"
#include "tools/simulate/cluster.hpp"

namespace gossamer::simulation {

/// A tensor of float32 values whose calls are timed.
struct Subject {
  std::size_t bytes = 0;
  std::string codec = "identity";
  /// A rank's processor gets through so many bytes of the tensor in a second of a call. 0: arithmetic takes no time.
  double codec_bytes_per_second = 0;
  bool is_dry = false;  ///< See DryRun and obstacle_to_dry_run().
  /// Besides the arithmetic, a rank's processor works so long for each byte of the messages that it receives.
  double transport_seconds_per_byte = 0;
};

/// One communicator, and calls on one tensor after the other. All ranks begin each call at the same instant.
struct Experiment {
  Cluster cluster = {};
  std::string config = {};
  bool mixes = false;  ///< The calls are rounds of gossip instead of all-reduces.
  /// So many calls are not timed. A codec's time is spread over the bytes that the call before has received. So
  /// subjects with a codec's speed need at least one such call.
  int warmup = 1;
  int calls = 1;
  std::vector<Subject> subjects = {};
};

/// What making the communicator has cost.
struct Making {
  double seconds = 0;            ///< Virtual.
  double processor_seconds = 0;  ///< Real, for one rank on average. They include the simulator's own work.
  double memory_bytes = 0;       ///< What a rank holds on average, and the blobs of the bootstrap's largest round.
  std::uint64_t bootstrap_rounds = 0;
  std::uint64_t bootstrap_bytes = 0;  ///< A rank has got so many from all rounds.
  std::string route;                  ///< The dimensions of all-reduces, or the graph of gossip, in words.
};

/// The mean of a subject's timed calls.
struct Timing {
  enum class Bits { same, different, not_compared };

  double seconds = 0;              ///< Until the last rank has returned.
  double bytes_sent = 0;           ///< By the rank that sends most.
  double messages = 0;             ///< Likewise.
  double wire_seconds = 0;         ///< The busiest host's link needs so long for the bytes that the host sends.
  Bits bits = Bits::not_compared;  ///< Of the ranks' results, after all-reduces with values.
};

struct Outcome {
  Making making;
  std::vector<Timing> timings;  ///< By subject.
};

/// Is told about ten times a second what goes on, and which part of the experiment is done. It may throw, and then the
/// process should end: see World::run().
using Observer = FunctionRef<void(std::string_view activity, double done)>;

/// Throws the first error of any rank.
Outcome run_experiment(const Experiment& experiment, Observer observer = {});

/// Whether all-reduces by this codec send payloads whose lengths follow from the number of values alone, and nothing
/// else. Throws `argument` for a wrong spec.
bool has_fixed_payloads(std::string_view codec);
/// Why the subject cannot have a dry run. Empty if it can.
std::string obstacle_to_dry_run(const Experiment& experiment, const Subject& subject);

}  // namespace gossamer::simulation
