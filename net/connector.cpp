#include "net/connector.hpp"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/error.hpp"

namespace gossamer {

void reset_connection(FrameStream& stream) noexcept {
  reset_at_close(stream.socket());
  stream.disconnect();
}

Connector::Connector(std::vector<SocketAddress> candidates, std::optional<Frame> greeting, const Frame& answer,
                     const Secret& secret, TlsUse use)
    : Connector(std::move(candidates), answer.payload.size(), [answer](Attempt&, const Frame& frame) {
        return frame.kind == answer.kind && frame.payload == answer.payload ? Progress::succeeded : Progress::failed;
      }) {
  greeting_ = std::move(greeting);
  secret_ = secret;
  use_ = use;
  is_persistent_ = false;
}

std::optional<FrameStream> Connector::step() {
  for (auto attempt = attempts_.begin(); attempt != attempts_.end();) {
    const Progress progress = advance(*attempt);
    if (progress == Progress::succeeded) return std::move(attempt->stream);
    if (progress == Progress::failed && is_persistent_) reset_connection(attempt->stream);
    attempt = progress == Progress::failed ? attempts_.erase(attempt) : std::next(attempt);
  }
  // The system would wait a second before it sends a lost first packet again, and then longer.
  const Seconds apart{is_persistent_ ? 0.2 : 0.25};
  const Clock::time_point now = Clock::now();
  const auto has_next = [&] { return is_persistent_ ? !candidates_.empty() : begun_ < candidates_.size(); };
  while (has_next() && ((attempts_.empty() && !failed()) || now - last_begun_ > apart)) begin_next(now);
  return std::nullopt;
}

void Connector::begin_next(Clock::time_point now) {
  const std::size_t next = begun_++ % candidates_.size();
  last_begun_ = now;
  if (std::ranges::any_of(attempts_, [&](const auto& each) { return each.connected && each.candidate == next; }))
    return;
  if (Fd socket = start_connect(candidates_[next], max_segment_bytes_); socket.valid()) {
    attempts_.push_back({FrameStream(std::move(socket), frame_bytes_), next, now});
  } else {
    note_failure(next, errno_text(errno));
  }
}

Connector::Progress Connector::advance(Attempt& attempt) {
  const Seconds longest{attempt.connected ? kHandshakeSeconds : 2};
  if (is_persistent_ && Clock::now() - attempt.since > longest) return note_failure(attempt.candidate, "no answer");
  if (!attempt.connected) {
    const int result = connect_result(attempt.stream.socket());
    if (result == EINPROGRESS) return Progress::none;
    if (result != 0) return note_failure(attempt.candidate, errno_text(result));
  }
  try {
    if (!std::exchange(attempt.connected, true)) {
      const bool is_public = use_ == TlsUse::if_public && has_public_end(attempt.stream.socket());
      if (is_public) attempt.stream.send(kStartTls, {});
      greet(attempt.stream, is_public || use_ == TlsUse::always);
    }
    const std::optional<Frame> frame = attempt.stream.next();
    if (!frame) return attempt.stream.ended() ? note_failure(attempt.candidate, "turned away") : Progress::none;
    if (frame->kind == kStartTls && use_ == TlsUse::if_public && !attempt.stream.is_encrypted()) {
      greet(attempt.stream, true);
      return Progress::none;
    }
    if (const Progress progress = handshake_(attempt, *frame); progress != Progress::failed) return progress;
  } catch (const Error& error) {
    if (error.status() == Status::mismatch) return note_failure(attempt.candidate, refusal_ = error.what());
    if (error.status() == Status::system) return note_failure(attempt.candidate, error.what());  // of OpenSSL
  }
  return note_failure(attempt.candidate, "somebody else answers there");
}

void Connector::greet(FrameStream& stream, bool by_tls) const {
  if (by_tls) stream.encrypt(secret_, TlsRole::client);
  if (greeting_) stream.send(greeting_->kind, greeting_->payload);
}

Connector::Progress Connector::note_failure(std::size_t candidate, const std::string& why) {
  if (!failed()) failures_.push_back(candidates_[candidate].text() + ": " + why);
  return Progress::failed;
}

std::string Connector::report() const {
  std::string text;
  const auto add = [&](const std::string& part) {
    if (text.find(part) == std::string::npos) text += (text.empty() ? "" : "; ") + part;
  };
  for (const std::string& failure : failures_) add(failure);
  for (const Attempt& attempt : attempts_) add(address_of(attempt).text() + ": no answer");
  return text.empty() ? "no address" : text;
}

void Connector::add_to(std::vector<pollfd>& ready) const {
  for (const Attempt& attempt : attempts_) {
    ready.push_back({attempt.stream.fd(), static_cast<short>(attempt.connected ? POLLIN : POLLOUT), 0});
  }
}

}  // namespace gossamer
