#include "lib/membership/group/handshake.hpp"

#include "base/error.hpp"
#include "base/philox.hpp"
#include "net/round_trip.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint64_t kVersion = 24;  // It covers all that processes of a group say to each other.
constexpr std::size_t kLongestFrame = 1024;

enum Kind : std::uint32_t {
  challenge = 101,
  hello = 102,
  welcome = 103,
  start_tls = 104,
  card = 105,
  full_packet = 106,
  answer = 107
};

using ContactBlob = std::array<std::byte, Contact::kBlobBytes>;

/// A challenge begins with this in all versions.
struct ChallengeHead {
  NodeId id;
  std::uint64_t version;
};
struct Challenge {
  ChallengeHead head;
  std::uint64_t group;  // It is 0 unless the callee is a member.
  std::uint32_t has_secret;
  std::uint32_t sees_public_end;
};
struct Hello {
  std::uint64_t job;
  // The challenge travels in the clear. By these two fields a callee sees whether the caller has really meant that
  // callee.
  std::uint64_t version;
  NodeId callee;
  NodeId id;
  std::uint64_t ends;  // This is hash_of_ends() as the caller sees them.
  Purpose purpose;
  std::uint64_t token;  // This is the token of the callee's contact, or 0.
  ContactBlob contact;
  ContactBlob data_contact;
};
struct Welcome {
  std::uint64_t ends;
  ContactBlob contact;
  ContactBlob data_contact;
};
struct AnswerToQuestion {
  NodeId id;
  Affiliation affiliation;
};

ContactBlob blob_of(const Contact& contact) {
  return ByteReader(contact.blob()).get<ContactBlob>();
}

std::uint64_t hash_of_ends(const FrameStream& stream) {
  const std::string ends = ends_text(stream.socket());
  return fnv1a(ends.data(), ends.size());
}

/// Only control links get the token. A data connection may go in the clear, and a question to any process.
ContactBlob contact_for(const Identity& self, Purpose purpose) {
  return blob_of(purpose == Purpose::data || purpose == Purpose::question ? Contact() : self.contact);
}

bool needs_tls(const Identity& self, Purpose purpose, bool is_public) noexcept {
  const TlsUse use = purpose == Purpose::data ? self.tls_of_data : TlsUse::always;
  return self.secret.is_set() && (use == TlsUse::always || (use == TlsUse::if_public && is_public));
}

/// Throws `corrupt` for any other frame.
template <typename Content>
Content content_of(const Frame& frame, Kind kind) {
  if (frame.kind != kind) fail(Status::corrupt, "a message of kind ", frame.kind);
  return ByteReader(frame.payload).get<Content>();
}

}  // namespace

// ---- The side that listens -----------------------------------------------------------------------------------------

IncomingHandshakes::IncomingHandshakes(const Identity& self, Port listener)
    : self_(self),
      acceptor_(
          std::move(listener),
          {.connections = kMostMembers + 64, .frame_bytes = kJumboFrameBytes, .rest = std::chrono::milliseconds(100)}) {
  for (const Fd& socket : acceptor_.listener().sockets()) guards_.emplace_back(socket.get());
}

std::vector<ProvenConnection> IncomingHandshakes::step(const std::vector<int>& ready, Welcomes is_welcome) {
  std::vector<ProvenConnection> proven;
  const auto handshake = [&](Acceptor::Connection& caller) { return is_settled(caller, is_welcome, proven); };
  acceptor_.serve(handshake);
  const auto has_caller = [&](const Fd& socket) { return std::ranges::binary_search(ready, socket.get()); };
  if (std::ranges::none_of(acceptor_.listener().sockets(), has_caller)) return proven;
  acceptor_.accept(handshake, [this](Acceptor::Connection& caller) {
    const Challenge asked{{self_.id, kVersion},
                          self_.is_member ? self_.affiliation.group : 0,
                          self_.secret.is_set() ? 1U : 0U,
                          has_public_end(caller.stream.socket()) ? 1U : 0U};
    caller.stream.send(challenge, bytes_in(asked));
  });
  return proven;
}

