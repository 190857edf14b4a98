#pragma once

#include "lib/communicator/report/report.hpp"

namespace gossamer {

/// Returns what follows from the report's recent figures. The advice names no key that the configuration has already,
/// or that the job's calls would refuse.
std::vector<std::string> advice_on(const Report& report, const Config& config);

}  // namespace gossamer
