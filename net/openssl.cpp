#include "net/openssl.hpp"

#include <dlfcn.h>

#include "base/error.hpp"

namespace gossamer {
namespace {

void* open_libssl() {
  for (const char* const name : {"libssl.so.3", "libssl.so.4", "libssl.so.1.1"}) {
    if (void* const library = dlopen(name, RTLD_LAZY | RTLD_LOCAL)) return library;
  }
  fail(Status::unsupported,
       "a secret needs OpenSSL, and this host has none of libssl.so.3, libssl.so.4 and libssl.so.1.1: install OpenSSL");
}

/// dlsym() also looks in libcrypto, on which libssl depends.
void* function_of_libssl(void* library, const char* name) {
  if (void* const function = dlsym(library, name)) return function;
  fail(Status::unsupported, "a secret needs OpenSSL 1.1.1 or later with pre-shared keys, and this host's lacks ", name);
}

OpenSsl load_openssl() {
  void* const library = open_libssl();
  OpenSsl ssl{};
#define GOSS_FIND(name) ssl.name = reinterpret_cast<decltype(ssl.name)>(function_of_libssl(library, #name))
  GOSS_FIND(OPENSSL_init_ssl);
  GOSS_FIND(ERR_clear_error);
  GOSS_FIND(EVP_sha256);
  GOSS_FIND(HMAC);
  GOSS_FIND(BIO_s_mem);
  GOSS_FIND(BIO_new);
  GOSS_FIND(BIO_write);
  GOSS_FIND(BIO_ctrl);
  GOSS_FIND(TLS_method);
  GOSS_FIND(SSL_CTX_new);
  GOSS_FIND(SSL_CTX_ctrl);
  GOSS_FIND(SSL_CTX_set_ciphersuites);
  GOSS_FIND(SSL_CTX_set_num_tickets);
  GOSS_FIND(SSL_CTX_set_psk_client_callback);
  GOSS_FIND(SSL_CTX_set_psk_server_callback);
  GOSS_FIND(SSL_new);
  GOSS_FIND(SSL_free);
  GOSS_FIND(SSL_set_bio);
  GOSS_FIND(SSL_set_ex_data);
  GOSS_FIND(SSL_get_ex_data);
  GOSS_FIND(SSL_set_verify);
  GOSS_FIND(SSL_set_connect_state);
  GOSS_FIND(SSL_set_accept_state);
  GOSS_FIND(SSL_do_handshake);
  GOSS_FIND(SSL_session_reused);
  GOSS_FIND(SSL_read_ex);
  GOSS_FIND(SSL_write_ex);
  GOSS_FIND(SSL_get_error);
#undef GOSS_FIND
  // The library's threads may still send while the program exits.
  if (ssl.OPENSSL_init_ssl(OpenSsl::kNoCleanupAtExit, nullptr) != 1) fail(Status::system, "OpenSSL does not start");
  return ssl;
}

}  // namespace

const OpenSsl& OpenSsl::get() {
  static const OpenSsl kLoaded = load_openssl();
  return kLoaded;
}

}  // namespace gossamer
