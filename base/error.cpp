#include "base/error.hpp"

namespace gossamer::detail {

void throw_error(Status status, std::initializer_list<Part> parts) {
  throw Error(status, joined(parts));
}

}  // namespace gossamer::detail
