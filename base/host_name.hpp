#pragma once

#include <string>

namespace gossamer {

/// This host's name; "unknown" if the system will not say.
std::string host_name();

}  // namespace gossamer
