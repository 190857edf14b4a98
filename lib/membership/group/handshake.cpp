#include "lib/membership/group/handshake.hpp"

#include "base/error.hpp"
#include "base/philox.hpp"
#include "base/token.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint64_t kVersion = 3;  // It covers all that processes of a group say to each other.
constexpr std::size_t kLongestFrame = 1024;

enum Kind : std::uint32_t { challenge = 101, hello = 102, welcome = 103, wrong_secret = 104, card = 105 };

using ContactBlob = std::array<std::byte, Contact::kBlobBytes>;

/// A challenge begins with this in all versions.
struct ChallengeHead {
  std::uint64_t job;
  std::uint64_t version;
};
struct Challenge {
  ChallengeHead head;
  Name name;
  std::uint64_t nonce;
  Affiliation affiliation;
};
struct Hello {
  Name name;
  std::uint64_t nonce;
  std::uint64_t ends;  // This is hash_of_ends() as the caller sees them.
  ContactBlob contact;
};
struct Welcome {
  ContactBlob contact;
};
template <typename Content>
struct Proven {
  Content content;
  Secret::Proof proof;
};

ContactBlob blob_of(const Contact& contact) {
  return ByteReader(contact.blob()).get<ContactBlob>();
}

std::uint64_t hash_of_ends(const FrameStream& stream) {
  const std::string ends = ends_text(stream.socket());
  return fnv1a(ends.data(), ends.size());
}

/// Throws `corrupt` for any other frame.
template <typename Content>
Content content_of(const Frame& frame, Kind kind) {
  if (frame.kind != kind) fail(Status::corrupt, "a message of kind ", frame.kind);
  return ByteReader(frame.payload).get<Content>();
}

}  // namespace

// ---- The side that listens -----------------------------------------------------------------------------------------

IncomingHandshakes::IncomingHandshakes(const Identity& self, Fd listener)
    : self_(self), acceptor_(std::move(listener), {kMostMembers + 64, kLongestFrame}) {}

std::vector<ProvenConnection> IncomingHandshakes::step(const std::vector<int>& ready) {
  std::vector<ProvenConnection> proven;
  const auto handshake = [&](Acceptor::Connection& caller) { return is_settled(caller, proven); };
  acceptor_.serve(handshake);
  if (!std::ranges::binary_search(ready, acceptor_.fd())) return proven;
  acceptor_.accept(handshake, [this](Acceptor::Connection& caller) {
    const Affiliation shown = self_.is_member ? self_.affiliation : Affiliation();
    const Challenge asked{{self_.job, kVersion}, self_.name, random_token(), shown};
    caller.transcript.assign(bytes_in(asked).begin(), bytes_in(asked).end());
    caller.stream.send(challenge, caller.transcript);
  });
  return proven;
}

bool IncomingHandshakes::is_settled(Acceptor::Connection& caller, std::vector<ProvenConnection>& proven) {
  try {
    const std::optional<Frame> frame = caller.stream.next();
    if (!frame) return caller.stream.ended() || seconds_since(caller.since) > Connector::kHandshakeSeconds;
    if (frame->kind == card) {
      const Contact sender{0, content_of<std::uint16_t>(*frame, card), {}, {caller.address}};
      cards_.push_back(sender.candidates(false).front());
      return true;
    }
    const auto [said, proof] = content_of<Proven<Hello>>(*frame, hello);
    if (!self_.secret.confirms(proof, "caller", {caller.transcript, bytes_in(said)})) {
      caller.stream.send(wrong_secret, {});
      return true;
    }
    const Contact contact = Contact::from_blob(said.contact);
    Proven<Welcome> reply{{blob_of(self_.contact)}, {}};
    reply.proof = self_.secret.prove("door", {caller.transcript, bytes_in(said), bytes_in(reply.content)});
    caller.stream.send(welcome, bytes_in(reply));
    const bool is_direct = said.ends == hash_of_ends(caller.stream);
    if (said.name != 0 && said.name != self_.name) {
      proven.push_back({said.name, contact, std::move(caller.stream), is_direct});
    }
  } catch (const Error&) {  // No process of a group sends such bytes.
  }
  return true;
}

// ---- The side that calls -------------------------------------------------------------------------------------------

OutgoingHandshake::OutgoingHandshake(const Identity& self, Name wanted, std::vector<SocketAddress> addresses)
    : self_(self),
      wanted_(wanted),
      connector_(std::move(addresses), kLongestFrame, [this](Connector::Attempt& attempt, const Frame& frame) {
        return attempt.transcript.empty() ? take_challenge(attempt, frame) : take_welcome(attempt, frame);
      }) {}

OutgoingHandshake::~OutgoingHandshake() {
  for (Connector::Attempt& attempt : connector_.attempts()) reset_connection(attempt.stream);
}

std::optional<ProvenConnection> OutgoingHandshake::step() {
  std::optional<FrameStream> stream = connector_.step();
  if (!stream) return std::nullopt;
  return ProvenConnection{wanted_, welcomed_by_, std::move(*stream)};
}

Connector::Progress OutgoingHandshake::take_challenge(Connector::Attempt& attempt, const Frame& frame) {
  const SocketAddress& address = connector_.address_of(attempt);
  const auto head = content_of<ChallengeHead>(frame, challenge);
  if (head.job != self_.job) return Progress::failed;
  if (head.version != kVersion) {
    refusal_ = sentence("the process of this job at ", address.text(), " runs another Gossamer");
    return Progress::failed;
  }
  const auto asked = content_of<Challenge>(frame, challenge);
  if (wanted_ == 0) {
    if (asked.name != 0) seen_ = {asked.name, address, asked.affiliation};
    if (self_.is_member && asked.affiliation.group == 0) {
      attempt.stream.send(card, bytes_in(self_.contact.port));
      attempt.stream.disconnect();  // A reset might destroy the card on its way.
    }
    return Progress::failed;
  }
  // A second hello would take the place of the first at the other side.
  const bool is_second =
      std::ranges::any_of(connector_.attempts(), [](const auto& each) { return !each.transcript.empty(); });
  if (asked.name != wanted_ || is_second) return Progress::failed;
  Proven<Hello> said{{self_.name, random_token(), hash_of_ends(attempt.stream), blob_of(self_.contact)}, {}};
  said.proof = self_.secret.prove("caller", {bytes_in(asked), bytes_in(said.content)});
  attempt.stream.send(hello, bytes_in(said));
  for (const Bytes part : {bytes_in(asked), bytes_in(said.content)}) {
    attempt.transcript.insert(attempt.transcript.end(), part.begin(), part.end());
  }
  return Progress::none;
}

Connector::Progress OutgoingHandshake::take_welcome(const Connector::Attempt& attempt, const Frame& frame) {
  if (frame.kind != wrong_secret) {
    const auto [said, proof] = content_of<Proven<Welcome>>(frame, welcome);
    if (self_.secret.confirms(proof, "door", {attempt.transcript, bytes_in(said)})) {
      welcomed_by_ = Contact::from_blob(said.contact);
      return Progress::succeeded;
    }
  }
  refusal_ = sentence("the process of this job at ", connector_.address_of(attempt).text(),
                      self_.secret.is_set() ? " has another secret, or none" : " has a secret, and this one none",
                      ": give all the same secret_file= or GOSSAMER_SECRET");
  return Progress::failed;
}

}  // namespace gossamer::group
