#include "net/rank_handshakes.hpp"

#include <algorithm>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::uint32_t kRankHello = 1;
constexpr std::uint32_t kRankWelcome = 2;
constexpr double kLongestSecondTurnSeconds = 4;  // enough to try eight addresses, or to send a lost packet twice more

}  // namespace

RankHandshakes::RankHandshakes(Acceptor& acceptor, std::uint64_t token, const Secret& secret, double timeout_seconds,
                               TlsUse use)
    : acceptor_(acceptor),
      token_(token),
      secret_(secret),
      use_(secret.is_set() ? use : TlsUse::never),
      second_turn_seconds_(std::min(kLongestSecondTurnSeconds, timeout_seconds / 3)) {}

void RankHandshakes::connect(int rank, std::vector<SocketAddress> candidates, const Hello& hello, std::uint64_t answer,
                             Turn turn) {
  Connector connector(std::move(candidates), Frame{kRankHello, blob_with(hello)},
                      Frame{kRankWelcome, blob_with(answer)}, secret_, use_);
  outgoing_.push_back({rank, hello.index, turn, std::move(connector)});
}

std::vector<RankHandshakes::Outcome> RankHandshakes::step(const Admission& admit) {
  std::vector<Outcome> outcomes;
  const auto handshake = [&](Acceptor::Connection& each) { return answer_hello(each.stream, admit, outcomes); };
  acceptor_.serve(handshake);
  acceptor_.accept(handshake, [this](Acceptor::Connection& each) {
    if (use_ == TlsUse::always) each.stream.encrypt(secret_, TlsRole::server);
  });
  outgoing_.remove_if([&](Outgoing& each) { return is_over(each, outcomes); });
  return outcomes;
}

bool RankHandshakes::is_over(Outgoing& outgoing, std::vector<Outcome>& outcomes) {
  constexpr int kSecondTries = 16;  // Each follows a pause of that part of second_turn_seconds_.
  if (answered_.contains({outgoing.rank, outgoing.index})) return true;
  const double waited = seconds_since(outgoing.since) / second_turn_seconds_;
  if (outgoing.turn == Turn::second && waited * kSecondTries < 1) return false;
  if (std::optional<FrameStream> stream = outgoing.connector.step()) {
    answered_.emplace(outgoing.rank, outgoing.index);
    outcomes.push_back({outgoing.rank, std::move(*stream), outgoing.index == 0});
    return true;
  }
  if (!outgoing.connector.failed() || (outgoing.turn == Turn::first && waited < 1)) return false;
  if (outgoing.turn == Turn::second) {  // The other rank may have turned it away for an attempt that has failed since.
    outgoing.connector.restart();
    outgoing.since = Clock::now();
    return ++outgoing.tries > kSecondTries;
  }
  outcomes.push_back({outgoing.rank, FrameStream({}, 0), outgoing.index == 0, report_of(outgoing)});
  return true;
}

bool RankHandshakes::has_first_hello_under_way(int rank) {
  return std::ranges::any_of(outgoing_, [rank](Outgoing& each) {
    return each.rank == rank && each.turn == Turn::first &&
           std::ranges::any_of(each.connector.attempts(), &Connector::Attempt::connected);
  });
}

/// Behind NAT only this side may see a public address. The caller then repeats its hello by TLS.
bool RankHandshakes::begins_tls(FrameStream& stream, const Frame& first) const {
  if (use_ != TlsUse::if_public || stream.is_encrypted()) return false;
  if (first.kind != Connector::kStartTls) {
    if (!has_public_end(stream.socket())) return false;
    stream.send(Connector::kStartTls, {});
  }
  stream.encrypt(secret_, TlsRole::server);
  return true;
}

bool RankHandshakes::answer_hello(FrameStream& stream, const Admission& admit, std::vector<Outcome>& outcomes) {
  try {
    std::optional<Frame> frame = stream.next();
    if (frame && begins_tls(stream, *frame)) frame = stream.next();
    if (!frame) return stream.ended();
    const auto hello = ByteReader(frame->payload).get<Hello>();
    if (frame->kind != kRankHello || hello.token != token_ || has_first_hello_under_way(hello.rank)) return true;
    const std::optional<std::uint64_t> answer = admit(hello.rank, hello.index);
    // A rank tries several addresses at once, and goes on with the one that is answered.
    if (!answer || !answered_.emplace(hello.rank, hello.index).second) return true;
    stream.send(kRankWelcome, bytes_in(*answer));
    outcomes.push_back({hello.rank, std::move(stream)});
  } catch (const Error& error) {  // No rank sends such bytes, unless OpenSSL objects to a rank's handshake.
    if (error.status() == Status::mismatch) refusal_ = error.what();
  }
  return true;
}

std::string RankHandshakes::report(int rank) const {
  const auto found = std::ranges::find(outgoing_, rank, &Outgoing::rank);
  return found == outgoing_.end() ? "" : report_of(*found);
}

/// Only the side that listens knows why OpenSSL has refused a handshake.
std::string RankHandshakes::report_of(const Outgoing& outgoing) const {
  return outgoing.connector.report() + (refusal_.empty() ? "" : "; this rank has turned a caller away: " + refusal_);
}

std::vector<pollfd> RankHandshakes::waits_for() const {
  std::vector<pollfd> ready;
  acceptor_.add_to(ready);
  for (const Outgoing& each : outgoing_) each.connector.add_to(ready);
  return ready;
}

}  // namespace gossamer
