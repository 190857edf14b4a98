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

}  // namespace

/// dlsym() also looks in libcrypto, on which libssl depends.
OpenSsl::Symbol OpenSsl::find(const char* name) {
  static void* const library = open_libssl();
  if (void* const function = dlsym(library, name)) return {function};
  fail(Status::unsupported, "a secret needs OpenSSL 1.1.1 or later with pre-shared keys, and this host's lacks ", name);
}

OpenSsl::OpenSsl() {
  // The library's threads may still send while the program exits.
  if (OPENSSL_init_ssl(kNoCleanupAtExit, nullptr) != 1) fail(Status::system, "OpenSSL does not start");
}

const OpenSsl& OpenSsl::get() {
  static const OpenSsl kLoaded;
  return kLoaded;
}

}  // namespace gossamer
