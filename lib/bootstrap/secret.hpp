#pragma once

#include <array>
#include <cstddef>
#include <initializer_list>
#include <string>
#include <string_view>

#include "base/bytes.hpp"

namespace gossamer {

/// What the processes of a job know, and others do not. They prove it to each other by HMAC-SHA-256, which is
/// OpenSSL's: its library is loaded only if there is a secret. No error and no log has the secret's text.
class Secret {
 public:
  using Proof = std::array<std::byte, 32>;

  /// None: all its proofs are zero.
  Secret() = default;
  /// The text of `file`, which may be a pipe, or, if that name is empty, of GOSSAMER_SECRET, without blanks and line
  /// ends around it. None if there is neither. Throws `argument` for a file that others may use and for a text that is
  /// too short, `unsupported` without OpenSSL.
  static Secret read(const std::string& file);

  [[nodiscard]] bool is_set() const noexcept { return !text_.empty(); }
  /// `role`: keeps the proof of one side from serving the other. `parts`: of fixed sizes, with the nonces of both
  /// sides.
  [[nodiscard]] Proof prove(std::string_view role, std::initializer_list<Bytes> parts) const;
  /// Takes as long for every proof.
  [[nodiscard]] bool confirms(const Proof& proof, std::string_view role, std::initializer_list<Bytes> parts) const;

 private:
  std::string text_;
};

/// The bytes of a value without padding.
template <typename T>
Bytes bytes_in(const T& value) noexcept {
  static_assert(std::has_unique_object_representations_v<T>);
  return std::as_bytes(std::span(&value, 1));
}

}  // namespace gossamer
