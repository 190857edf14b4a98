#pragma once

#include <memory>
#include <string_view>

#include "base/bytes.hpp"
#include "base/secret.hpp"
#include "net/openssl.hpp"

namespace gossamer {

/// The key is HMAC-SHA-256 of "gossamer tls 1" under `text`. Throws `unsupported` without OpenSSL.
Secret secret_from(std::string_view text);

enum class TlsRole { client, server };

/// One end of a connection by TLS 1.3, with the secret's key as the pre-shared key. Each connection also has an
/// exchange of ephemeral keys, so a secret that leaks later opens no recorded traffic.
///
/// This class has no socket: records go in by feed(), and come out by output(). Functions throw `corrupt` for records
/// that the other end cannot have made with this key. The object must then not be used any more, except for output().
class Tls {
 public:
  Tls(const Secret& secret, TlsRole role);
  Tls(Tls&&) = delete;

  /// Takes bytes that have arrived.
  void feed(Bytes records);
  /// Continues the handshake, and says whether it has ended. Only then may encrypt() and decrypt() be called.
  bool shake_hands();
  /// Appends the records of `plain` to the output.
  void encrypt(Bytes plain);
  /// Fills `plain` from the whole records that have been fed, as far as they go. Returns the number of bytes.
  std::size_t decrypt(MutableBytes plain);

  /// The bytes that are to be sent. They are valid until the next call of another function.
  [[nodiscard]] Bytes output() const noexcept;
  void clear_output() noexcept;

 private:
  void expect_lack_of_input(int result) const;

  const OpenSsl& ssl_ = OpenSsl::get();
  Secret::Key key_;
  std::unique_ptr<OpenSsl::Connection, void (*)(OpenSsl::Connection*)> connection_;
  OpenSsl::Buffer* input_ = nullptr;  // The connection owns both buffers.
  OpenSsl::Buffer* output_ = nullptr;
};

}  // namespace gossamer
