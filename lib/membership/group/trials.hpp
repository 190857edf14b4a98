#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lib/membership/group/packing.hpp"
#include "net/acceptor.hpp"
#include "net/connector.hpp"
#include "net/contact.hpp"
#include "net/fork.hpp"

namespace gossamer::group {

/// Before a newcomer is let in, it and each member try to connect as a view would. That lines work proves too little:
/// they use other ports, and connect back to where a call came from, also through NAT. A member connects to a
/// newcomer's data port, and the newcomer to the member's port for control connections. If their line is indirect, one
/// of the two trials is enough.
///
/// The side that listens says its token, and the other side says nothing: it may reach UCX by mistake, which ends
/// a process that gets bytes it does not expect. No function blocks.
class Trials {
 public:
  /// Returns the Contact at which others try this process. Begins to listen on one of `ports`, unless it listens
  /// already. `interface`: see Contact::of_listener(). Throws `system`.
  Blob contact(const PortRange& ports, std::string_view interface);
  /// Tries the other process again and again, until a trial passes. Throws `corrupt` for what is no Contact.
  void begin(Name other, Bytes contact);
  void forget(Name other) { trials_.erase(other); }
  /// Stops listening, unless a process is left that has not been forgotten.
  void close_if_idle() noexcept;
  /// Forgets all, and stops listening.
  void close() noexcept;

  /// Goes on with all connections.
  void step();
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const;
  /// Says whether step() is due from time to time, even if no descriptor is ready.
  [[nodiscard]] bool is_trying() const noexcept;

  [[nodiscard]] bool has_passed(Name other) const;
  /// Says what the addresses of the other process have answered in the last trial, if that has failed.
  [[nodiscard]] std::string obstacle(Name other) const;

 private:
  struct Listener {
    Listener(Fd listening, std::string_view interface);

    Acceptor acceptor;
    ClosedInChildren guard;
    Contact contact;
  };
  struct Trial {
    Contact contact{};
    std::optional<Connector> connector{};
    Clock::time_point begun{};
    std::string obstacle{};
    bool has_passed = false;

    void step(Clock::time_point now);
  };

  std::optional<Listener> listener_;
  std::map<Name, Trial> trials_;
};

}  // namespace gossamer::group
