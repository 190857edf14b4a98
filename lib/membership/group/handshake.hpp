#pragma once

#include <list>
#include <optional>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "lib/bootstrap/secret.hpp"
#include "lib/membership/group/view.hpp"
#include "net/closed_in_children.hpp"
#include "net/contact.hpp"
#include "net/frame_stream.hpp"

/// How two processes of a job come to know each other. The one that listens speaks first, so that nothing is ever sent
/// to other programs: a challenge, which the caller answers by a hello, and that by a welcome. Both prove the Secret.
/// No function blocks.
namespace gossamer::group {

/// Which group of a job a process is in, or wants to join.
struct Affiliation {
  std::uint64_t group = 0;  ///< at random, from its founders; 0: none
  /// The founders' values of Belonging::run, then zeros. They differ where founders write MASTER_ADDR in several ways.
  std::array<std::uint64_t, 8> runs{};

  [[nodiscard]] bool has_run(std::uint64_t run) const noexcept { return std::ranges::find(runs, run) != runs.end(); }
};

/// What a process shows of itself.
struct Identity {
  std::uint64_t job = 0;
  Name name = 0;
  Contact contact;
  Secret secret;
  Affiliation affiliation;
  bool is_member = false;
  bool trusts_closes = true;  ///< as proofs of death; false under quorum=majority
};

/// A process of this job as it describes itself to any caller. It has proved nothing.
struct Sighting {
  Name name = 0;
  SocketAddress address;
  Affiliation affiliation;  ///< none unless the process is a member
};

/// The other side of a connection on which both have proved who they are.
struct Met {
  Name name;
  Contact contact;
  FrameStream stream;
  bool is_direct = false;  ///< this side has accepted it, and both have seen the same addresses and ports
};

/// Closes a connection so that the other side does not take this process for dead.
void reset_connection(FrameStream& stream) noexcept;

class Door {
 public:
  /// `self` must outlive the door.
  Door(const Identity& self, Fd listener) : self_(self), listener_(std::move(listener)), guard_(listener_.get()) {}

  [[nodiscard]] std::uint16_t port() const { return local_port(listener_); }
  /// Goes on with all callers; returns those that are through. `ready`: see Line::write().
  std::vector<Met> step(const std::vector<int>& ready);
  /// Where callers listen that have left a card instead of a hello, since the last call. See Dial.
  std::vector<SocketAddress> take_cards() noexcept { return std::exchange(cards_, {}); }
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;

 private:
  struct Caller {
    FrameStream stream;
    std::vector<std::byte> challenge;
    Clock::time_point since;
  };
  bool is_settled(Caller& caller, std::vector<Met>& met);

  const Identity& self_;
  Fd listener_;
  ClosedInChildren guard_;
  std::list<Caller> callers_;  // oldest first
  std::vector<SocketAddress> cards_;
};

/// Calls a process at any of its addresses, again and again.
class Dial {
 public:
  /// `wanted`: the name of the process; 0: only to see who of this job is there. A member that so sees a process
  /// outside all groups leaves a card, which says where the member listens. `self` must outlive the dial.
  Dial(const Identity& self, Name wanted, std::vector<SocketAddress> addresses)
      : self_(self), wanted_(wanted), addresses_(std::move(addresses)) {}
  ~Dial();
  Dial(Dial&&) = delete;

  /// Goes on with all attempts. Returns the connection once there is one.
  std::optional<Met> step();
  /// Who has been seen, which may be this process.
  [[nodiscard]] const std::optional<Sighting>& seen() const noexcept { return seen_; }
  /// Whether attempts have failed as often as there are addresses.
  [[nodiscard]] bool has_failed() const noexcept { return failures_ >= addresses_.size(); }
  /// Why a process of this job and this one do not take each other; empty if that has not happened.
  [[nodiscard]] const std::string& refusal() const noexcept { return refusal_; }
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;

 private:
  struct Attempt {
    FrameStream stream;
    std::size_t address;
    Clock::time_point since;
    bool connected = false;
    std::vector<std::byte> said{};  // the challenge and the hello; empty before
  };
  enum class Progress { none, welcomed, over };

  void begin_next(Clock::time_point now);
  Progress advance(Attempt& attempt, std::optional<Met>& met);
  Progress answer(Attempt& attempt, const Frame& challenge);

  const Identity& self_;
  Name wanted_;
  std::vector<SocketAddress> addresses_;
  std::list<Attempt> attempts_;
  std::size_t begun_ = 0;
  std::size_t failures_ = 0;
  Clock::time_point last_begun_{};
  std::optional<Sighting> seen_;
  std::string refusal_;
};

}  // namespace gossamer::group
