#include "compress/codec.hpp"
#include "compress/cuda/kernels.hpp"
#include "compress/dense_codec.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

/// Payload: u64 count, then 2 bytes per value.
class Cast final : public DenseCodec {
 public:
  Cast(DType half, std::string_view name) noexcept : DenseCodec(name), half_(half) {}

  [[nodiscard]] std::optional<cuda::Format> device_format() const noexcept override {
    return half_ == DType::float16 ? cuda::Format::float16 : cuda::Format::bfloat16;
  }

 private:
  [[nodiscard]] std::size_t body_bytes(std::size_t count) const noexcept override { return 2 * count; }
  void encode_body(Chunk chunk, ByteWriter& body) override {
    kernels::narrow(half_, chunk.floats(), body.take(body_bytes(chunk.count)));
  }
  void add_body(ByteReader& body, float scale, Chunk out) const override {
    kernels::add_widened(half_, body.take(body_bytes(out.count)), scale, out.floats());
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
