// The files of `lammps_surrogate --record`. docs/contributing/wire_formats.md has the layout.
#include <cstdint>

#include "base/error.hpp"
#include "compress/kernels/kernels.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

constexpr std::uint32_t kVersion = 1;
constexpr std::uint32_t kMostDims = 16;

Gradient read_gradient(ByteReader& reader) {
  Gradient gradient;
  gradient.name = as_text(reader.take(reader.get<std::uint32_t>()));
  const auto ndim = reader.get<std::uint32_t>();
  if (ndim == 0 || ndim > kMostDims) {
    fail(Status::corrupt, gradient.name, " has ", ndim, " dims; 1 to ", kMostDims, " are valid");
  }
  std::size_t count = 1;
  for (std::uint32_t i = 0; i < ndim; ++i) {
    const auto dim = reader.get<std::uint64_t>();
    // Checked against the bytes left in the file, so that the product of dims cannot overflow, and a forged file cannot
    // make this process allocate more than its own size.
    const std::size_t most = reader.remaining() / sizeof(float);
    if (dim == 0) fail(Status::corrupt, gradient.name, " has a dim of 0 elements");
    if (dim > most / count) fail(Status::corrupt, "it ends before ", gradient.name, " does");
    count *= dim;
    gradient.dims.push_back(dim);
  }
  const Bytes values = reader.take(count * sizeof(float));
  gradient.values.resize(count);
  std::memcpy(gradient.values.data(), values.data(), values.size());
  if (!kernels::all_finite(gradient.values)) fail(Status::corrupt, gradient.name, " has NaN or Inf");
  return gradient;
}

}  // namespace

void read_recording(Bytes contents, GradientFile& file) {
  ByteReader reader(contents.subspan(8));
  const auto version = reader.get<std::uint32_t>();
  if (version != kVersion) fail(Status::corrupt, "it is of version ", version, "; known: ", kVersion);
  for (auto left = reader.get<std::uint32_t>(); left > 0; --left) file.gradients.push_back(read_gradient(reader));
  reader.expect_end();
  if (file.gradients.empty()) fail(Status::corrupt, "it holds no tensors");
}

}  // namespace gossamer::tools
