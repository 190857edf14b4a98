#pragma once

#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Does what report= asks for, when the program destroys the communicator. Collective, unless ranks may leave the job
/// one by one. Trouble causes a warning.
void write_final_report(Communicator& comm) noexcept;

}  // namespace gossamer
