#include "lib/bootstrap/rendezvous_acceptor.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <optional>
#include <utility>

#include "base/host_name.hpp"
#include "base/token.hpp"
#include "net/device.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

// Port scanners and ranks of other jobs may connect thousands of times.
constexpr std::size_t kMostWarnings = 16;
constexpr std::size_t kMostReported = 4;
// The root of a tree holds so many handshakes, and accepts no connection while so many members are invited.
constexpr std::size_t kMostAtOnce = 128;

/// This is the transcript of a connection whose hello has come.
struct ChallengedHello {
  wire::Hello hello;
  wire::Challenge challenge;
};

Acceptor listen_as_root(const Rendezvous& rendezvous) {
  const auto size = static_cast<std::size_t>(rendezvous.size);
  make_room_for_files(std::min(size, 3 * kMostAtOnce), sentence("rank 0 of ", rendezvous.size));
  // In a star only an attack or a port scan makes more connections that send nothing.
  const Acceptor::Limits limits{.connections = rendezvous.is_star() ? 64 + size : kMostAtOnce,
                                .frame_bytes = wire::kLargestHello,
                                .yields_descriptors = true,
                                .patience = std::chrono::seconds(rendezvous.is_star() ? 0 : 1)};
  const Binding binding = Binding::to_host(rendezvous.address);
  for (const std::uint16_t port : rendezvous.ports) {
    Port listener = Port::open(port, binding);
    if (listener.valid()) return {std::move(listener), limits};
    const int error = errno;
    if (error == EADDRINUSE) continue;
    fail(Status::system, "rank 0 cannot listen on port ", port, " of ", host_name(), ": ", errno_text(error));
  }
  fail(Status::system, "port ", rendezvous.ports.back(), " on ", host_name(), " is taken (", errno_text(EADDRINUSE),
       "), maybe by the store of torch.distributed; set GOSSAMER_PORT to a free one on all ranks");
}

std::string words_of(const wire::Hello& hello) {
  const auto end = std::find(hello.job_words.begin(), hello.job_words.end(), '\0');
  return printable({hello.job_words.begin(), end});
}

}  // namespace

RendezvousAcceptor::RendezvousAcceptor(const Rendezvous& rendezvous, const Log& log, RendezvousSeats& seats,
                                       RendezvousChildren& children)
    : rendezvous_(rendezvous), log_(log), seats_(seats), children_(children), acceptor_(listen_as_root(rendezvous)) {}

void RendezvousAcceptor::serve(double seconds) {
  std::vector<pollfd> ready;
  acceptor_.add_to(ready);
  if (invited_.size() >= kMostAtOnce) {
    for (pollfd& each : std::span(ready).first(acceptor_.listener().sockets().size())) each.events = 0;
  }
  children_.add_to(ready);
  for (Child& each : invited_) ready.push_back(wire::flushed(each.stream));
  wait_for(ready, seconds);
  const std::size_t unattached = unattached_;
  hear_members();
  if (unattached_ > unattached) {
    make_room_for_files(
        std::min(seats_.missing().size(), kMostAtOnce),
        sentence("rank 0, with which ", unattached_, " ranks stay since they cannot reach other ranks,"));
  }
  const auto handshake = [this](Connection& connection) { return settled(connection); };
  acceptor_.serve(handshake);
  if (invited_.size() >= kMostAtOnce) return;
  acceptor_.accept(handshake, [this](Connection& connection) {
    if (rendezvous_.ports.size() > 1) connection.stream.send(wire::ready, {});
    connection.stream.encrypt(rendezvous_.secret, TlsRole::server);
  });
}

/// Reads what has come. Returns true if the connection is then admitted, turned away, or closed by the other side.
bool RendezvousAcceptor::settled(Connection& connection) {
  try {
    while (const std::optional<Frame> frame = connection.stream.next()) {
      if (connection.transcript.empty()) {
        const ChallengedHello said{checked_hello(connection, *frame),
                                   {random_token(), wire::peer_ip(connection.stream.socket())}};
        connection.transcript = blob_with(said);
        connection.stream.send(wire::challenge, bytes_in(said.challenge));
        continue;
      }
      const auto [hello, challenge] = ByteReader(connection.transcript).get<ChallengedHello>();
      if (frame->kind != wire::response || ByteReader(frame->payload).get<std::uint64_t>() != challenge.number) {
        fail(Status::corrupt, "a response arrived that is none to the challenge");
      }
      admit(connection, hello);
      return true;
    }
    return connection.stream.ended();
  } catch (const Error& error) {
    turn_away(connection, error);
    return true;
  }
}

/// Throws the answer to a process that is no rank of this job; with status `corrupt` if it is no Gossamer rank at all.
wire::Hello RendezvousAcceptor::checked_hello(const Connection& connection, const Frame& frame) const {
  ByteReader reader(frame.payload);
  if (frame.kind != wire::hello) fail(Status::corrupt, "a message arrived where a hello is due");
  if (reader.get<std::uint32_t>() != wire::kVersion) {
    fail(Status::mismatch, connection.address.text(), " runs another version of Gossamer than rank 0 on ", host_name());
  }
  const auto hello = ByteReader(frame.payload).get<wire::Hello>();
  const std::string name = sentence("rank ", hello.rank, " (", connection.address.text(), ")");
  if (hello.job != rendezvous_.job.id) {
    // Only a caller that has proved the secret learns the job's name.
    const std::string job = connection.stream.is_encrypted() ? rendezvous_.job.words : "another job";
    fail(Status::mismatch, "port ", port(), " on ", host_name(), " belongs to ", job, "; ", name, " is of ",
         words_of(hello), ": give each job its own MASTER_PORT, or if they are one, all ranks the same GOSSAMER_JOB");
  }
  if (hello.size != rendezvous_.size) {
    fail(Status::mismatch, name, " was started with WORLD_SIZE=", hello.size,
         ", rank 0 with WORLD_SIZE=", rendezvous_.size);
  }
  if (hello.rank < 1 || hello.rank >= hello.size) fail(Status::corrupt, "there is no rank ", hello.rank);
  return hello;
}

