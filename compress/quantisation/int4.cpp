#include <array>
#include <cmath>

#include "compress/cuda/kernels.hpp"
#include "compress/dense_codec.hpp"
#include "compress/kernels/int4_kernels.hpp"

namespace gossamer {
namespace {

constexpr std::array kInt4Keys = {
    Key{"block", "256", "values per eight scales, a multiple of 64 up to 1048576"},
};

/// Payload: u64 count, u32 block, the Int4Steps of each block, the codes of compress/kernels/int4.hpp.
class Int4 final : public BlockCodec {
 public:
  explicit Int4(std::size_t block) noexcept
      : BlockCodec("int4.1", block, sizeof(Int4Steps) / sizeof(float)), on_device_(block == cuda::kInt8Block) {}

  [[nodiscard]] bool is_coarse() const noexcept override { return true; }
  [[nodiscard]] std::optional<cuda::Format> device_format() const noexcept override {
    return on_device_ ? std::optional(cuda::Format::int4) : std::nullopt;
  }

 private:
  [[nodiscard]] std::size_t code_bytes(std::size_t values) const noexcept override { return int4_bytes(values); }
  [[nodiscard]] std::optional<kernels::CodeFormat> code_format() const noexcept override {
    return kernels::CodeFormat::int4;
  }
  [[nodiscard]] bool possible(float value, std::size_t index) const noexcept override {
    return index > 0 || BlockCodec::possible(value, index);  // Any bytes are multiples.
  }
  void encode_blocks(Chunk chunk, const Blocks<MutableBytes>& out) const noexcept override {
    kernels::quantise_int4(chunk.floats(), {out.block, out.floats, out.codes});
  }
  void add_blocks(const Blocks<Bytes>& in, float scale, std::span<float> out) const noexcept override {
    kernels::add_int4(in.floats, in.codes, in.block, scale, out);
  }

  bool on_device_;  // the kernels know only the default block
};

std::unique_ptr<TensorCodec> make_int4(const Options& options, const Shape& /*shape*/) {
  const auto block = static_cast<std::size_t>(options.integer("block", kInt4Run, BlockCodec::kLargestBlock));
  if (block % kInt4Run != 0) options.refuse("block", "a multiple of 64");
  return std::make_unique<Int4>(block);
}

}  // namespace

CodecEntry int4_entry() noexcept {
  return {
      .name = "int4",
      .summary = "4-bit codes with a scale for every 32 values",
      .error_feedback = true,
      .error = 0.25,  // half a step of max|x|/12, where max|x| < 6 deviations; the few larger values take double steps
      .keys = kInt4Keys,
      .make = make_int4};
}

}  // namespace gossamer
