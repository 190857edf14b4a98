#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace gossamer {

/// The functions of OpenSSL that Gossamer uses. They are the same in the versions 1.1.1, 3 and 4. The library is opened
/// at run time and only for a secret, so Gossamer builds and runs without OpenSSL.
struct OpenSsl {
  struct Context;     ///< SSL_CTX
  struct Connection;  ///< SSL
  struct Buffer;      ///< BIO
  struct Method;      ///< SSL_METHOD, BIO_METHOD or EVP_MD
  using ClientKey = unsigned(Connection*, const char* hint, char* identity, unsigned identity_room, unsigned char* key,
                             unsigned key_room);
  using ServerKey = unsigned(Connection*, const char* identity, unsigned char* key, unsigned key_room);

  static constexpr std::uint64_t kNoCleanupAtExit = 0x80000;  ///< OPENSSL_INIT_NO_ATEXIT
  static constexpr int kSetLowestVersion = 123;               ///< SSL_CTRL_SET_MIN_PROTO_VERSION
  static constexpr long kVersion13 = 0x304;                   ///< TLS1_3_VERSION
  static constexpr int kVerifyPeer = 1;                       ///< SSL_VERIFY_PEER
  static constexpr int kWantsInput = 2;                       ///< SSL_ERROR_WANT_READ
  static constexpr int kResetBuffer = 1;                      ///< BIO_CTRL_RESET
  static constexpr int kShowBuffer = 3;                       ///< BIO_CTRL_INFO
  static constexpr int kUpdateOwnKey = 0;                     ///< SSL_KEY_UPDATE_NOT_REQUESTED

  /// Why a function has failed.
  struct Failure {
    static constexpr int kWrongBinder = 253;  ///< SSL_R_BINDER_DOES_NOT_VERIFY
    static constexpr int kAlerts = 1000;      ///< SSL_AD_REASON_OFFSET: to this the other side's alert is added

    int reason = 0;
    std::string words;  ///< "OpenSSL: no suitable key share"
  };

  /// Opens the library at the first call. Throws `unsupported` if this host has no such library.
  static const OpenSsl& get();
  /// Each thread has one queue of OpenSSL's errors, which the program may use as well. So this call empties the queue.
  [[nodiscard]] Failure take_failure() const;

  // NOLINTBEGIN(readability-identifier-naming): the names are OpenSSL's
  int (*OPENSSL_init_ssl)(std::uint64_t options, const void* settings) = find("OPENSSL_init_ssl");
  void (*ERR_clear_error)() = find("ERR_clear_error");
  unsigned long (*ERR_get_error)() = find("ERR_get_error");
  const char* (*ERR_reason_error_string)(unsigned long error) = find("ERR_reason_error_string");
  const Method* (*EVP_sha256)() = find("EVP_sha256");
  void* (*HMAC)(const Method*, const void* key, int key_bytes, const void* data, std::size_t bytes, void* out,
                unsigned* out_bytes) = find("HMAC");

  const Method* (*BIO_s_mem)() = find("BIO_s_mem");
  Buffer* (*BIO_new)(const Method*) = find("BIO_new");
  int (*BIO_write)(Buffer*, const void* data, int bytes) = find("BIO_write");
  long (*BIO_ctrl)(Buffer*, int command, long number, void* pointer) = find("BIO_ctrl");

  const Method* (*TLS_method)() = find("TLS_method");
  Context* (*SSL_CTX_new)(const Method*) = find("SSL_CTX_new");
  long (*SSL_CTX_ctrl)(Context*, int command, long number, void* pointer) = find("SSL_CTX_ctrl");
  int (*SSL_CTX_set_ciphersuites)(Context*, const char* names) = find("SSL_CTX_set_ciphersuites");
  int (*SSL_CTX_set_num_tickets)(Context*, std::size_t count) = find("SSL_CTX_set_num_tickets");
  void (*SSL_CTX_set_psk_client_callback)(Context*, ClientKey*) = find("SSL_CTX_set_psk_client_callback");
  void (*SSL_CTX_set_psk_server_callback)(Context*, ServerKey*) = find("SSL_CTX_set_psk_server_callback");

  Connection* (*SSL_new)(Context*) = find("SSL_new");
  void (*SSL_free)(Connection*) = find("SSL_free");
  void (*SSL_set_bio)(Connection*, Buffer* input, Buffer* output) = find("SSL_set_bio");
  int (*SSL_set_ex_data)(Connection*, int index, void* data) = find("SSL_set_ex_data");
  void* (*SSL_get_ex_data)(const Connection*, int index) = find("SSL_get_ex_data");
  void (*SSL_set_verify)(Connection*, int mode, void* callback) = find("SSL_set_verify");
  void (*SSL_set_connect_state)(Connection*) = find("SSL_set_connect_state");
  void (*SSL_set_accept_state)(Connection*) = find("SSL_set_accept_state");
  int (*SSL_do_handshake)(Connection*) = find("SSL_do_handshake");
  int (*SSL_session_reused)(const Connection*) = find("SSL_session_reused");
  int (*SSL_read_ex)(Connection*, void* data, std::size_t room, std::size_t* bytes) = find("SSL_read_ex");
  int (*SSL_write_ex)(Connection*, const void* data, std::size_t bytes, std::size_t* taken) = find("SSL_write_ex");
  int (*SSL_key_update)(Connection*, int kind) = find("SSL_key_update");
  int (*SSL_get_error)(const Connection*, int result) = find("SSL_get_error");
  // NOLINTEND(readability-identifier-naming)

 private:
  /// A symbol takes the type of the pointer that it initialises.
  struct Symbol {
    void* address;
    template <typename Function>
    operator Function*() const noexcept {
      return reinterpret_cast<Function*>(address);
    }
  };

  OpenSsl();
  static Symbol find(const char* name);
};

}  // namespace gossamer
