#include "lib/bootstrap/rendezvous_arrival.hpp"

#include <algorithm>
#include <cerrno>
#include <optional>
#include <thread>
#include <utility>

#include "base/long_wait.hpp"
#include "base/token.hpp"
#include "lib/bootstrap/rendezvous_branch.hpp"
#include "lib/bootstrap/speakers.hpp"
#include "net/device.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

class MemberArrival {
 public:
  MemberArrival(const Rendezvous& rendezvous, const Log& log, RendezvousChildren& children)
      : rendezvous_(rendezvous), log_(log), children_(children) {}
  RendezvousParent join();

 private:
  [[nodiscard]] std::string root_text() const { return "rank 0 at " + rendezvous_.place(); }
  bool joined_at(std::uint16_t port, Deadline& deadline);
  Fd dial(std::uint16_t port, const Deadline& deadline);
  bool introduced(Deadline& deadline);
  bool welcomed(const Deadline& deadline);
  void follow(wire::Invitation invitation, const Deadline& deadline);
  void mind_absent_root(const std::string& why);
  [[noreturn]] void give_up() const;
  std::optional<std::vector<std::byte>> receive(wire::Kind kind, std::size_t bytes, const Deadline& deadline);
  [[noreturn]] void fail_for(const Frame& unexpected);
  [[noreturn]] void fail_for_silence() const;

  const Rendezvous& rendezvous_;
  const Log& log_;
  RendezvousChildren& children_;
  LongWait for_root_{log_of_waits(log_, rendezvous_.rank, rendezvous_.size), rendezvous_.timeout_seconds};
  LongWait for_others_{speakers_log(log_, false, rendezvous_.size), rendezvous_.timeout_seconds};  // The root speaks.
  std::uint64_t token_ = random_token();
  std::optional<RendezvousParent> parent_;  // At first this is the root.
  std::optional<RendezvousBranch> branch_;  // A member of a star has none.
  // What has come of the attempts to join:
  bool answered_ = false;            // by the root, on the last connection
  bool met_ = false;                 // the same, on any connection
  std::optional<Error> refusal_;     // by the root of another job, where this one's may listen on another port
  std::string other_secret_;         // the refusal by a root with another secret
  std::string unknown_;              // what the name service says as long as it does not know the address
  std::string stranger_;             // where somebody listens who has not answered as a root does
  std::string last_ = "no address";  // error
};

/// Tries again after every failure but a refusal by the root. The root may start later than this rank, its name may
/// resolve only then, and it may drop this connection among many others. The parent may leave.
RendezvousParent MemberArrival::join() {
  constexpr double kLongestPauseSeconds = 0.5;  // thousands of ranks may ask one name service
  Deadline deadline = Deadline::in(rendezvous_.timeout_seconds);
  for (double pause = 0.005; !deadline.expired(); pause = std::min(2 * pause, kLongestPauseSeconds)) {
    for (const std::uint16_t port : rendezvous_.ports) {
      if (joined_at(port, deadline)) return std::move(*parent_);
    }
    if (!other_secret_.empty() && !met_) fail(Status::mismatch, root_text(), " has refused this rank: ", other_secret_);
    mind_absent_root(last_);
    rendezvous_.expect_wanted();
    std::this_thread::sleep_for(Seconds(std::clamp(deadline.remaining_seconds(), 0.0, pause)));
  }
  give_up();
}

