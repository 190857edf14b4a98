#pragma once

#include <deque>
#include <map>

#include "lib/membership/group/control_link.hpp"
#include "net/event.hpp"

namespace gossamer::group {

/// The control messages of teams travel on the control links, and wait here until a team reads them. Each team has a
/// *session*, whose number the senders put before their messages. So no message of an earlier team reaches a later
/// team.
class ControlInboxes {
 public:
  /// A message of this kind says that the sender has closed its end.
  static constexpr std::uint32_t kClosing = 0;

  /// What has come from one process for one session.
  struct Inbox {
    std::deque<Frame> frames;
    std::size_t bytes = 0;         ///< The frames have taken so much memory since the inbox was last empty.
    std::optional<int> end;        ///< Nothing more comes, for the reason of this errno. It is 0 after a close.
    const Event* event = nullptr;  ///< It is raised for each change. It is null until the team reads this inbox.
  };
  struct Session {
    Event links_changed;
    std::map<NodeId, Inbox> inboxes;
  };

  /// Returns the number of a new session.
  std::uint64_t open();
  void close(std::uint64_t session) noexcept { sessions_.erase(session); }
  [[nodiscard]] Session& at(std::uint64_t session) { return sessions_.at(session); }

  /// Sends a message to a session of the control link's other end.
  static void send(ControlLink& link, std::uint64_t session, std::uint32_t kind, Bytes payload);
  /// Ignores the frames of other protocols, and those for sessions that have ended.
  void take(NodeId from, const Frame& frame);
  /// The control link has come about, or has ended for the reason `end`.
  void notice(NodeId other, std::optional<int> end) noexcept;
  void end_all() noexcept;

 private:
  std::uint64_t opened_ = 0;
  std::map<std::uint64_t, Session> sessions_;
};

}  // namespace gossamer::group