bool IncomingHandshakes::is_settled(Acceptor::Connection& caller, Welcomes is_welcome,
                                    std::vector<ProvenConnection>& proven) {
  try {
    std::optional<Frame> frame = caller.stream.next();
    if (frame && frame->kind == full_packet) frame = caller.stream.next();
    if (!frame) return caller.stream.ended() || seconds_since(caller.since) > Connector::kHandshakeSeconds;
    if (frame->kind == card && !self_.has_fixed_ranks) {
      cards_.push_back(caller.address.with_port(content_of<std::uint16_t>(*frame, card)));
      return true;
    }
    if (frame->kind == start_tls && self_.secret.is_set() && !caller.stream.is_encrypted()) {
      caller.stream.encrypt(self_.secret, TlsRole::server);
      return is_settled(caller, is_welcome, proven);
    }
    const auto said = content_of<Hello>(*frame, hello);
    if (said.job != self_.job || said.version != kVersion || said.callee != self_.id) return true;
    if (said.id == 0 || said.id == self_.id || said.purpose > Purpose::question) return true;
    FrameStream& stream = caller.stream;
    if (!stream.is_encrypted() && needs_tls(self_, said.purpose, has_public_end(stream.socket()))) return true;
    if (said.purpose == Purpose::question) {
      if (self_.is_member) stream.send(answer, bytes_in(AnswerToQuestion{self_.id, self_.affiliation}));
      return true;
    }
    const bool needs_token = self_.has_fixed_ranks || said.purpose == Purpose::data;
    if ((needs_token && said.token != self_.contact.token) || !is_welcome(said.id, said.purpose)) return true;
    const Contact data_contact = Contact::from_blob(said.data_contact);
    const Contact contact = Contact::from_blob(said.contact);
    const std::uint64_t ends = hash_of_ends(caller.stream);
    caller.stream.send(welcome, bytes_in(Welcome{ends, contact_for(self_, said.purpose), blob_of(self_.data_contact)}));
    proven.push_back({said.id, contact, std::move(caller.stream), said.ends == ends, said.purpose, data_contact});
  } catch (const Error& error) {  // No process of a group sends such bytes, unless OpenSSL objects to its handshake.
    const bool is_refusal = error.status() == Status::mismatch && caller.stream.is_encrypted();
    if (is_refusal && !std::exchange(has_warned_, true)) self_.log.warn("turned away: ", error.what());
  }
  return true;
}

// ---- The side that calls -------------------------------------------------------------------------------------------

OutgoingHandshake::OutgoingHandshake(const Identity& self, NodeId wanted, std::vector<SocketAddress> addresses,
                                     Purpose purpose, std::uint64_t token)
    : self_(self),
      wanted_(wanted),
      purpose_(wanted == 0 ? Purpose::question : purpose),
      token_(token),
      connector_(std::move(addresses), kLongestFrame, [this](Connector::Attempt& attempt, const Frame& frame) {
        if (!attempt.has_replied) return take_challenge(attempt, frame);
        return wanted_ == 0 ? take_answer(attempt, frame) : take_welcome(attempt, frame);
      }) {}

/// Founders would take an attempt that is given up for a loss, which they do not survive. The callee of a data
/// connection may be sending on it since the hello.
void OutgoingHandshake::give_up_stalled() {
  constexpr Seconds kFirstPatience{2};
  const auto is_stalled = [this, kFirstPatience](Connector::Attempt& attempt) {
    const Seconds patience = std::max(kFirstPatience * (1 + stalls_), attempt.has_replied ? self_.patience : Seconds());
    if (!attempt.connected || (purpose_ == Purpose::data && attempt.has_replied) ||
        Clock::now() - attempt.since < patience)
      return false;
    ++stalls_;
    reset_connection(attempt.stream);
    return true;
  };
  if (self_.has_begun_steps) std::erase_if(connector_.attempts(), is_stalled);
  // The hello lies behind the gap, so the callee knows nothing of such an attempt. It may have begun before the other
  // direction's small packets were taken over.
  std::erase_if(connector_.attempts(), [this](Connector::Attempt& attempt) {
    const int fd = attempt.stream.fd();
    if (!attempt.has_replied || has_small_segments(fd) || !has_lasting_gap(fd)) return false;
    take_small_packets();
    reset_connection(attempt.stream);
    return true;
  });
}