/// False if the root is not to be found on this port yet.
bool MemberArrival::joined_at(std::uint16_t port, Deadline& deadline) {
  Fd socket = dial(port, deadline);
  if (!socket.valid()) return false;
  const std::string address = peer_address(socket).text();
  std::string device = local_device(socket.get());
  parent_ = RendezvousParent{FrameStream(std::move(socket), wire::kLargestFailure), root_text(), std::move(device)};
  answered_ = false;
  try {
    if (introduced(deadline) && welcomed(deadline)) return true;
    last_ = (parent_->rank == 0 ? address : parent_->name) + " closed the connection";
  } catch (const WrongSecretError& error) {
    last_ = other_secret_ = error.what();  // This job's root may still be on another port.
  } catch (const Error& error) {
    const bool is_refusal = error.status() != Status::corrupt && error.status() != Status::timeout;
    if (answered_ || (is_refusal && rendezvous_.ports.size() == 1)) throw;
    last_ = sentence(address, ": ", error.what());
    if (is_refusal) refusal_ = error;
  }
  if (!answered_) stranger_ = address;
  // The ranks below this one then go back to the root's port, too.
  branch_.reset();
  children_.clear();
  parent_.reset();
  return false;
}

void MemberArrival::mind_absent_root(const std::string& why) {
  for_root_.mind([&] {
    return sentence(root_text(), " (", why, "). Start rank 0, or check MASTER_ADDR, the port and the firewall");
  });
}

void MemberArrival::give_up() const {
  if (refusal_ && !met_) throw Error(*refusal_);
  if (!unknown_.empty()) {
    fail(Status::system, "MASTER_ADDR=", rendezvous_.address, " is not a known host, and has not become one within ",
         rendezvous_.timeout_seconds, " s: ", unknown_);
  }
  const char* const what = met_ ? " closed the connection and did not answer again" : " did not answer";
  const std::string who = met_ || stranger_.empty()
                              ? ""
                              : sentence("; what listens at ", stranger_,
                                         " is no Gossamer rank, but maybe the store of torch.distributed: set "
                                         "GOSSAMER_PORT to a free port on all ranks");
  fail(Status::timeout, root_text(), what, " within ", rendezvous_.timeout_seconds, " s (last: ", last_, ")", who);
}

/// Tries each address of the root.
Fd MemberArrival::dial(std::uint16_t port, const Deadline& deadline) {
  int resolve_error = 0;
  const std::vector<SocketAddress> addresses = resolve(rendezvous_.address, port, resolve_error);
  if (resolve_error != 0) {
    last_ = gai_strerror(resolve_error);
    if (unknown_.empty() && !met_) {
      log_of_waits(log_, rendezvous_.rank, rendezvous_.size)
          .warn("MASTER_ADDR=", rendezvous_.address, " is not a known host yet (", last_, "); trying again for ",
                rendezvous_.timeout_seconds, " s");
    }
    unknown_ = last_;
    return {};
  }
  unknown_.clear();
  for (const SocketAddress& address : addresses) {
    if (Fd socket = wire::connect_to(address, deadline); socket.valid()) return socket;
    last_ = sentence(address.text(), ": ", errno_text(errno));
    log_.debug("connecting to ", root_text(), ": ", last_);
  }
  return {};
}

/// Tells the root who this is. False if the connection ends before.
bool MemberArrival::introduced(Deadline& deadline) {
  const bool is_certain = rendezvous_.ports.size() == 1;
  const Deadline patience =
      is_certain ? deadline : Deadline::in(std::min(wire::kConnectingSeconds, deadline.remaining_seconds()));
  if (!is_certain && !receive(wire::ready, 0, patience)) return false;
  parent_->stream.encrypt(rendezvous_.secret, TlsRole::client);
  const std::uint16_t port =
      rendezvous_.is_star() ? 0 : branch_.emplace(rendezvous_, token_, parent_->stream.socket()).port();
  wire::Hello hello{wire::kVersion, rendezvous_.rank, rendezvous_.job.id, rendezvous_.size, port, token_, {}};
  rendezvous_.job.words.copy(hello.job_words.data(), hello.job_words.size() - 1);
  hello.root = wire::peer_ip(parent_->stream.socket());
  parent_->stream.send(wire::hello, bytes_in(hello));
  const std::optional<std::vector<std::byte>> challenge = receive(wire::challenge, sizeof(wire::Challenge), patience);
  if (!challenge) return false;
  const wire::Ip seen = ByteReader(*challenge).get<wire::Challenge>().member;
  parent_->outer_address = wire::outer_address(parent_->stream.socket(), seen);
  answered_ = true;
  // The root may only now have begun to wait for the members, which takes up to `timeout_seconds` again.
  if (!std::exchange(met_, true)) deadline = Deadline::in(rendezvous_.timeout_seconds + wire::kGraceSeconds);
  parent_->stream.send(wire::response, *challenge);
  return true;
}

