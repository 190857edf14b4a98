#include "net/tls.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <new>

#include "base/error.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kKeyIdentity = "gossamer";
constexpr std::size_t kPlainBytesOfRecord = 16384;

/// The length of the record that begins with these bytes. A head that is not whole counts as a record, and so does a
/// head that OpenSSL will refuse.
std::size_t bytes_of_record(Bytes first) noexcept {
  constexpr std::size_t kHeadBytes = 5;  // the type, the version, and the length
  if (first.size() < kHeadBytes || first[1] != std::byte{3}) return kHeadBytes;
  const std::size_t length = 256 * static_cast<std::size_t>(first[3]) + static_cast<std::size_t>(first[4]);
  return kHeadBytes + (length <= kPlainBytesOfRecord + 256 ? length : 0);
}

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
  ssl.ERR_clear_error();
  OpenSsl::Context* const context = ssl.SSL_CTX_new(ssl.TLS_method());
  const bool is_made =
      context != nullptr && ssl.SSL_CTX_ctrl(context, OpenSsl::kSetLowestVersion, OpenSsl::kVersion13, nullptr) == 1 &&
      // A pre-shared key without further facts goes with SHA-256.
      ssl.SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") == 1 &&
      // A ticket would be a second way in, and would come on connections whose server is to say nothing more.
      ssl.SSL_CTX_set_num_tickets(context, 0) == 1;
  if (!is_made) {
    fail(Status::system, "this host's OpenSSL does not offer TLS 1.3 with AES-128-GCM (", ssl.take_failure().words,
         ")");
  }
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
  ssl.ERR_clear_error();
  const void* const made = ssl.HMAC(ssl.EVP_sha256(), text.data(), static_cast<int>(text.size()), kPurpose.data(),
                                    kPurpose.size(), key.data(), nullptr);
  if (made == nullptr) fail(Status::system, "OpenSSL cannot compute HMAC-SHA-256 (", ssl.take_failure().words, ")");
  return Secret(key);
}

Tls::Tls(const Secret& secret, TlsRole role, std::uint64_t records_for_each_key)
    : key_(secret.key()),
      connection_(ssl_.SSL_new(tls_context(ssl_)), ssl_.SSL_free),
      records_for_each_key_(records_for_each_key) {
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

/// OpenSSL gets only whole records. Up to version 1.1.1k, which RHEL 8 has, an update of the own key destroys a record
/// of which OpenSSL has read a part.
void Tls::feed(Bytes records) {
  const auto pass_on = [this](Bytes record) {
    const auto bytes = static_cast<int>(record.size());
    if (ssl_.BIO_write(input_, record.data(), bytes) != bytes) throw std::bad_alloc();
  };
  while (!records.empty()) {
    const std::size_t lacking = bytes_of_record(begun_.empty() ? records : begun_) - begun_.size();
    const Bytes part = records.first(std::min(lacking, records.size()));
    records = records.subspan(part.size());
    if (begun_.empty() && part.size() == lacking) {
      pass_on(part);
      continue;
    }
    begun_.insert(begun_.end(), part.begin(), part.end());
    if (begun_.size() < bytes_of_record(begun_)) continue;
    pass_on(begun_);
    begun_.clear();
  }
}

bool Tls::shake_hands() {
  ssl_.ERR_clear_error();
  const int result = ssl_.SSL_do_handshake(connection_.get());
  if (result != 1 && lacks_input(result)) return false;
  if (result != 1) fail_handshake();
  if (ssl_.SSL_session_reused(connection_.get()) != 1) fail(Status::corrupt, "the other side did without the secret");
  return true;
}

/// The binder proves that a client has the key. For a wrong binder RFC 8446 prescribes the alert decrypt_error. Older
/// versions of OpenSSL send illegal_parameter, which has other causes as well.
void Tls::fail_handshake() {
  constexpr unsigned char kDecryptError = 51;
  constexpr std::array<unsigned char, 7> kAlert = {21, 3, 3, 0, 2, 2, kDecryptError};
  const OpenSsl::Failure failure = ssl_.take_failure();
  if (failure.reason == OpenSsl::Failure::kWrongBinder) {
    clear_output();
    ssl_.BIO_write(output_, kAlert.data(), kAlert.size());
  } else if (failure.reason != OpenSsl::Failure::kAlerts + kDecryptError) {
    fail(Status::corrupt, failure.words);
  }
  throw WrongSecretError(Status::corrupt, failure.words);
}

void Tls::encrypt(Bytes plain) {
  for (std::size_t done = 0; done < plain.size(); done += kPlainBytesOfRecord) {
    encrypt_record(plain.subspan(done, std::min(kPlainBytesOfRecord, plain.size() - done)));
  }
}

/// OpenSSL refuses an update of the key while a write is pending. No write ever is, since the output takes all bytes.
void Tls::encrypt_record(Bytes plain) {
  bool has_key = true;
  if (records_ >= records_for_each_key_) {
    has_key = ssl_.SSL_key_update(connection_.get(), OpenSsl::kUpdateOwnKey) == 1;
    records_ = 0;
  }
  ++records_;
  std::size_t taken = 0;
  if (has_key && ssl_.SSL_write_ex(connection_.get(), plain.data(), plain.size(), &taken) == 1) return;
  fail(Status::system, "OpenSSL cannot encrypt ", plain.size(), " bytes (", ssl_.take_failure().words, ")");
}

std::size_t Tls::decrypt(MutableBytes plain) {
  ssl_.ERR_clear_error();
  std::size_t filled = 0;
  for (std::size_t bytes = 0; filled < plain.size(); filled += bytes) {
    const int result = ssl_.SSL_read_ex(connection_.get(), plain.data() + filled, plain.size() - filled, &bytes);
    if (result == 1) continue;
    if (lacks_input(result)) break;
    const OpenSsl::Failure failure = ssl_.take_failure();
    fail(Status::corrupt,
         failure.reason >= OpenSsl::Failure::kAlerts
             ? "the other side has refused bytes of this connection ("
             : "bytes arrived that the other side has not encrypted in this connection (",
         failure.words, ")");
  }
  return filled;
}

bool Tls::lacks_input(int result) const {
  return ssl_.SSL_get_error(connection_.get(), result) == OpenSsl::kWantsInput;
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
