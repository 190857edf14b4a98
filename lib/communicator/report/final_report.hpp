#pragma once

#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Does what report= asks for, when the program destroys the communicator. Collective, but a rank waits only some
/// seconds for the others, since it may be leaving alone. Trouble causes a warning.
void write_final_report(Communicator& comm) noexcept;

}  // namespace gossamer
