#pragma once

#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <variant>
#include <vector>

#include "base/blob.hpp"
#include "base/error.hpp"
#include "lib/membership/group/view.hpp"

/// Messages as bytes. A message is an aggregate for which fields(message) ties its members together. If there is
/// an expect_valid(message), it checks each message that is unpacked.
namespace gossamer::group {

template <typename T>
concept HasFields = requires(T& value) {
  fields(value);
};

class Packer {
 public:
  template <typename T>
  requires std::is_arithmetic_v<T>
  void put(T number) { append(bytes_, number); }
  void put(const Blob& bytes) { put_all(bytes); }
  void put(const std::string& text) { put_all(std::as_bytes(std::span(text))); }
  void put(const NodeIds& ids) { put(std::vector(ids.begin(), ids.end())); }
  template <typename T>
  void put(const std::vector<T>& values) {
    put(std::uint64_t{values.size()});
    for (const T& each : values) put(each);
  }
  template <typename T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <typename... Kinds>
  void put(const std::variant<Kinds...>& value) {
    put(std::uint64_t{value.index()});
    std::visit([this](const auto& each) { put(each); }, value);
  }
  template <HasFields T>
  void put(const T& message) {
    std::apply([this](const auto&... each) { (put(each), ...); }, fields(const_cast<T&>(message)));
  }

  Blob take() noexcept { return std::move(bytes_); }

 private:
  void put_all(Bytes more) {
    put(std::uint64_t{more.size()});
    append_bytes(bytes_, more);
  }

  Blob bytes_;
};

/// Throws `corrupt` for bytes that no Packer has made, and needs no more memory than in proportion to them.
class Unpacker {
 public:
  explicit Unpacker(Bytes bytes) noexcept : reader_(bytes) {}

  template <typename T>
  requires std::is_arithmetic_v<T>
  void get(T& number) { number = reader_.get<T>(); }
  void get(bool& flag) { flag = reader_.get<std::uint8_t>() != 0; }
  void get(Blob& bytes) {
    const Bytes all = reader_.take(reader_.get<std::uint64_t>());
    bytes.assign(all.begin(), all.end());
  }
  void get(std::string& text) { text = chars_in(reader_.take(reader_.get<std::uint64_t>())); }
  void get(NodeIds& ids) {
    ids = NodeIds(next<std::vector<NodeId>>());
    if (ids.size() > 2 * kMostLinks) fail(Status::corrupt, "a set of ", ids.size(), " processes");
  }
  template <typename T>
  void get(std::vector<T>& values) {
    constexpr std::uint64_t kLongestList = 1 << 20;  // An element may take more bytes in memory than on the wire.
    const auto count = reader_.get<std::uint64_t>();
    if (count > kLongestList) fail(Status::corrupt, "a list of ", count, " elements");
    for (std::uint64_t i = 0; i < count; ++i) values.push_back(next<T>());
  }
  template <typename T>
  void get(std::optional<T>& value) {
    if (next<bool>()) value = next<T>();
  }
  template <typename... Kinds>
  void get(std::variant<Kinds...>& value) {
    const auto kind = reader_.get<std::uint64_t>();
    if (kind >= sizeof...(Kinds)) fail(Status::corrupt, "a message of kind ", kind);
    std::uint64_t index = 0;
    ((index++ == kind ? static_cast<void>(value = next<Kinds>()) : void()), ...);
  }
  template <HasFields T>
  void get(T& message) {
    std::apply([this](auto&... each) { (get(each), ...); }, fields(message));
    if constexpr (requires { expect_valid(message); }) expect_valid(message);
  }

  template <typename T>
  T next() {
    T value{};
    get(value);
    return value;
  }
  void expect_end() const { reader_.expect_end(); }

 private:
  ByteReader reader_;
};

template <typename T>
Blob pack(const T& value) {
  Packer packer;
  packer.put(value);
  return packer.take();
}

template <typename T>
T unpack(Bytes bytes) {
  Unpacker unpacker(bytes);
  T value = unpacker.next<T>();
  unpacker.expect_end();
  return value;
}

}  // namespace gossamer::group
