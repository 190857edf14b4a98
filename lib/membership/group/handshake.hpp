#pragma once

#include <list>
#include <optional>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "base/log.hpp"
#include "lib/membership/group/view.hpp"
#include "net/acceptor.hpp"
#include "net/connector.hpp"
#include "net/contact.hpp"
#include "net/fork.hpp"

/// By this handshake two processes of a job come to know each other. The one that listens speaks first, so that nothing
/// is ever sent to other programs. It sends a challenge, the caller answers by a hello, and a welcome follows. With a
/// Secret the hello and all later frames go by TLS. Any caller gets the challenge, so that frame tells nothing of the
/// job: it has only random numbers. No function blocks.
namespace gossamer::group {

/// An affiliation says which group of a job a process is in, or wants to join.
struct Affiliation {
  std::uint64_t group = 0;  ///< The founders draw it at random; 0 stands for none.
  /// Zeros follow the founders' values of JobIdentity::run, which differ if they write MASTER_ADDR in several ways.
  std::array<std::uint64_t, 8> runs{};

  [[nodiscard]] bool has_run(std::uint64_t run) const noexcept { return std::ranges::find(runs, run) != runs.end(); }
};

/// A process shows this of itself.
struct Identity {
  std::uint64_t job = 0;
  NodeId id = 0;
  Contact contact;
  Contact
      data_contact;  ///< Data connections must use these addresses. Without any they go the way of the control link.
  Secret secret;
  TlsUse tls_of_data = TlsUse::always;
  /// The process is a rank of one communicator, as under on_failure=continue. Callers must know its contact's token.
  bool has_fixed_ranks = false;
  Affiliation affiliation;
  bool is_member = false;
  bool trusts_closes = true;   ///< A close proves a death, except under quorum=majority.
  bool is_forking = false;     ///< The process is in fork(), during which its threads may stand still.
  NodeIds missed;              ///< These members are lost to this one.
  std::size_t kept_bytes = 0;  ///< The program keeps so much memory, which a newcomer must get.
  bool has_begun_steps = false;
  Seconds patience{0};  ///< The key patience=. A busy process may take so long over a handshake, too.
  Log log{-1};

  /// Without a group a lost process cannot return. So the evidence must be stronger: a stopped process is not lost.
  [[nodiscard]] bool is_lenient() const noexcept { return !is_member && !has_begun_steps; }
};

/// A process that listens at a seed. If it is a member, it has proved to be of this job, or has shown the caller's own
/// group.
struct Sighting {
  NodeId id = 0;
  SocketAddress address;
  Affiliation affiliation;  ///< It is empty unless the process is a member.
};

/// What a connection is for.
enum class Purpose : std::uint64_t {
  link,      ///< The caller sends on this half of a ControlLink.
  way_back,  ///< The side that listens sends, since that side cannot connect to the caller.
  data,      ///< The connection goes to the transport.
  question,  ///< The caller only wants a member's affiliation.
};

/// Both sides of this connection have proved who they are. The id and the contact are those of the other side.
struct ProvenConnection {
  NodeId id;
  Contact contact;
  FrameStream stream;
  bool is_direct = false;  ///< Both sides have seen the same addresses and ports.
  Purpose purpose = Purpose::link;
  Contact data_contact{};
};

/// This is the side of the handshake that listens, for all callers.
class IncomingHandshakes {
 public:
  /// `self` must outlive this object.
  IncomingHandshakes(const Identity& self, Port listener);

  [[nodiscard]] std::uint16_t port() const { return acceptor_.port(); }
  [[nodiscard]] const Binding& binding() const noexcept { return acceptor_.listener().binding(); }
  using Welcomes = FunctionRef<bool(NodeId, Purpose)>;
  /// Continues all handshakes, and returns those that have succeeded. ControlLink::write() describes `ready`. A caller
  /// is turned away unless it `is_welcome`.
  std::vector<ProvenConnection> step(const std::vector<int>& ready, Welcomes is_welcome);
  /// Returns where the callers listen that have left a card instead of a hello since the last call.
  std::vector<SocketAddress> take_cards() noexcept { return std::exchange(cards_, {}); }
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const { acceptor_.add_to(ready); }

 private:
  bool is_settled(Acceptor::Connection& caller, Welcomes is_welcome, std::vector<ProvenConnection>& proven);

  const Identity& self_;
  Acceptor acceptor_;
  std::list<ClosedInChildren> guards_;
  std::vector<SocketAddress> cards_;
  bool has_warned_ = false;  // Callers try again and again.
};

/// This is the side of the handshake that calls. It tries all addresses of one process, again and again.
class OutgoingHandshake {
 public:
  /// `wanted` is the id of the process, or 0 only to see who of this job is there. A member that so sees a process
  /// outside all groups leaves a card, which says where the member listens. `self` must outlive this object.
  /// `token` is that of the other process's contact, if that is known.
  OutgoingHandshake(const Identity& self, NodeId wanted, std::vector<SocketAddress> addresses,
                    Purpose purpose = Purpose::link, std::uint64_t token = 0);
  ~OutgoingHandshake();
  OutgoingHandshake(OutgoingHandshake&&) = delete;

  /// Further attempts ask for packets that pass where full packets get lost.
  void take_small_packets() noexcept;
  /// Continues all attempts. Returns the connection once there is one.
  std::optional<ProvenConnection> step();
  /// Says who has been seen, which may be this process.
  [[nodiscard]] const std::optional<Sighting>& seen() const noexcept { return seen_; }
  /// Says whether the other process may have accepted a connection already.
  [[nodiscard]] bool has_said_hello() const noexcept;
  /// Says whether attempts have failed as often as there are addresses, and none awaits its welcome. While one
  /// does, all further attempts fail, even those that reach the other process.
  [[nodiscard]] bool has_failed() const noexcept { return connector_.failed() && !has_said_hello(); }
  /// Says whether attempts have failed so, and no address is about to answer.
  [[nodiscard]] bool has_no_route() noexcept;
  /// See Connector::report().
  [[nodiscard]] std::string report() const { return connector_.report(); }
  /// Says why the other process and this one do not take each other. It is empty if that has not happened.
  [[nodiscard]] const std::string& refusal() const noexcept {
    return refusal_.empty() ? connector_.refusal() : refusal_;
  }
  /// Appends the descriptors that step() waits for.
  void add_to(std::vector<pollfd>& ready) const { connector_.add_to(ready); }

 private:
  using Progress = Connector::Progress;

  void give_up_stalled();
  void pad(FrameStream& stream) const;
  Progress take_challenge(Connector::Attempt& attempt, const Frame& frame);
  Progress take_answer(const Connector::Attempt& attempt, const Frame& frame);
  Progress take_welcome(const Connector::Attempt& attempt, const Frame& frame);

  const Identity& self_;
  NodeId wanted_;
  Purpose purpose_;
  std::uint64_t token_;
  Connector connector_;
  Contact welcomed_by_;
  Contact data_contact_;
  bool is_direct_ = false;
  int stalls_ = 0;  // So many attempts have connected, and then got no answer in time.
  std::optional<Sighting> seen_;
  std::string refusal_;
};

}  // namespace gossamer::group
