#pragma once

#include <string>

namespace gossamer::ucx {

struct LoadedUcx {
  void* handle = nullptr;  ///< of libucp, for dlsym()
  std::string lack;        ///< Why there is no usable UCX, and the cure. Empty if there is one.
};

/// Returns the UCX that the process has, such as that of its MPI. Otherwise loads one, all of whose libraries come from
/// one folder. That UCX sets no signal handlers and no hooks on the memory functions, and so caches no registrations.
/// To be called once.
LoadedUcx load_ucx();

/// load_ucx() takes the UCX in this folder if it finds no other.
void set_fallback_folder(std::string folder);

/// The UCX_* variables of the program, each with a final NUL.
std::string variables();

/// Whether UCX might have other settings than its defaults, by a variable or a ucx.conf. Loads nothing.
bool may_have_settings();

}  // namespace gossamer::ucx
