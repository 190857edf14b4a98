#include "net/openssl.hpp"

#include <dlfcn.h>

#include "base/error.hpp"

namespace gossamer {
namespace {

void* open_libssl() {
  std::string reasons;
  for (const char* const name : {"libssl.so.3", "libssl.so.4", "libssl.so.1.1"}) {
    if (void* const library = dlopen(name, RTLD_LAZY | RTLD_LOCAL)) return library;
    const char* const reason = dlerror();
    reasons += sentence(reasons.empty() ? "" : "; ", reason == nullptr ? name : reason);
  }
  fail(Status::unsupported, "the job's secret needs OpenSSL, which cannot be loaded (", reasons, "): install libssl");
}

}  // namespace

/// dlsym() also looks in libcrypto, on which libssl depends.
void* OpenSsl::find(const char* name) {
  static void* const library = open_libssl();
  if (void* const function = dlsym(library, name)) return function;
  fail(Status::unsupported,
       "the job's secret needs OpenSSL 1.1.1 or later with pre-shared keys, and this host's lacks ", name);
}

OpenSsl::OpenSsl() {
  // The library's threads may still send while the program exits.
  if (OPENSSL_init_ssl(OPENSSL_INIT_NO_ATEXIT, nullptr) == 1) return;
  fail(Status::system, "OpenSSL does not start (", take_failure().words, "): check this host's openssl.cnf");
}

/// The first error is the cause of the others.
OpenSsl::Failure OpenSsl::take_failure() const {
  constexpr unsigned long kReasonBits = 0xFFF;  // ERR_GET_REASON() depends on the version, but these bits do not.
  const unsigned long error = ERR_get_error();
  ERR_clear_error();
  if (error == 0) return {0, "OpenSSL gives no reason"};
  const char* const words = ERR_reason_error_string(error);
  return {static_cast<int>(error & kReasonBits), "OpenSSL: " + (words != nullptr ? words : sentence("error ", error))};
}

const OpenSsl& OpenSsl::get() {
  static const OpenSsl kLoaded;
  return kLoaded;
}

}  // namespace gossamer
