#pragma once

#include <string>
#include <string_view>

namespace gossamer::tools {

/// "1.25 GB", "107 GB"
std::string gigabytes_text(double bytes);

/// The bytes of this machine's memory.
double installed_memory();

/// Throws `memory` unless so many processes of this machine can have `bytes` each. `what` names the option and its
/// value, and `cure` says what to change.
void expect_memory(double bytes, int processes, std::string_view what, std::string_view cure);

}  // namespace gossamer::tools