void RendezvousAcceptor::admit(Connection& connection, const wire::Hello& hello) {
  if (seats_.seat_of(hello.rank)) hear_members();  // The process on that seat may just have left.
  if (const std::optional<std::uint32_t> seat = seats_.seat_of(hello.rank)) {
    const RendezvousSeats::Member& first = seats_[*seat].member;
    if (first.token != hello.token) {
      fail(Status::argument, "two processes say they are rank ", hello.rank, " of ", rendezvous_.size, ": ",
           first.address, " and ", connection.address.text(),
           "; give every process its own RANK, or if they are of two jobs, set GOSSAMER_JOB to another word in each");
    }
    seats_.vacate(*seat);  // The member has lost its parent, and the news is still on its way.
  }
  if (outer_address_.length == 0) outer_address_ = wire::outer_address(connection.stream.socket(), hello.root);
  const bool is_beside_root = wire::is_within_host(connection.stream.socket());
  if (!is_beside_root && hello.rank < device_rank_) {
    if (std::string device = local_device(connection.stream.fd()); !device.empty()) {
      device_ = std::move(device);
      device_rank_ = hello.rank;
    }
  }
  const std::uint32_t seat = seats_.add(
      {hello.rank, hello.token, static_cast<std::uint16_t>(hello.port), connection.address.text(), is_beside_root});
  Child child{seat, hello.rank, std::move(connection.stream)};
  if (seats_[seat].parent != RendezvousSeats::kRoot) return invite(std::move(child));
  seats_.confirm(seat);
  children_.add(std::move(child));
}

void RendezvousAcceptor::invite(Child child) {
  const RendezvousSeats::Seat& seat = seats_[child.seat];
  const RendezvousSeats::Member& parent = seats_[seat.parent].member;
  wire::Invitation invitation{child.seat, seat.depth, parent.token, parent.rank, parent.port, parent.is_beside_root,
                              {}};
  parent.address.copy(invitation.address.data(), invitation.address.size() - 1);
  child.stream.send(wire::invitation, bytes_in(invitation));
  invited_.push_back(std::move(child));
}

void RendezvousAcceptor::turn_away(Connection& connection, const Error& error) {
  wire::send_failure(connection.stream, error);
  if (dynamic_cast<const WrongSecretError*>(&error) != nullptr) {
    if (++refused_ <= kMostReported) log_.warn("turned away: ", error.what());
  } else if (error.status() == Status::corrupt) {
    if (++strangers_ > kMostWarnings) return;
    log_.warn("turned away ", connection.address.text(), ", which is no Gossamer rank, from port ", port(), ": ",
              error.what());
  } else {
    report(sentence("turned away: ", error.what()));
  }
}

void RendezvousAcceptor::hear_members() {
  for (const Frame& frame : children_.read()) {
    if (frame.kind != wire::left || frame.payload.size() != sizeof(wire::Left)) continue;
    const auto left = ByteReader(frame.payload).get<wire::Left>();
    if (seats_.is_child_of(left.seat, left.parent)) remove_departed(left.seat);
  }
  invited_.remove_if([this](Child& each) { return !seats_[each.seat].is_taken || has_answered(each); });
}

/// Returns true when the member has answered its invitation, or has gone.
bool RendezvousAcceptor::has_answered(Child& invited) {
  std::optional<Frame> answer;
  try {
    answer = invited.stream.next();
    if (!answer && !invited.stream.ended()) return false;
  } catch (const Error&) {  // No member sends such bytes.
  }
  if (!answer || (answer->kind != wire::attached && answer->kind != wire::unattached)) {
    remove_departed(invited.seat);
    return true;
  }
  seats_.confirm(invited.seat);
  if (answer->kind == wire::attached) return true;
  seats_.move_to_root(invited.seat);
  children_.add(std::move(invited));
  ++unattached_;
  return true;
}

/// A rank that has left may come again.
void RendezvousAcceptor::remove_departed(std::uint32_t seat) {
  report(seats_.name_of(seat) + " came, and left before all ranks had arrived");
  seats_.vacate(seat);
}

void RendezvousAcceptor::report(const std::string& incident) {
  if (++incidents_ > kMostReported) return;
  log_.warn(incident);
  reported_ += "; " + incident;
}

std::string RendezvousAcceptor::incidents() const {
  const std::string more = incidents_ > kMostReported ? sentence("; and ", incidents_ - kMostReported, " more") : "";
  return reported_ + more + refusals();
}

std::string RendezvousAcceptor::refusals() const {
  if (refused_ == 0) return "";
  return sentence("; ", refused_, refused_ == 1 ? " caller has" : " callers have", " been refused for another secret. ",
                  cure_for_secret());
}

void RendezvousAcceptor::close() {
  acceptor_.close();
  for (Child& each : std::exchange(invited_, {})) children_.add(std::move(each));
}

}  // namespace gossamer
