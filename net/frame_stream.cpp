#include "net/frame_stream.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <limits>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::array<unsigned char, 4> kMagic = {'G', 'S', 'M', '1'};
// A record of TLS begins with its type and its version.
constexpr std::byte kTlsAlert{21};
constexpr std::byte kTlsHandshake{22};
constexpr std::byte kTlsMajor{3};

struct Header {
  std::array<unsigned char, 4> magic;
  std::uint32_t kind;
  std::uint32_t length;
};

bool is_tls(Bytes first) noexcept {
  return first.size() >= 2 && (first[0] == kTlsAlert || first[0] == kTlsHandshake) && first[1] == kTlsMajor;
}

}  // namespace

std::string printable(std::string_view text) {
  std::string line(text);
  std::replace_if(
      line.begin(), line.end(), [](char letter) { return static_cast<unsigned char>(letter) < ' '; }, ' ');
  return line;
}

std::string secrets_differ(bool is_set_here, bool is_set_there) {
  const char* const what = !is_set_there ? "no secret, and this process has one"
                           : is_set_here ? "another secret"
                                         : "a secret, and this process has none";
  return sentence(" has ", what, ". ", cure_for_secret());
}

/// Bytes that have come behind the last frame belong to the handshake, so nobody can slip a frame in before it.
void FrameStream::encrypt(const Secret& secret, TlsRole role) {
  if (!secret.is_set()) return;
  try {
    bytes_.encrypt(secret, role, Bytes(in_).subspan(std::exchange(read_, 0)));
  } catch (const Error& error) {
    if (!is_encrypted()) throw;
    fail(Status::mismatch, "this host's OpenSSL forbids TLS 1.3 with a pre-shared key (", error.what(),
         "): check openssl.cnf and the host's crypto policy");
  }
  in_.clear();
}

std::pair<ByteStream, std::vector<std::byte>> FrameStream::release() {
  std::vector<std::byte> rest(in_.begin() + static_cast<std::ptrdiff_t>(read_), in_.end());
  return {std::move(bytes_), std::move(rest)};
}

void FrameStream::disconnect() noexcept {
  bytes_.close();
  out_.clear();
  sent_ = 0;
}

void FrameStream::send(std::uint32_t kind, Bytes payload) {
  if (payload.size() > std::numeric_limits<std::uint32_t>::max()) {
    fail(Status::internal, "a control message of ", payload.size(), " bytes does not fit a frame");
  }
  const Header header{kMagic, kind, static_cast<std::uint32_t>(payload.size())};
  const auto* begin = reinterpret_cast<const std::byte*>(&header);
  // For a slow reader the buffer may never run empty.
  if (sent_ > unsent_bytes())
    out_.erase(out_.begin(), out_.begin() + static_cast<std::ptrdiff_t>(std::exchange(sent_, 0)));
  out_.insert(out_.end(), begin, begin + sizeof header);
  out_.insert(out_.end(), payload.begin(), payload.end());
  flush();
}

void FrameStream::flush() {
  while (sent_ < out_.size()) {
    const iovec part{out_.data() + sent_, out_.size() - sent_};
    const std::optional<std::size_t> count = bytes_.send({&part, 1});
    if (!count) break;  // the other side has gone: next() still returns its last frames
    if (*count == 0) return;
    sent_ += *count;
  }
  out_.clear();
  sent_ = 0;
}

std::optional<Frame> FrameStream::next() {
  for (;;) {
    if (std::optional<Frame> frame = take()) return frame;
    if (!fill()) return std::nullopt;
  }
}

bool FrameStream::has_frame() const noexcept {
  Header header;
  if (in_.size() - read_ < sizeof header) return false;
  std::memcpy(&header, in_.data() + read_, sizeof header);
  return in_.size() - read_ - sizeof header >= header.length;
}

std::optional<Frame> FrameStream::take() {
  const std::size_t have = in_.size() - read_;
  if (have == 0) return std::nullopt;
  // Also compares less than the whole magic: three wrong bytes are refused without waiting for the fourth.
  if (std::memcmp(in_.data() + read_, kMagic.data(), std::min(have, kMagic.size())) != 0) {
    fail_for_opening(is_encrypted() ? Bytes() : Bytes(in_).subspan(read_));
  }
  if (have < sizeof(Header)) return std::nullopt;
  Header header;
  std::memcpy(&header, in_.data() + read_, sizeof header);
  if (header.length > largest_) {
    fail(Status::corrupt, "a control message of ", header.length, " bytes arrived where at most ", largest_,
         " are due");
  }
  if (have - sizeof header < header.length) return std::nullopt;
  const auto begin = in_.begin() + static_cast<std::ptrdiff_t>(read_ + sizeof header);
  Frame frame{header.kind, {begin, begin + header.length}};
  read_ += sizeof header + header.length;
  if (read_ == in_.size()) {
    in_.clear();
    read_ = 0;
  }
  return frame;
}

bool FrameStream::fill() {
  std::array<std::byte, 16 * 1024> read;  // not the end of in_, which would be zeroed for each sign of life
  in_.erase(in_.begin(), in_.begin() + static_cast<std::ptrdiff_t>(std::exchange(read_, 0)));
  const std::size_t before = in_.size();
  const iovec part{read.data(), read.size()};
  const bool was_shaking_hands = bytes_.is_shaking_hands();
  try {
    do {
      in_.insert(in_.end(), read.data(), read.data() + bytes_.receive({&part, 1}));
    } while (bytes_.holds_bytes());
  } catch (const Error& error) {
    if (bytes_.is_shaking_hands()) fail_for_handshake(error);
    throw;
  }
  if (was_shaking_hands) flush();
  return in_.size() > before;
}

/// `first`: what the other side has sent in place of a frame, or of a handshake.
void FrameStream::fail_for_opening(Bytes first) const {
  if (!is_tls(first) && !std::ranges::equal(first, std::as_bytes(std::span(kMagic)))) {
    fail(Status::corrupt, "bytes arrived that are no Gossamer message");
  }
  throw WrongSecretError(Status::mismatch, other_process() + secrets_differ(is_encrypted(), is_tls(first)));
}

void FrameStream::fail_for_handshake(const Error& error) const {
  const bool is_wrong_secret = dynamic_cast<const WrongSecretError*>(&error) != nullptr;
  if (is_wrong_secret || !is_tls(bytes_.first_bytes())) fail_for_opening(bytes_.first_bytes());
  fail(Status::mismatch, "the handshake of TLS with ", other_process(), " has failed (", error.what(),
       "): check openssl.cnf and the crypto policy on both hosts");
}

std::string FrameStream::other_process() const {
  const SocketAddress other = peer_address(socket());  // A connection that has been reset has no address.
  return other.length == 0 ? "the other process" : "the process at " + other.text();
}

}  // namespace gossamer