void OutgoingHandshake::take_small_packets() noexcept {
  connector_.limit_segments(kSmallSegmentBytes);
}

/// A path that loses full packets shows before the steps begin, while a new attempt still costs no member its place.
void OutgoingHandshake::pad(FrameStream& stream) const {
  if (self_.has_begun_steps || purpose_ != Purpose::link) return;
  if (has_small_segments(stream.fd()) || !reports_gaps(stream.fd())) return;
  if (const std::size_t bytes = segment_bytes_of(stream.fd()); bytes <= kJumboFrameBytes)
    stream.send(full_packet, Blob(bytes));
}

OutgoingHandshake::~OutgoingHandshake() {
  for (Connector::Attempt& attempt : connector_.attempts()) reset_connection(attempt.stream);
}

std::optional<ProvenConnection> OutgoingHandshake::step() {
  std::optional<FrameStream> stream = connector_.step();
  if (!stream) {
    give_up_stalled();
    return std::nullopt;
  }
  return ProvenConnection{wanted_, welcomed_by_, std::move(*stream), is_direct_, purpose_, data_contact_};
}

bool OutgoingHandshake::has_no_route() noexcept {
  return has_failed() && std::ranges::none_of(connector_.attempts(), &Connector::Attempt::connected);
}

bool OutgoingHandshake::has_said_hello() const noexcept {
  return std::ranges::any_of(connector_.attempts(), &Connector::Attempt::has_replied);
}

Connector::Progress OutgoingHandshake::take_challenge(Connector::Attempt& attempt, const Frame& frame) {
  const SocketAddress& address = connector_.address_of(attempt);
  const auto head = content_of<ChallengeHead>(frame, challenge);
  if (wanted_ != 0 && head.id != wanted_) return Progress::failed;
  if (head.version != kVersion) {
    refusal_ = sentence("the process at ", address.text(), " runs another Gossamer");
    return Progress::failed;
  }
  const auto asked = content_of<Challenge>(frame, challenge);
  if (wanted_ == 0 && (asked.group == 0 || asked.group == self_.affiliation.group)) {  // No question is needed.
    if (head.id != 0) seen_ = {head.id, address, asked.group == 0 ? Affiliation() : self_.affiliation};
    if (self_.is_member && asked.group == 0) {
      attempt.stream.send(card, bytes_in(self_.contact.port));
      attempt.stream.disconnect();  // A reset might destroy the card on its way.
    }
    return Progress::failed;
  }
  if (has_said_hello()) return Progress::failed;  // A second hello would take the place of the first at the other side.
  if ((asked.has_secret != 0) != self_.secret.is_set()) {
    refusal_ =
        sentence("the process at ", address.text(), secrets_differ(self_.secret.is_set(), asked.has_secret != 0));
    return Progress::failed;
  }
  pad(attempt.stream);
  if (needs_tls(self_, purpose_, asked.sees_public_end != 0 || has_public_end(attempt.stream.socket()))) {
    attempt.stream.send(start_tls, {});
    attempt.stream.encrypt(self_.secret, TlsRole::client);
  }
  const Hello said{self_.job,
                   kVersion,
                   head.id,
                   self_.id,
                   hash_of_ends(attempt.stream),
                   purpose_,
                   token_,
                   contact_for(self_, purpose_),
                   blob_of(self_.data_contact)};
  attempt.has_replied = true;
  attempt.stream.send(hello, bytes_in(said));
  return Progress::none;
}

Connector::Progress OutgoingHandshake::take_answer(const Connector::Attempt& attempt, const Frame& frame) {
  const auto said = content_of<AnswerToQuestion>(frame, answer);
  if (said.id != 0) seen_ = {said.id, connector_.address_of(attempt), said.affiliation};
  return Progress::failed;  // The connection has no further use.
}

Connector::Progress OutgoingHandshake::take_welcome(const Connector::Attempt& attempt, const Frame& frame) {
  const auto said = content_of<Welcome>(frame, welcome);
  welcomed_by_ = Contact::from_blob(said.contact);
  data_contact_ = Contact::from_blob(said.data_contact);
  is_direct_ = said.ends == hash_of_ends(attempt.stream);
  return Progress::succeeded;
}

}  // namespace gossamer::group
