#include "net/tls.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <new>
#include <utility>

#include "base/error.hpp"
#include "net/openssl.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kKeyIdentity = "gossamer";
constexpr std::size_t kPlainBytesOfRecord = SSL3_RT_MAX_PLAIN_LENGTH;

/// The length of the record that begins with these bytes. A head that is not whole counts as a record, and so does a
/// head that OpenSSL will refuse.
std::size_t bytes_of_record(Bytes first) noexcept {
  constexpr std::size_t kHeadBytes = 5;  // the type, the version, and the length
  if (first.size() < kHeadBytes || first[1] != std::byte{3}) return kHeadBytes;
  const std::size_t length = 256 * static_cast<std::size_t>(first[3]) + static_cast<std::size_t>(first[4]);
  return kHeadBytes + (length <= kPlainBytesOfRecord + 256 ? length : 0);
}

unsigned give_key(SSL* connection, unsigned char* key, unsigned room) {
  const auto& own = *static_cast<const Secret::Key*>(OpenSsl::get().SSL_get_ex_data(connection, 0));
  if (room < own.size()) return 0;
  std::memcpy(key, own.data(), own.size());
  return static_cast<unsigned>(own.size());
}

// NOLINTNEXTLINE(readability-function-size): OpenSSL prescribes the parameters
unsigned give_client_key(SSL* connection, const char* /*hint*/, char* identity, unsigned identity_room,
                         unsigned char* key, unsigned key_room) {
  if (identity_room <= kKeyIdentity.size()) return 0;
  identity[kKeyIdentity.copy(identity, kKeyIdentity.size())] = '\0';
  return give_key(connection, key, key_room);
}

unsigned give_server_key(SSL* connection, const char* identity, unsigned char* key, unsigned room) {
  return identity != nullptr && identity == kKeyIdentity ? give_key(connection, key, room) : 0;
}

SSL_CTX* make_tls_context(const OpenSsl& ssl) {
  ssl.ERR_clear_error();
  SSL_CTX* const context = ssl.SSL_CTX_new(ssl.TLS_method());
  const bool is_made =
      context != nullptr && ssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_MIN_PROTO_VERSION, TLS1_3_VERSION, nullptr) == 1 &&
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
SSL_CTX* tls_context(const OpenSsl& ssl) {
  static SSL_CTX* const context = make_tls_context(ssl);
  return context;
}

}  // namespace

Secret::Key key_from(std::string_view text) {
  constexpr std::string_view kPurpose = "gossamer tls 1";
  const OpenSsl& ssl = OpenSsl::get();
  Secret::Key key{};
  ssl.ERR_clear_error();
  const void* const made = ssl.HMAC(ssl.EVP_sha256(), text.data(), static_cast<int>(text.size()),
                                    reinterpret_cast<const unsigned char*>(kPurpose.data()), kPurpose.size(),
                                    reinterpret_cast<unsigned char*>(key.data()), nullptr);
  if (made == nullptr) fail(Status::system, "OpenSSL cannot compute HMAC-SHA-256 (", ssl.take_failure().words, ")");
  return key;
}

std::string cure_for_secret() {
  return sentence("Hosts without a shared home need the same file: copy it by `scp -p ~/", kSecretInHome, " HOST:`. ",
                  "Or give all processes, as in containers, the same secret_file= or GOSSAMER_SECRET");
}

/// OpenSSL's own BIO for memory would copy the input once more, and would erase the output after each use.
struct Tls::Bio {
  static Tls& owner_of(BIO* bio) noexcept { return *static_cast<Tls*>(OpenSsl::get().BIO_get_data(bio)); }

  /// OpenSSL gets only whole records. Up to version 1.1.1k, which RHEL 8 has, an update of the own key destroys a
  /// record of which OpenSSL has read a part.
  static int read(BIO* bio, char* data, int room) noexcept {
    Tls& tls = owner_of(bio);
    const std::size_t bytes = std::min(static_cast<std::size_t>(room), tls.whole_ - tls.read_);
    (bytes == 0 ? tls.ssl_.BIO_set_flags : tls.ssl_.BIO_clear_flags)(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY);
    if (bytes == 0) return -1;
    std::memcpy(data, &tls.input_[tls.read_], bytes);
    tls.read_ += bytes;
    return static_cast<int>(bytes);
  }

