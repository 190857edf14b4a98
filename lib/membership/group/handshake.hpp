#pragma once

#include <list>
#include <optional>
#include <string>
#include <vector>

#include "base/deadline.hpp"
#include "lib/membership/group/view.hpp"
#include "lib/membership/net/closed_in_children.hpp"
#include "lib/membership/net/contact.hpp"
#include "lib/membership/net/frame_stream.hpp"
#include "lib/membership/secret.hpp"

/// How two processes of a job come to know each other. The one that listens speaks first, so that nothing is ever sent
/// to other programs: a challenge, which the caller answers by a hello, and that by a welcome. Both prove the Secret.
/// No function blocks.
namespace gossamer::group {

/// What a process shows of itself.
struct Identity {
  std::uint64_t job = 0;
  Name name = 0;
  Contact contact;
  Secret secret;
  bool is_member = false;
};

/// The other side of a connection on which both have proved who they are.
struct Met {
  Name name;
  Contact contact;
  FrameStream stream;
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
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;

 private:
  struct Caller {
    FrameStream stream;
    std::uint64_t nonce;
    Clock::time_point since;
  };
  bool is_settled(Caller& caller, std::vector<Met>& met);

  const Identity& self_;
  Fd listener_;
  ClosedInChildren guard_;
  std::list<Caller> callers_;  // oldest first
};

/// Calls a process at any of its addresses, again and again.
class Dial {
 public:
  /// `wanted`: the name of the process; 0: only to see who of this job is there. `self` must outlive the dial.
  Dial(const Identity& self, Name wanted, std::vector<SocketAddress> addresses)
      : self_(self), wanted_(wanted), addresses_(std::move(addresses)) {}
  ~Dial();
  Dial(Dial&&) = delete;

  /// Goes on with all attempts. Returns the connection once there is one.
  std::optional<Met> step();
  /// Who has been seen, as it says of itself, and where.
  [[nodiscard]] const std::optional<std::pair<Name, SocketAddress>>& seen() const noexcept { return seen_; }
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
  std::optional<std::pair<Name, SocketAddress>> seen_;
  std::string refusal_;
};

}  // namespace gossamer::group
