#include "compress/codec.hpp"
#include "compress/cuda/kernels.hpp"
#include "compress/dense_codec.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

/// Payload: u64 count, then 2 bytes per value.
class Cast final : public BlockCodec {
 public:
  Cast(DType half, std::string_view name) noexcept : BlockCodec(name, kBlock, 0), half_(half) {}

  [[nodiscard]] std::optional<cuda::Format> device_format() const noexcept override {
    return half_ == DType::float16 ? cuda::Format::float16 : cuda::Format::bfloat16;
  }

 private:
  static constexpr std::size_t kBlock = 256;  // No payload shows it.

  [[nodiscard]] std::size_t code_bytes(std::size_t values) const noexcept override { return 2 * values; }
  [[nodiscard]] std::optional<kernels::CodeFormat> code_format() const noexcept override {
    return half_ == DType::float16 ? kernels::CodeFormat::float16 : kernels::CodeFormat::bfloat16;
  }
  void encode_blocks(Chunk chunk, const Blocks<MutableBytes>& out) const noexcept override {
    kernels::narrow(half_, chunk.floats(), out.codes);
  }
  void add_blocks(const Blocks<Bytes>& in, float scale, std::span<float> out) const noexcept override {
    kernels::add_widened(half_, in.codes, scale, out);
  }

  DType half_;
};

}  // namespace

CodecEntry fp16_entry() noexcept {
  return {.name = "fp16",
          .summary = "float16, rounded to the nearest even. Larger values become 65504, and never infinity",
          .error_feedback = false,
          .error = 0x1p-11,
          .make = [](const Options&, const Shape&) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<Cast>(DType::float16, "fp16.1");
          }};
}

CodecEntry bf16_entry() noexcept {
  return {.name = "bf16",
          .summary = "bfloat16, rounded to the nearest even. Finite values stay finite",
          .error_feedback = false,
          .error = 0x1p-8,
          .make = [](const Options&, const Shape&) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<Cast>(DType::bfloat16, "bf16.1");
          }};
}

}  // namespace gossamer
