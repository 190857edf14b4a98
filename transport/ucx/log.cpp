#include "transport/ucx/log.hpp"

#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <string_view>

#include "base/descriptors.hpp"
#include "transport/site.hpp"
#include "transport/ucx/library.hpp"
#include "transport/ucx/own_settings.hpp"

namespace gossamer::ucx {
namespace {

/// See Silence. A thread-local flag would not do: its first use may allocate.
// Order of memory: no order is needed, since a thread only looks for the value that it has stored itself.
std::atomic<pthread_t> silent_thread{};

/// Whether a message tells nobody anything: of settings that a library has suggested and that UCX has no use for, and
/// of messages that were under way when a communicator failed.
bool is_idle_talk(std::string_view format) {
  return format.starts_with("invalid configuration") || format.find("not returned to mpool") != format.npos ||
         format.find("was not matched") != format.npos || format.find("callbacks remain in the queue") != format.npos;
}

/// Writes a message of UCX to stderr. Allocates nothing, as UCX may log while the program is in the middle of malloc().
// NOLINTNEXTLINE(readability-function-size): the parameters are UCX's
ucs_log_func_rc_t print(const char* file, unsigned line, const char* /*function*/, ucs_log_level_t level,
                        const ucs_log_component_config_t* /*component*/, const char* format, std::va_list values) {
  const bool is_expected =
      level > UCS_LOG_LEVEL_FATAL && level <= UCS_LOG_LEVEL_WARN && silent_thread == ::pthread_self();
  if (is_expected || is_idle_talk(format)) return UCS_LOG_FUNC_RC_STOP;
  std::array<char, 1024> text{};
  std::vsnprintf(text.data(), text.size(), format, values);
  const char* const slash = std::strrchr(file, '/');
  std::array<char, 1200> message{};
  const int length =
      std::snprintf(message.data(), message.size(), "UCX %s: %s (%s:%u)\n", (*api().ucs_log_level_names)[level],
                    text.data(), slash == nullptr ? file : slash + 1, line);
  const auto bytes = std::min(static_cast<std::size_t>(length), message.size() - 1);
  write_without_signals(STDERR_FILENO, {message.data(), bytes});
  return UCS_LOG_FUNC_RC_STOP;
}

/// Puts print() on UCX's stack of log handlers, and takes it off again before this library is unloaded.
class Redirection {
 public:
  Redirection() {
    if (active_) api().ucs_log_push_handler(print);
  }
  ~Redirection() {
    if (active_) api().ucs_log_pop_handler();
  }
  Redirection(Redirection&&) = delete;

 private:
  const bool active_ = lack_of_ucx().empty() && OwnSettings().value("LOG_FILE").empty();
};

}  // namespace

void log_to_stderr() {
  static const Redirection redirection;
}

Silence::Silence(bool is_wanted) noexcept : is_wanted_(is_wanted) {
  if (is_wanted_) silent_thread = ::pthread_self();
}

Silence::~Silence() {
  if (is_wanted_) silent_thread = pthread_t{};
}

}  // namespace gossamer::ucx
