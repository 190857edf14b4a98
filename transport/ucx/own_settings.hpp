#pragma once

#include <string>
#include <string_view>
#include <utility>

namespace gossamer::ucx {

constexpr const char* kVariablePrefix = "UCX_";

/// The settings that UCX has without this library: its defaults, a site's ucx.conf, the user's UCX_* variables.
/// Without UCX all values are empty, and chosen() returns the variables.
class OwnSettings {
 public:
  /// Asks UCX, which takes less than a millisecond.
  OwnSettings();
  /// Asks UCX only if its variables have changed, since members wait for each new team. UCX reads its files once. The
  /// answer may lack the settings of modules that UCX has loaded later, such as those of RDMA. Where nobody has set
  /// anything, UCX is not loaded, and all values are empty.
  [[nodiscard]] static OwnSettings remembered();
  /// By the name of the variable, without UCX_. Empty if it is empty, or if this version of UCX has no such setting. Of
  /// a long value the first 127 characters.
  [[nodiscard]] std::string_view value(std::string_view name) const;
  /// Empty if the setting has UCX's own default, `usual`. A variable is taken as it stands, since UCX says nothing of a
  /// value that it cannot read.
  [[nodiscard]] std::string chosen(const char* name, std::string_view usual) const;

 private:
  explicit OwnSettings(std::string text) noexcept : text_(std::move(text)) {}

  std::string text_;  // see printed_settings()
};

/// All settings as UCX prints them, in lines such as "UCX_TLS=all". Empty without UCX.
std::string printed_settings();

}  // namespace gossamer::ucx
