#include "net/tls.hpp"

#include <cstring>
#include <new>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kKeyIdentity = "gossamer";

unsigned give_key(OpenSsl::Connection* connection, unsigned char* key, unsigned room) {
  const auto& own = *static_cast<const Secret::Key*>(OpenSsl::get().SSL_get_ex_data(connection, 0));
  if (room < own.size()) return 0;
  std::memcpy(key, own.data(), own.size());
  return static_cast<unsigned>(own.size());
}

// NOLINTNEXTLINE(readability-function-size): OpenSSL prescribes the parameters
unsigned give_client_key(OpenSsl::Connection* connection, const char* /*hint*/, char* identity, unsigned identity_room,
                         unsigned char* key, unsigned key_room) {
  if (identity_room <= kKeyIdentity.size()) return 0;
  identity[kKeyIdentity.copy(identity, kKeyIdentity.size())] = '\0';
  return give_key(connection, key, key_room);
}

unsigned give_server_key(OpenSsl::Connection* connection, const char* identity, unsigned char* key, unsigned room) {
  return identity != nullptr && identity == kKeyIdentity ? give_key(connection, key, room) : 0;
}

OpenSsl::Context* make_tls_context(const OpenSsl& ssl) {
  OpenSsl::Context* const context = ssl.SSL_CTX_new(ssl.TLS_method());
  const bool is_made =
      context != nullptr && ssl.SSL_CTX_ctrl(context, OpenSsl::kSetLowestVersion, OpenSsl::kVersion13, nullptr) == 1 &&
      // A pre-shared key without further facts goes with SHA-256.
      ssl.SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") == 1 &&
      // A ticket would be a second way in, and would come on connections whose server is to say nothing more.
      ssl.SSL_CTX_set_num_tickets(context, 0) == 1;
  if (!is_made) fail(Status::system, "this host's OpenSSL does not offer TLS 1.3 with AES-128-GCM");
  ssl.SSL_CTX_set_psk_client_callback(context, give_client_key);
  ssl.SSL_CTX_set_psk_server_callback(context, give_server_key);
  return context;
}

/// The context is never freed: programs may end their communicators while static objects are being destroyed.
OpenSsl::Context* tls_context(const OpenSsl& ssl) {
  static OpenSsl::Context* const context = make_tls_context(ssl);
  return context;
}

}  // namespace

Secret secret_from(std::string_view text) {
  constexpr std::string_view kPurpose = "gossamer tls 1";
  const OpenSsl& ssl = OpenSsl::get();
  Secret::Key key{};
  const void* const made = ssl.HMAC(ssl.EVP_sha256(), text.data(), static_cast<int>(text.size()), kPurpose.data(),
                                    kPurpose.size(), key.data(), nullptr);
  if (made == nullptr) fail(Status::system, "OpenSSL cannot compute HMAC-SHA-256");
  return Secret(key);
}

Tls::Tls(const Secret& secret, TlsRole role)
    : key_(secret.key()), connection_(ssl_.SSL_new(tls_context(ssl_)), ssl_.SSL_free) {
  if (connection_ == nullptr) throw std::bad_alloc();
  input_ = ssl_.BIO_new(ssl_.BIO_s_mem());
  output_ = ssl_.BIO_new(ssl_.BIO_s_mem());
  ssl_.SSL_set_bio(connection_.get(), input_, output_);
  if (input_ == nullptr || output_ == nullptr || ssl_.SSL_set_ex_data(connection_.get(), 0, &key_) != 1) {
    throw std::bad_alloc();
  }
  if (role == TlsRole::server) {
    ssl_.SSL_set_accept_state(connection_.get());
    return;
  }
  ssl_.SSL_set_verify(connection_.get(), OpenSsl::kVerifyPeer,
                      nullptr);  // No authority is trusted: no certificate passes.
  ssl_.SSL_set_connect_state(connection_.get());
}

void Tls::feed(Bytes records) {
  const auto bytes = static_cast<int>(records.size());
  if (bytes > 0 && ssl_.BIO_write(input_, records.data(), bytes) != bytes) throw std::bad_alloc();
}

bool Tls::shake_hands() {
  ssl_.ERR_clear_error();
  const int result = ssl_.SSL_do_handshake(connection_.get());
  if (result != 1) {
    expect_lack_of_input(result);
    return false;
  }
  if (ssl_.SSL_session_reused(connection_.get()) != 1)
    fail(Status::corrupt, "a handshake of TLS did without the secret");
  return true;
}

void Tls::encrypt(Bytes plain) {
  std::size_t taken = 0;
  if (plain.empty() || ssl_.SSL_write_ex(connection_.get(), plain.data(), plain.size(), &taken) == 1) return;
  ssl_.ERR_clear_error();
  fail(Status::system, "OpenSSL cannot encrypt ", plain.size(), " bytes");
}

std::size_t Tls::decrypt(MutableBytes plain) {
  ssl_.ERR_clear_error();
  std::size_t filled = 0;
  for (std::size_t bytes = 0; filled < plain.size(); filled += bytes) {
    const int result = ssl_.SSL_read_ex(connection_.get(), plain.data() + filled, plain.size() - filled, &bytes);
    if (result == 1) continue;
    expect_lack_of_input(result);
    break;
  }
  return filled;
}

/// Each thread has one queue of OpenSSL's errors, which the program may use as well. So no error stays there.
void Tls::expect_lack_of_input(int result) const {
  if (ssl_.SSL_get_error(connection_.get(), result) == OpenSsl::kWantsInput) return;
  ssl_.ERR_clear_error();
  fail(Status::corrupt, "bytes arrived that the other side has not encrypted in this connection");
}

Bytes Tls::output() const noexcept {
  const std::byte* data = nullptr;
  const long bytes = ssl_.BIO_ctrl(output_, OpenSsl::kShowBuffer, 0, static_cast<void*>(&data));
  return {data, static_cast<std::size_t>(bytes)};
}

void Tls::clear_output() noexcept {
  ssl_.BIO_ctrl(output_, OpenSsl::kResetBuffer, 0, nullptr);
}

}  // namespace gossamer
