#include "net/rank_handshakes.hpp"

#include <algorithm>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::uint32_t kRankHello = 1;
constexpr std::uint32_t kRankWelcome = 2;

template <typename Value>
Frame frame_with(std::uint32_t kind, const Value& value) {
  const Bytes bytes = std::as_bytes(std::span(&value, 1));
  return {kind, {bytes.begin(), bytes.end()}};
}

}  // namespace

void RankHandshakes::connect(int rank, std::vector<SocketAddress> candidates, const Hello& hello,
                             std::uint64_t answer) {
  Connector connector(std::move(candidates), frame_with(kRankHello, hello), frame_with(kRankWelcome, answer), secret_);
  outgoing_.push_back({rank, hello.index == 0, std::move(connector)});
}

std::vector<RankHandshakes::Outcome> RankHandshakes::step(const Admission& admit) {
  std::vector<Outcome> outcomes;
  const auto handshake = [&](Acceptor::Connection& each) { return answer_hello(each.stream, admit, outcomes); };
  acceptor_.serve(handshake);
  acceptor_.accept(handshake, [this](Acceptor::Connection& each) { each.stream.encrypt(secret_, TlsRole::server); });
  outgoing_.remove_if([&](Outgoing& each) {
    std::optional<FrameStream> stream = each.connector.step();
    if (!stream && !each.connector.failed()) return false;
    const std::string no_route = stream ? "" : each.connector.report();
    outcomes.push_back({each.rank, stream ? std::move(*stream) : FrameStream({}, 0), each.is_first, no_route});
    return true;
  });
  return outcomes;
}

bool RankHandshakes::answer_hello(FrameStream& stream, const Admission& admit, std::vector<Outcome>& outcomes) {
  try {
    const std::optional<Frame> frame = stream.next();
    if (!frame) return stream.ended();
    const auto hello = ByteReader(frame->payload).get<Hello>();
    if (frame->kind != kRankHello || hello.token != token_) return true;
    const std::optional<std::uint64_t> answer = admit(hello.rank, hello.index);
    // A rank tries several addresses at once, and goes on with the one that is answered.
    if (!answer || !answered_.emplace(hello.rank, hello.index).second) return true;
    stream.send(kRankWelcome, frame_with(kRankWelcome, *answer).payload);
    outcomes.push_back({hello.rank, std::move(stream)});
  } catch (const Error&) {  // No rank sends such bytes.
  }
  return true;
}

std::string RankHandshakes::report(int rank) const {
  const auto found = std::ranges::find(outgoing_, rank, &Outgoing::rank);
  return found == outgoing_.end() ? "" : found->connector.report();
}

std::vector<pollfd> RankHandshakes::waits_for() const {
  std::vector<pollfd> ready;
  acceptor_.add_to(ready);
  for (const Outgoing& each : outgoing_) each.connector.add_to(ready);
  return ready;
}

}  // namespace gossamer
