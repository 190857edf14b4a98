#pragma once

#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Warns if `place`, the value of Config::report, is a file that cannot be written, or looks like a misspelt word.
void check_place_of_report(const std::string& place, const Log& log);

/// Does what report= asks for, when the program destroys the communicator. Collective, but a rank waits only some
/// seconds for the others, since it may be leaving alone. Trouble causes a warning.
void write_final_report(Communicator& comm) noexcept;

}  // namespace gossamer
