#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <type_traits>

namespace gossamer {

using Bytes = std::span<const std::byte>;
using MutableBytes = std::span<std::byte>;

constexpr std::size_t divide_up(std::size_t a, std::size_t b) noexcept {
  return a / b + (a % b != 0 ? 1 : 0);
}

/// Writes plain values one after another into memory the caller owns; running past the end throws `internal`.
class ByteWriter {
 public:
  explicit ByteWriter(MutableBytes out) noexcept : out_(out) {}

  template <typename T>
  void put(const T& value) {
    static_assert(std::is_trivially_copyable_v<T>);
    std::memcpy(take(sizeof(T)).data(), &value, sizeof(T));
  }
  void put_bytes(Bytes bytes) {
    MutableBytes place = take(bytes.size());
    if (!bytes.empty()) std::memcpy(place.data(), bytes.data(), bytes.size());
  }
  /// The next `count` bytes, to be filled by the caller.
  MutableBytes take(std::size_t count) {
    if (count > out_.size() - used_) fail_for_room(out_.size());
    MutableBytes place = out_.subspan(used_, count);
    used_ += count;
    return place;
  }
  /// The bytes that take() has not handed out yet, for encoders that learn the size of a code by writing it.
  [[nodiscard]] MutableBytes room() const noexcept { return out_.subspan(used_); }
  [[nodiscard]] Bytes written() const noexcept { return out_.first(used_); }

 private:
  [[noreturn]] static void fail_for_room(std::size_t bytes);

  MutableBytes out_;
  std::size_t used_ = 0;
};

/// Reads plain values from bytes that may be damaged or forged; reading past the end throws `corrupt`.
class ByteReader {
 public:
  explicit ByteReader(Bytes in) noexcept : in_(in) {}

  template <typename T>
  T get() {
    static_assert(std::is_trivially_copyable_v<T>);
    T value;
    std::memcpy(&value, take(sizeof(T)).data(), sizeof(T));
    return value;
  }
  Bytes take(std::size_t count) {
    if (count > remaining()) fail_for_lack(in_.size(), count - remaining());
    Bytes bytes = in_.subspan(used_, count);
    used_ += count;
    return bytes;
  }
  [[nodiscard]] std::size_t remaining() const noexcept { return in_.size() - used_; }
  /// Throws `corrupt` when bytes are left over.
  void expect_end() const {
    if (remaining() != 0) fail_for_excess(in_.size(), remaining());
  }

 private:
  [[noreturn]] static void fail_for_lack(std::size_t bytes, std::size_t lacking);
  [[noreturn]] static void fail_for_excess(std::size_t bytes, std::size_t excess);

  Bytes in_;
  std::size_t used_ = 0;
};

}  // namespace gossamer
