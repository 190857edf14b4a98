#include "lib/membership/group/handshake.hpp"

#include <cerrno>

#include "base/error.hpp"
#include "base/philox.hpp"
#include "base/token.hpp"

namespace gossamer::group {
namespace {

constexpr std::uint64_t kVersion = 3;  // of all that processes of a group say to each other
constexpr std::size_t kLongestFrame = 1024;
constexpr auto kLongestHandshake = std::chrono::seconds(10);

enum Kind : std::uint32_t { challenge = 101, hello = 102, welcome = 103, wrong_secret = 104, card = 105 };

using ContactBlob = std::array<std::byte, Contact::kBlobBytes>;

/// With which a challenge begins in all versions.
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
  std::uint64_t ends;  // hash_of_ends(), as the caller sees them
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

void reset_connection(FrameStream& stream) noexcept {
  const linger at_once{1, 0};
  setsockopt(stream.fd(), SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
  stream.disconnect();
}

// ---- The side that listens -----------------------------------------------------------------------------------------

std::vector<Met> Door::step(const std::vector<int>& ready) {
  constexpr std::size_t kMostCallers = kMostMembers + 64;  // of more, those go that have said nothing for longest
  const bool is_called = std::ranges::binary_search(ready, listener_.get());
  for (std::size_t accepted = 0; is_called && accepted < kMostCallers; ++accepted) {
    Fd socket = accept_on(listener_);
    if (!socket.valid()) break;
    if (callers_.size() == kMostCallers) callers_.pop_front();
    const Affiliation shown = self_.is_member ? self_.affiliation : Affiliation();
    const Challenge asked{{self_.job, kVersion}, self_.name, random_token(), shown};
    const Bytes bytes = bytes_in(asked);
    callers_.push_back({FrameStream(std::move(socket), kLongestFrame), {bytes.begin(), bytes.end()}, Clock::now()});
    callers_.back().stream.send(challenge, bytes);
  }
  std::vector<Met> met;
  callers_.remove_if([&](Caller& caller) { return is_settled(caller, met); });
  return met;
}

bool Door::is_settled(Caller& caller, std::vector<Met>& met) {
  try {
    const std::optional<Frame> frame = caller.stream.next();
    if (!frame) return caller.stream.ended() || Clock::now() - caller.since > kLongestHandshake;
    if (frame->kind == card) {
      const Contact sender{0, content_of<std::uint16_t>(*frame, card), {}, {peer_address(caller.stream.socket())}};
      cards_.push_back(sender.candidates(false).front());
      return true;
    }
    const auto [said, proof] = content_of<Proven<Hello>>(*frame, hello);
    if (!self_.secret.confirms(proof, "caller", {caller.challenge, bytes_in(said)})) {
      caller.stream.send(wrong_secret, {});
      return true;
    }
    const Contact contact = Contact::from_blob(said.contact);
    Proven<Welcome> reply{{blob_of(self_.contact)}, {}};
    reply.proof = self_.secret.prove("door", {caller.challenge, bytes_in(said), bytes_in(reply.content)});
    caller.stream.send(welcome, bytes_in(reply));
    const bool is_direct = said.ends == hash_of_ends(caller.stream);
    if (said.name != 0 && said.name != self_.name) {
      met.push_back({said.name, contact, std::move(caller.stream), is_direct});
    }
  } catch (const Error&) {
    // What no process of a group sends.
  }
  return true;
}

void Door::add_to(std::vector<pollfd>& ready) const {
  ready.push_back({listener_.get(), POLLIN, 0});
  for (const Caller& caller : callers_) ready.push_back({caller.stream.fd(), POLLIN, 0});
}

// ---- The side that calls -------------------------------------------------------------------------------------------

Dial::~Dial() {
  for (Attempt& attempt : attempts_) reset_connection(attempt.stream);
}

std::optional<Met> Dial::step() {
  std::optional<Met> met;
  attempts_.remove_if([&](Attempt& attempt) {
    const Progress progress = met ? Progress::none : advance(attempt, met);
    if (progress == Progress::over) {
      reset_connection(attempt.stream);
      ++failures_;
    }
    return progress != Progress::none;
  });
  if (met) return met;
  // The system would wait a second before it sends a lost first packet again, and then longer.
  constexpr auto kApart = std::chrono::milliseconds(200);
  const Clock::time_point now = Clock::now();
  while (!addresses_.empty() && ((attempts_.empty() && !has_failed()) || now - last_begun_ > kApart)) begin_next(now);
  return std::nullopt;
}

void Dial::begin_next(Clock::time_point now) {
  const std::size_t address = begun_++ % addresses_.size();
  last_begun_ = now;
  if (std::ranges::any_of(attempts_, [&](const Attempt& each) { return each.connected && each.address == address; })) {
    return;
  }
  if (Fd socket = start_connect(addresses_[address]); socket.valid()) {
    attempts_.push_back({FrameStream(std::move(socket), kLongestFrame), address, now});
  } else {
    ++failures_;
  }
}

Dial::Progress Dial::advance(Attempt& attempt, std::optional<Met>& met) {
  constexpr auto kLongestConnect = std::chrono::seconds(2);
  if (Clock::now() - attempt.since > (attempt.connected ? kLongestHandshake : kLongestConnect)) return Progress::over;
  const int result = attempt.connected ? 0 : connect_result(attempt.stream.socket());
  if (result != 0) return result == EINPROGRESS ? Progress::none : Progress::over;
  attempt.connected = true;
  try {
    const std::optional<Frame> frame = attempt.stream.next();
    if (!frame) return attempt.stream.ended() ? Progress::over : Progress::none;
    if (attempt.said.empty()) return answer(attempt, *frame);
    if (frame->kind != wrong_secret) {
      const auto [said, proof] = content_of<Proven<Welcome>>(*frame, welcome);
      if (self_.secret.confirms(proof, "door", {attempt.said, bytes_in(said)})) {
        met = Met{wanted_, Contact::from_blob(said.contact), std::move(attempt.stream)};
        return Progress::welcomed;
      }
    }
    refusal_ = sentence("the process of this job at ", addresses_[attempt.address].text(),
                        self_.secret.is_set() ? " has another secret, or none" : " has a secret, and this one none",
                        ": give all the same secret_file= or GOSSAMER_SECRET");
  } catch (const Error&) {
    // Another program listens there.
  }
  return Progress::over;
}

Dial::Progress Dial::answer(Attempt& attempt, const Frame& frame) {
  const auto head = content_of<ChallengeHead>(frame, challenge);
  if (head.job != self_.job) return Progress::over;
  if (head.version != kVersion) {
    refusal_ = sentence("the process of this job at ", addresses_[attempt.address].text(), " runs another Gossamer");
    return Progress::over;
  }
  const auto asked = content_of<Challenge>(frame, challenge);
  if (wanted_ == 0) {
    if (asked.name != 0) seen_ = {asked.name, addresses_[attempt.address], asked.affiliation};
    if (self_.is_member && asked.affiliation.group == 0) {
      attempt.stream.send(card, bytes_in(self_.contact.port));
      attempt.stream.disconnect();  // a reset might destroy the card on its way
    }
    return Progress::over;
  }
  // A second hello would take the place of the first at the door.
  const bool is_second = std::ranges::any_of(attempts_, [](const Attempt& each) { return !each.said.empty(); });
  if (asked.name != wanted_ || is_second) return Progress::over;
  Proven<Hello> said{{self_.name, random_token(), hash_of_ends(attempt.stream), blob_of(self_.contact)}, {}};
  said.proof = self_.secret.prove("caller", {bytes_in(asked), bytes_in(said.content)});
  attempt.stream.send(hello, bytes_in(said));
  for (const Bytes part : {bytes_in(asked), bytes_in(said.content)}) {
    attempt.said.insert(attempt.said.end(), part.begin(), part.end());
  }
  return Progress::none;
}

void Dial::add_to(std::vector<pollfd>& ready) const {
  for (const Attempt& attempt : attempts_) {
    ready.push_back({attempt.stream.fd(), static_cast<short>(attempt.connected ? POLLIN : POLLOUT), 0});
  }
}

}  // namespace gossamer::group
