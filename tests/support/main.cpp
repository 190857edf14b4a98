#define DOCTEST_CONFIG_IMPLEMENT
#include <doctest/doctest.h>

#include "tests/support/skip.hpp"

namespace {
constexpr int kSkipped = 77;
bool has_skipped = false;
}  // namespace

void gossamer::test::skip(const char* reason) {
  MESSAGE("Skipped: ", doctest::String(reason));
  has_skipped = true;
}

int main(int count, char** arguments) {
  const int code = doctest::Context(count, arguments).run();
  return code == 0 && has_skipped ? kSkipped : code;
}

#ifdef GOSSAMER_SANITIZED
/// Up to GCC 13 the sanitizer guesses the extent of a loaded library's thread-local variables. The guess is wrong if
/// they lie 16 bytes into a page, and the search for leaks then crashes (google/sanitizers, issue 1322). The search
/// still reads these variables, as memory of the dynamic linker.
extern "C" __attribute__((visibility("default"))) const char*
__asan_default_options() {  // NOLINT(bugprone-reserved-identifier,cert-dcl37-c)
  return "intercept_tls_get_addr=0";
}

/// Keeps the leak sanitizer from reporting glibc's setlocale(), which never frees the folders that it reads from
/// LOCPATH.
extern "C" __attribute__((visibility("default"))) const char*
__lsan_default_suppressions() {  // NOLINT(bugprone-reserved-identifier,cert-dcl37-c)
  return "leak:__argz_add_sep\n";
}

/// Keeps the thread sanitizer from reporting exceptions that several threads have held: it does not see how libstdc++
/// counts those that share a text.
extern "C" __attribute__((visibility("default"))) const char*
__tsan_default_suppressions() {  // NOLINT(bugprone-reserved-identifier,cert-dcl37-c)
  return "race:std::runtime_error::~runtime_error\n";
}
#endif
