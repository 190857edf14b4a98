#pragma once

#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/ssl.h>

#include <string>

namespace gossamer {

/// The functions of OpenSSL that Gossamer uses, with the types that OpenSSL's headers give them.
///
/// The library is opened at run time, for two reasons. A program may export an OpenSSL of its own, which would take
/// the place of some linked functions. And one wheel must serve hosts with the versions 1.1.1, 3 and 4, in which these
/// functions are the same.
struct OpenSsl {
  /// Why a function has failed.
  struct Failure {
    int reason = 0;     ///< one of SSL_R_…
    std::string words;  ///< "OpenSSL: no suitable key share"
  };

  /// Opens the library at the first call. Throws `unsupported` if this host has no such library.
  static const OpenSsl& get();
  /// Each thread has one queue of OpenSSL's errors, which the program may use as well. So this call empties the queue.
  [[nodiscard]] Failure take_failure() const;

  // NOLINTBEGIN(readability-identifier-naming,bugprone-macro-parentheses): the names are OpenSSL's
#define GOSSAMER_OPENSSL(name) decltype(&::name) name = reinterpret_cast<decltype(&::name)>(find(#name))
  GOSSAMER_OPENSSL(OPENSSL_init_ssl);
  GOSSAMER_OPENSSL(ERR_clear_error);
  GOSSAMER_OPENSSL(ERR_get_error);
  GOSSAMER_OPENSSL(ERR_reason_error_string);
  GOSSAMER_OPENSSL(EVP_sha256);
  GOSSAMER_OPENSSL(HMAC);

  GOSSAMER_OPENSSL(BIO_meth_new);
  GOSSAMER_OPENSSL(BIO_meth_set_read);
  GOSSAMER_OPENSSL(BIO_meth_set_write);
  GOSSAMER_OPENSSL(BIO_meth_set_ctrl);
  GOSSAMER_OPENSSL(BIO_new);
  GOSSAMER_OPENSSL(BIO_set_data);
  GOSSAMER_OPENSSL(BIO_get_data);
  GOSSAMER_OPENSSL(BIO_set_init);
  GOSSAMER_OPENSSL(BIO_set_flags);
  GOSSAMER_OPENSSL(BIO_clear_flags);

  GOSSAMER_OPENSSL(TLS_method);
  GOSSAMER_OPENSSL(SSL_CTX_new);
  GOSSAMER_OPENSSL(SSL_CTX_ctrl);
  GOSSAMER_OPENSSL(SSL_CTX_set_ciphersuites);
  GOSSAMER_OPENSSL(SSL_CTX_set_num_tickets);
  GOSSAMER_OPENSSL(SSL_CTX_set_psk_client_callback);
  GOSSAMER_OPENSSL(SSL_CTX_set_psk_server_callback);

  GOSSAMER_OPENSSL(SSL_new);
  GOSSAMER_OPENSSL(SSL_free);
  GOSSAMER_OPENSSL(SSL_set_bio);
  GOSSAMER_OPENSSL(SSL_set_ex_data);
  GOSSAMER_OPENSSL(SSL_get_ex_data);
  GOSSAMER_OPENSSL(SSL_set_verify);
  GOSSAMER_OPENSSL(SSL_set_connect_state);
  GOSSAMER_OPENSSL(SSL_set_accept_state);
  GOSSAMER_OPENSSL(SSL_do_handshake);
  GOSSAMER_OPENSSL(SSL_session_reused);
  GOSSAMER_OPENSSL(SSL_read_ex);
  GOSSAMER_OPENSSL(SSL_write_ex);
  GOSSAMER_OPENSSL(SSL_key_update);
  GOSSAMER_OPENSSL(SSL_get_error);
#undef GOSSAMER_OPENSSL
  // NOLINTEND(readability-identifier-naming,bugprone-macro-parentheses)

 private:
  OpenSsl();
  static void* find(const char* name);
};

}  // namespace gossamer
