#pragma once

#include <string>

namespace gossamer {

/// A warning, with a remedy, if this program's launcher ends all ranks when one dies, as far as the environment shows;
/// else empty. `in_mpi`: MPI_Init has been called. `setting`: the key that is then of no use, with its value.
std::string launcher_warning(bool in_mpi, const std::string& setting);

}  // namespace gossamer
