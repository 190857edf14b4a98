#include "tests/support/paths.hpp"

namespace gossamer::test {

std::string source_path(const std::string& relative) {
  return GOSSAMER_SOURCE_DIR "/" + relative;
}

std::string built_path(const std::string& relative) {
  return GOSSAMER_BINARY_DIR "/tests/" + relative;
}

}  // namespace gossamer::test
