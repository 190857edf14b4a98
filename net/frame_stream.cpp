#include "net/frame_stream.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <limits>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::array<unsigned char, 4> kMagic = {'G', 'S', 'M', '1'};

struct Header {
  std::array<unsigned char, 4> magic;
  std::uint32_t kind;
  std::uint32_t length;
};

}  // namespace

std::string printable(std::string_view text) {
  std::string line(text);
  std::replace_if(
      line.begin(), line.end(), [](char letter) { return static_cast<unsigned char>(letter) < ' '; }, ' ');
  return line;
}

std::pair<Fd, std::vector<std::byte>> FrameStream::release() {
  std::vector<std::byte> rest(in_.begin() + static_cast<std::ptrdiff_t>(read_), in_.end());
  return {std::move(socket_), std::move(rest)};
}

void FrameStream::disconnect() noexcept {
  socket_.reset();
  ended_ = true;
  out_.clear();
  sent_ = 0;
}

void FrameStream::send(std::uint32_t kind, Bytes payload) {
  if (payload.size() > std::numeric_limits<std::uint32_t>::max()) {
    fail(Status::internal, "a control message of ", payload.size(), " bytes does not fit a frame");
  }
  const Header header{kMagic, kind, static_cast<std::uint32_t>(payload.size())};
  const auto* begin = reinterpret_cast<const std::byte*>(&header);
  out_.insert(out_.end(), begin, begin + sizeof header);
  out_.insert(out_.end(), payload.begin(), payload.end());
  flush();
}

void FrameStream::flush() {
  while (wants_write()) {
    const ssize_t count = ::send(socket_.get(), out_.data() + sent_, out_.size() - sent_, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (count >= 0) {
      sent_ += static_cast<std::size_t>(count);
    } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
      return;
    } else if (errno != EINTR) {
      break;  // the other side has gone: next() still returns its last frames
    }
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
    fail(Status::corrupt, "bytes arrived that are no Gossamer message");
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
  while (!ended_) {
    const ssize_t count = recv(socket_.get(), read.data(), read.size(), MSG_DONTWAIT);
    const int error = errno;
    if (count > 0) {
      in_.insert(in_.end(), read.begin(), read.begin() + count);
      return true;
    }
    if (count < 0 && (error == EAGAIN || error == EWOULDBLOCK)) return false;
    if (count < 0 && error == EINTR) continue;
    ended_ = true;
    end_reason_ = count < 0 ? error : 0;
  }
  return false;
}

}  // namespace gossamer
