#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

namespace gossamer::test {

/// A saved state, read as any safetensors file and without the library's code.
struct OpenedState {
  explicit OpenedState(const std::vector<std::byte>& bytes);

  std::map<std::string, std::string> metadata;
  std::map<std::string, std::string> dtypes;
  std::map<std::string, std::vector<std::byte>> arrays;  ///< The checksum is left out.

  /// An array of F32 or F64, as floats.
  [[nodiscard]] std::vector<float> floats(const std::string& array) const;
  /// The state with checksum=none, and with its arrays in alphabetical order.
  [[nodiscard]] std::vector<std::byte> edited() const;
};

}  // namespace gossamer::test