/// Waits for the other ranks, and takes children meanwhile. True once all have arrived; false if the connection to the
/// parent ends before.
bool MemberArrival::welcomed(const Deadline& deadline) {
  for (;;) {
    while (const std::optional<Frame> frame = parent_->stream.next()) {
      if (frame->kind == wire::welcome) {
        children_.tell(wire::welcome);
        return true;
      }
      if (frame->kind != wire::invitation || parent_->rank != 0 || !branch_) fail_for(*frame);
      follow(ByteReader(frame->payload).get<wire::Invitation>(), deadline);
    }
    if (parent_->stream.ended()) return false;
    if (deadline.expired()) fail_for_silence();
    for_others_.remind([&] {
      return sentence("all ", rendezvous_.size, " ranks to arrive at ", rendezvous_.place(),
                      "; rank 0 is there, and says who is missing");
    });
    if (branch_) branch_->serve(children_);
    for (const Frame& frame : children_.read()) parent_->stream.send(frame.kind, frame.payload);
    std::vector<pollfd> ready = {wire::flushed(parent_->stream)};
    if (branch_) branch_->add_to(ready);
    children_.add_to(ready);
    wire::wait_a_moment(ready, deadline);
  }
}

/// Changes from the root to another parent, if that parent can be reached.
void MemberArrival::follow(wire::Invitation invitation, const Deadline& deadline) {
  invitation.address.back() = '\0';
  const std::string name = sentence("rank ", invitation.rank, " (", printable(invitation.address.data()), ")");
  FrameStream& root = parent_->stream;
  try {
    FrameStream stream = attach_to_branch(rendezvous_, invitation, root.socket(), deadline);
    root.send(wire::attached, {});
    *parent_ = {std::move(stream),     name, parent_->device, invitation.rank, invitation.depth - 1,
                parent_->outer_address};
  } catch (const Error& error) {
    log_.info("this rank stays with rank 0 at the rendezvous, since it cannot reach ", name, ": ", error.what());
    root.send(wire::unattached, {});
  }
}

/// The payload of the root's next message, which must have this kind and size. Nothing if the connection ends.
std::optional<std::vector<std::byte>> MemberArrival::receive(wire::Kind kind, std::size_t bytes,
                                                             const Deadline& deadline) {
  std::optional<Frame> frame;
  for (;;) {
    frame = wire::await_frame(parent_->stream, Deadline::in(std::min(deadline.remaining_seconds(), 1.0)));
    if (frame || parent_->stream.ended() || deadline.expired()) break;
    mind_absent_root("something listens there, but does not answer");
  }
  if (!frame && parent_->stream.ended()) return std::nullopt;
  if (!frame) fail_for_silence();
  if (frame->kind != kind || frame->payload.size() != bytes) fail_for(*frame);
  return std::move(frame->payload);
}

void MemberArrival::fail_for(const Frame& unexpected) {
  if (unexpected.kind != wire::failure) {
    fail(Status::corrupt, parent_->name, " sent a message that is not due; is it a rank of this job?");
  }
  const Error error = wire::error_in(unexpected.payload);
  branch_.reset();
  children_.dismiss(error);
  throw Error(error);
}

void MemberArrival::fail_for_silence() const {
  const std::string way = parent_->rank == 0 ? "" : " by way of " + parent_->name;
  fail(Status::timeout, root_text(), " did not answer", way, " within ", rendezvous_.timeout_seconds, " s");
}

}  // namespace

RendezvousParent arrive_at(const Rendezvous& rendezvous, const Log& log, RendezvousChildren& children) {
  return MemberArrival(rendezvous, log, children).join();
}

}  // namespace gossamer
