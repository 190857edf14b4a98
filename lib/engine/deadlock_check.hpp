#pragma once

#include <array>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "lib/engine/flight.hpp"
#include "lib/engine/message_memory.hpp"
#include "lib/membership/failure_detector.hpp"

namespace gossamer {

/// Proves that no rank can ever go on. Only the driving thread uses this class.
///
/// A rank is *quiet* while it waits, and only a message could give it work. Quiet ranks exchange *markers* with their
/// peers in rounds, and a rank that is not quiet holds the rounds up. A marker has a level: 0 if its sender has worked
/// since the round before, and otherwise one more than the least level that the sender has seen in that round. Markers
/// travel behind the calls' own messages. So a level above the graph's diameter shows that all ranks were quiet at
/// once, with no message under way (Szymanski, Shi, Prywes, 1985). All ranks reach that level in the same round.
///
/// A second level counts the rounds in which the ranks were also *stuck*: no thread could make a further call.
class DeadlockCheck {
 public:
  /// A rank is quiet for so long before it sends a marker.
  static constexpr Seconds kQuiet{2};

  DeadlockCheck(Engine& engine, int ranks) : engine_(engine), proof_(static_cast<std::uint32_t>(ranks) + 1) {}

  /// The endpoint now reaches these ranks, too. All ranks call this equally often, and the rounds begin anew.
  void add_peers(std::span<const int> peers);
  [[nodiscard]] std::span<const int> peers() const noexcept { return peers_; }

  /// Says that this rank is not quiet.
  void note_work(Clock::time_point now) noexcept;
  [[nodiscard]] bool is_due(Clock::time_point now) const noexcept { return now - worked_ >= kQuiet; }
  /// Begins the next round, if the peers' markers have come. `stuck_in` returns the title of the call in which this
  /// rank is stuck, or nothing. Returns whether a round has begun.
  bool advance(FunctionRef<std::optional<std::string>()> stuck_in);

  /// Whether all ranks are quiet. Only a further call can then change anything.
  [[nodiscard]] bool are_all_quiet() const noexcept { return !has_worked_ && own_.quiet >= proof_; }
  /// The failure that names the ranks' calls, if all ranks are stuck.
  [[nodiscard]] std::optional<Failure> deadlock() const;

 private:
  /// The lowest ranks that are stuck in the same call.
  struct Party {
    std::uint32_t count = 0;
    std::array<std::int32_t, 8> ranks{};
    std::array<char, 156> call{};
  };
  struct Marker {
    std::uint32_t quiet = 0;
    std::uint32_t stuck = 0;
    std::array<Party, 5> parties{};  // They are sent only once the deadlock is proven.
  };
  struct Link {
    Link(Engine& engine, int rank);

    int peer;
    MessageVector<Marker> markers;  // the peer's, and this rank's
    Flight in;
    Flight out;
    bool is_listening = false;
  };

  [[nodiscard]] std::uint64_t tag_from(int sender) const;
  [[nodiscard]] bool has_answered(Link& link);
  void take_marker(const Marker& theirs, std::size_t bytes, Marker& least);
  [[nodiscard]] std::size_t add_parties(Marker& marker) const;

  Engine& engine_;
  std::uint32_t proof_;  // This level exceeds every diameter by two.
  std::vector<int> peers_;
  std::uint64_t generation_ = 0;  // So often peers have been added.
  std::deque<Link> links_;        // They are made for the first round.
  Clock::time_point worked_ = Clock::now();
  bool has_worked_ = true;  // since the last round
  bool has_begun_ = false;  // The first round has.
  Marker own_;
  Roll roll_;
};

}  // namespace gossamer
