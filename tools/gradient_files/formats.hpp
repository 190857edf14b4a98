#pragma once

#include <string_view>

#include "tools/gradient_files/gradient_file.hpp"

/// The readers of the single formats. They throw Error, whose words lack the file's name.
namespace gossamer::tools {

inline std::string_view as_text(Bytes bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

/// How a file stores a float.
struct FloatFormat {
  std::size_t bytes = 0;  ///< 0: the array has no floats.
  long double (*read)(const std::byte* value) = nullptr;
  DType sent_as = DType::float32;  ///< The library has no types of 8 bits, and none beyond 64.
  bool is_complex = false;         ///< A number consists of two such floats.
  bool is_big_endian = false;
};

/// The type with this name in safetensors, such as BF16. "long double" is this machine's.
FloatFormat float_format(std::string_view name) noexcept;

/// An array as a file describes it.
struct StoredArray {
  std::string name;
  std::string type;  ///< In the file's words.
  FloatFormat format;
  std::vector<std::size_t> dims;
  bool is_column_major = false;
  Bytes data;
};

/// Adds the array to the gradients, or to what is left out.
void add_array(const StoredArray& array, GradientFile& file);

void read_recording(Bytes contents, GradientFile& file);
void read_npy(const std::string& name, Bytes contents, GradientFile& file);
void read_npz(Bytes contents, MemoryCheck expect_memory, GradientFile& file);
void read_safetensors(Bytes contents, GradientFile& file);

}  // namespace gossamer::tools