  static int write(BIO* bio, const char* data, int bytes) noexcept {
    Tls& tls = owner_of(bio);
    tls.ssl_.BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY);
    try {
      const auto* const first = reinterpret_cast<const std::byte*>(data);
      tls.output_.insert(tls.output_.end(), first, first + bytes);
    } catch (const std::bad_alloc&) {
      return -1;
    }
    return bytes;
  }

  static long control(BIO* /*bio*/, int command, long /*number*/, void* /*pointer*/) noexcept {
    return command == BIO_CTRL_FLUSH ? 1 : 0;
  }

  /// Like the context, the method is never freed.
  static BIO* make(Tls& tls) {
    const OpenSsl& ssl = tls.ssl_;
    static const BIO_METHOD* const method = [&] {
      BIO_METHOD* const made = ssl.BIO_meth_new(BIO_TYPE_SOURCE_SINK, "gossamer");
      if (made == nullptr) throw std::bad_alloc();
      ssl.BIO_meth_set_read(made, read);
      ssl.BIO_meth_set_write(made, write);
      ssl.BIO_meth_set_ctrl(made, control);
      return made;
    }();
    BIO* const bio = ssl.BIO_new(method);
    if (bio == nullptr) throw std::bad_alloc();
    ssl.BIO_set_data(bio, &tls);
    ssl.BIO_set_init(bio, 1);
    return bio;
  }
};

Tls::Tls(const Secret& secret, TlsRole role, std::uint64_t records_for_each_key)
    : ssl_(OpenSsl::get()),
      key_(secret.key()),
      connection_(ssl_.SSL_new(tls_context(ssl_)), ssl_.SSL_free),
      records_for_each_key_(records_for_each_key) {
  if (connection_ == nullptr || ssl_.SSL_set_ex_data(connection_.get(), 0, &key_) != 1) throw std::bad_alloc();
  BIO* const bio = Bio::make(*this);
  ssl_.SSL_set_bio(connection_.get(), bio, bio);
  if (role == TlsRole::server) {
    ssl_.SSL_set_accept_state(connection_.get());
    return;
  }
  ssl_.SSL_set_verify(connection_.get(), SSL_VERIFY_PEER, nullptr);  // No authority is trusted: no certificate passes.
  ssl_.SSL_set_connect_state(connection_.get());
}

/// The input grows only as long as it gets full, since most connections carry little.
MutableBytes Tls::room() {
  constexpr std::size_t kFirstBytes = 2048;
  const bool was_full = filled_ == input_.size();
  if (read_ > 0) std::memmove(input_.data(), input_.data() + read_, filled_ - read_);
  whole_ -= read_;
  filled_ -= std::exchange(read_, 0);
  if (was_full && (input_.size() < kTlsBatchBytes || filled_ == input_.size())) {
    input_.resize(std::max(kFirstBytes, 2 * input_.size()));
  }
  return MutableBytes(input_).subspan(filled_);
}

void Tls::arrived(std::size_t bytes) noexcept {
  filled_ += bytes;
  for (;;) {
    const Bytes rest = Bytes(input_).first(filled_).subspan(whole_);
    if (rest.size() < bytes_of_record(rest)) return;
    whole_ += bytes_of_record(rest);
  }
}

void Tls::feed(Bytes records) {
  while (!records.empty()) {
    const MutableBytes free = room();
    const Bytes part = records.first(std::min(records.size(), free.size()));
    std::ranges::copy(part, free.begin());
    arrived(part.size());
    records = records.subspan(part.size());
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
  constexpr std::array<unsigned char, 7> kAlert = {SSL3_RT_ALERT, 3, 3, 0, 2, SSL3_AL_FATAL, SSL_AD_DECRYPT_ERROR};
  const OpenSsl::Failure failure = ssl_.take_failure();
  if (failure.reason == SSL_R_BINDER_DOES_NOT_VERIFY) {
    const Bytes alert = std::as_bytes(std::span(kAlert));
    output_.assign(alert.begin(), alert.end());
  } else if (failure.reason != SSL_AD_REASON_OFFSET + SSL_AD_DECRYPT_ERROR) {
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
    has_key = ssl_.SSL_key_update(connection_.get(), SSL_KEY_UPDATE_NOT_REQUESTED) == 1;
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
         failure.reason >= SSL_AD_REASON_OFFSET
             ? "the other side has refused bytes of this connection ("
             : "bytes arrived that the other side has not encrypted in this connection (",
         failure.words, ")");
  }
  return filled;
}

bool Tls::lacks_input(int result) const {
  return ssl_.SSL_get_error(connection_.get(), result) == SSL_ERROR_WANT_READ;
}

}  // namespace gossamer
