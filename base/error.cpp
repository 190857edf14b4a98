#include "base/error.hpp"

#include <new>
#include <system_error>

namespace gossamer {
namespace {

// Copying an Error allocates nothing. This one is never destroyed, since threads may need it while the process exits.
const Error& kOutOfMemory = *new Error(Status::memory, "out of memory");

Error error_with(Status status, const char* words) noexcept {
  try {
    return {status, words};
  } catch (const std::bad_alloc&) {
    return kOutOfMemory;
  }
}

}  // namespace

Error current_error() noexcept {
  try {
    throw;
  } catch (const Error& error) {
    return error;
  } catch (const std::bad_alloc&) {
    return kOutOfMemory;
  } catch (const std::system_error& error) {
    return error_with(Status::system, error.what());
  } catch (const std::exception& error) {
    return error_with(Status::internal, error.what());
  } catch (...) {
    return error_with(Status::internal, "an unknown exception");
  }
}

void detail::throw_error(Status status, std::initializer_list<Part> parts) {
  throw Error(status, joined(parts));
}

}  // namespace gossamer
