#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/function_ref.hpp"

namespace gossamer::tools {

/// One tensor of one rank, in row-major order. Complex numbers are pairs, in a last dim.
struct Gradient {
  std::string name;
  std::vector<std::size_t> dims;
  std::vector<float> values;
  DType dtype = DType::float32;  ///< A training would send the values in this type.
};

struct GradientFile {
  std::vector<Gradient> gradients;
  std::vector<std::string> left_out;  ///< A sentence for each array that is no gradient, such as a counter.
};

/// Is told how many bytes of memory a file will need in all, and may throw.
using MemoryCheck = FunctionRef<void(double bytes)>;

/// Reads a file of NumPy (.npy, .npz), of safetensors, or of `lammps_surrogate --record`. The contents tell the format.
/// Throws `argument` with the cause if the file is of another kind, is damaged, has no floats, or has NaN or Inf.
GradientFile parse_gradient_file(Bytes contents, MemoryCheck expect_memory);

}  // namespace gossamer::tools
