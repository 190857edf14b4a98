#pragma once

#include <string>
#include <string_view>

namespace gossamer::ucx {

/// The settings that UCX has without this library: its defaults, a site's ucx.conf, the user's UCX_* variables.
class OwnSettings {
 public:
  /// Asks UCX, which takes less than a millisecond.
  OwnSettings();
  /// By the name of the variable, without UCX_. Empty if it is empty, or if this version of UCX has no such setting. Of
  /// a long value the first 127 characters.
  [[nodiscard]] std::string_view value(std::string_view name) const noexcept;
  /// Empty if the setting has UCX's own default, `usual`. A variable is taken as it stands, since UCX says nothing of a
  /// value that it cannot read.
  [[nodiscard]] std::string chosen(const char* name, std::string_view usual) const;

 private:
  std::string text_;  // lines such as "UCX_TLS=all"
};

/// Whether the UCX in use is at least `major`.`minor`.
bool is_at_least(unsigned major, unsigned minor) noexcept;

}  // namespace gossamer::ucx
