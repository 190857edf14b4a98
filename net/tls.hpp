#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/bytes.hpp"
#include "base/error.hpp"
#include "base/secret.hpp"
#include "net/openssl.hpp"

namespace gossamer {

/// The key is HMAC-SHA-256 of "gossamer tls 1" under `text`. Throws `unsupported` without OpenSSL.
Secret secret_from(std::string_view text);

enum class TlsRole { client, server };

/// RFC 8446, section 5.5, allows a key of AES-GCM 2^24.5 records. OpenSSL does not count them.
constexpr std::uint64_t kRecordsForEachKey = std::uint64_t{1} << 23;

/// Thrown by both ends of a handshake if their secrets differ.
class WrongSecretError : public Error {
 public:
  using Error::Error;
};

/// One end of a connection by TLS 1.3, with the secret's key as the pre-shared key. Each connection also has an
/// exchange of ephemeral keys, so a secret that leaks later opens no recorded traffic. Each end renews the key with
/// which it sends. The other end follows as it reads, and need not answer.
///
/// This class has no socket: records go in by feed(), and come out by output(). Functions throw `corrupt` for records
/// that the other end cannot have made with this key. The object must then not be used any more, except for output().
class Tls {
 public:
  Tls(const Secret& secret, TlsRole role, std::uint64_t records_for_each_key = kRecordsForEachKey);
  Tls(Tls&&) = delete;

  /// Takes bytes that have arrived.
  void feed(Bytes records);
  /// Continues the handshake, and says whether it has ended. Only then may encrypt() and decrypt() be called.
  /// The text of an error is only the reason, in OpenSSL's words.
  bool shake_hands();
  /// Appends the records of `plain` to the output.
  void encrypt(Bytes plain);
  /// Fills `plain` from the whole records that have been fed, as far as they go. Returns the number of bytes.
  std::size_t decrypt(MutableBytes plain);

  /// The bytes that are to be sent. They are valid until the next call of another function.
  [[nodiscard]] Bytes output() const noexcept;
  void clear_output() noexcept;

 private:
  [[nodiscard]] bool lacks_input(int result) const;
  [[noreturn]] void fail_handshake();
  void encrypt_record(Bytes plain);

  const OpenSsl& ssl_ = OpenSsl::get();
  Secret::Key key_;
  std::unique_ptr<OpenSsl::Connection, void (*)(OpenSsl::Connection*)> connection_;
  OpenSsl::Buffer* input_ = nullptr;  // The connection owns both buffers.
  OpenSsl::Buffer* output_ = nullptr;
  std::vector<std::byte> begun_;  // This is the part of a record that has arrived.
  std::uint64_t records_for_each_key_;
  std::uint64_t records_ = 0;  // So many have been made with the present key.
};

}  // namespace gossamer
