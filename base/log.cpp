#include "base/log.hpp"

#include <array>

#include "base/descriptors.hpp"
#include "base/text.hpp"

namespace gossamer {

void Log::write(LogLevel level, std::string_view text) const {
  constexpr std::array<std::string_view, 4> names = {"error", "warn", "info", "debug"};
  // A line that cannot be written must not fail the call that logs it.
  write_without_signals(
      fd_, sentence("gossamer[", rank_, "] ", names[static_cast<std::size_t>(level)], ": ", as_line(text), "\n"));
}

}  // namespace gossamer
