#include "lib/bootstrap/rendezvous_acceptor.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/token.hpp"
#include "net/open_files.hpp"

namespace gossamer {
namespace {

namespace wire = rendezvous_wire;

// Port scanners and ranks of other jobs may connect thousands of times.
constexpr std::size_t kMostWarnings = 16;
constexpr std::size_t kMostReported = 4;

/// This is the transcript of a connection whose hello has come.
struct ChallengedHello {
  wire::Hello hello;
  std::uint64_t challenge;  // It is random, so that a recorded handshake cannot take a rank's place.
};

Acceptor listen_as_root(const Rendezvous& rendezvous) {
  const auto size = static_cast<std::size_t>(rendezvous.size);
  make_room_for_files(size, sentence("rank 0 of ", rendezvous.size));
  for (const std::uint16_t port : rendezvous.ports) {
    Fd listener = listen_at(rendezvous.address, port);
    // Only an attack or a port scan makes more connections that send nothing.
    if (listener.valid()) return {std::move(listener), {64 + size, wire::kLargestHello, /*yields_descriptors=*/true}};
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

/// Says whether a member still waits to be welcomed: until then it sends nothing and keeps its connection.
bool waits(const FrameStream& stream) {
  char byte = 0;
  const ssize_t seen = recv(stream.fd(), &byte, 1, MSG_PEEK | MSG_DONTWAIT);
  return seen < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR);
}

}  // namespace

void send_failure(FrameStream& stream, Status status, std::string_view why) {
  why = why.substr(0, wire::kLargestFailure - sizeof(std::int32_t));
  std::vector<std::byte> message(sizeof(std::int32_t) + why.size());
  ByteWriter writer(message);
  writer.put(static_cast<std::int32_t>(status));
  writer.put_bytes(std::as_bytes(std::span(why)));
  stream.send(wire::failure, message);
}

RendezvousAcceptor::RendezvousAcceptor(const Rendezvous& rendezvous, const Log& log)
    : rendezvous_(rendezvous),
      log_(log),
      members_(static_cast<std::size_t>(rendezvous.size)),
      acceptor_(listen_as_root(rendezvous)) {}

void RendezvousAcceptor::serve(double seconds) {
  std::vector<pollfd> ready;
  acceptor_.add_to(ready);
  for (const RendezvousMember& member : members_) {
    if (member.stream) ready.push_back({member.stream->fd(), POLLIN, 0});
  }
  wait_for(ready, seconds);
  remove_departed();
  const auto handshake = [this](Connection& connection) { return settled(connection); };
  acceptor_.serve(handshake);
  acceptor_.accept(handshake, [this](Connection& connection) {
    if (rendezvous_.ports.size() > 1) connection.stream.send(wire::ready, {});
  });
}

/// Reads what has come. Returns true if the connection is then admitted, turned away, or closed by the other side.
bool RendezvousAcceptor::settled(Connection& connection) {
  try {
    while (const std::optional<Frame> frame = connection.stream.next()) {
      if (connection.transcript.empty()) {
        const ChallengedHello said{checked_hello(connection, *frame), random_token()};
        connection.transcript.assign(bytes_in(said).begin(), bytes_in(said).end());
        connection.stream.send(wire::challenge, bytes_in(said.challenge));
        continue;
      }
      const auto [hello, challenge] = ByteReader(connection.transcript).get<ChallengedHello>();
      if (frame->kind != wire::response || ByteReader(frame->payload).get<std::uint64_t>() != challenge) {
        fail(Status::corrupt, "a response arrived that is none to the challenge");
      }
      check_secret(connection, hello, frame->payload);
      admit(connection, hello.rank);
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
    fail(Status::mismatch, "port ", port(), " on ", host_name(), " belongs to ", rendezvous_.job.words, "; ", name,
         " is of ", words_of(hello),
         ": give each job its own MASTER_PORT, or if they are one, all ranks the same GOSSAMER_JOB");
  }
  if (hello.size != rendezvous_.size) {
    fail(Status::mismatch, name, " was started with WORLD_SIZE=", hello.size,
         ", rank 0 with WORLD_SIZE=", rendezvous_.size);
  }
  if (hello.rank < 1 || hello.rank >= hello.size) fail(Status::corrupt, "there is no rank ", hello.rank);
  return hello;
}

/// Throws `mismatch` unless the member knows the secret, and then proves to it that the root does.
void RendezvousAcceptor::check_secret(Connection& connection, const wire::Hello& hello, Bytes response) const {
  const Secret& secret = rendezvous_.secret;
  const auto refuse = [&](std::string_view what) {
    fail(Status::mismatch, "rank ", hello.rank, " (", connection.address.text(), ") has ", what,
         ": give all ranks the same secret_file= or GOSSAMER_SECRET");
  };
  const bool is_proven = response.size() == sizeof(wire::ProvenResponse);
  if (is_proven != secret.is_set()) refuse(is_proven ? "a secret, and rank 0 none" : "no secret, and rank 0 has one");
  if (!is_proven) return;
  const auto [challenge, nonce, proof] = ByteReader(response).get<wire::ProvenResponse>();
  const auto said = {bytes_in(challenge), bytes_in(nonce), bytes_in(hello)};
  if (!secret.confirms(proof, "member", said)) refuse("another secret than rank 0");
  connection.stream.send(wire::proof, secret.prove("root", said));
}

void RendezvousAcceptor::admit(Connection& connection, int rank) {
  RendezvousMember& member = members_[static_cast<std::size_t>(rank)];
  if (member.stream && waits(*member.stream)) {
    fail(Status::argument, "two processes say they are rank ", rank, " of ", rendezvous_.size, ": ", member.address,
         " and ", connection.address.text(),
         "; give every process its own RANK, or if they are of two jobs, set GOSSAMER_JOB to another word in each");
  }
  connection.stream.accept_up_to(wire::kLargestBlob);
  member = {std::move(connection.stream), connection.address.text()};
}

void RendezvousAcceptor::turn_away(Connection& connection, const Error& error) {
  send_failure(connection.stream, error.status(), error.what());
  if (error.status() == Status::corrupt) {
    if (++strangers_ > kMostWarnings) return;
    log_.warn("turned away ", connection.address.text(), ", which is no Gossamer rank, from port ", port(), ": ",
              error.what());
  } else {
    report(sentence("turned away: ", error.what()));
  }
}

/// A rank that has left may come again.
void RendezvousAcceptor::remove_departed() {
  for (std::size_t rank = 1; rank < members_.size(); ++rank) {
    RendezvousMember& member = members_[rank];
    if (!member.stream || waits(*member.stream)) continue;
    report(sentence("rank ", rank, " (", member.address, ") came, and left before all ranks had arrived"));
    member = {};
  }
}

void RendezvousAcceptor::report(const std::string& incident) {
  if (++incidents_ > kMostReported) return;
  log_.warn(incident);
  reported_ += "; " + incident;
}

std::vector<int> RendezvousAcceptor::missing() const {
  std::vector<int> ranks;
  for (std::size_t rank = 1; rank < members_.size(); ++rank) {
    if (!members_[rank].stream) ranks.push_back(static_cast<int>(rank));
  }
  return ranks;
}

std::string RendezvousAcceptor::incidents() const {
  return incidents_ > kMostReported ? sentence(reported_, "; and ", incidents_ - kMostReported, " more") : reported_;
}

std::vector<RendezvousMember> RendezvousAcceptor::take_members() {
  acceptor_.close();
  return std::move(members_);
}

}  // namespace gossamer
