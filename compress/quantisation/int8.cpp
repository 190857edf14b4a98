#include <array>

#include "compress/codec.hpp"
#include "compress/cuda/kernels.hpp"
#include "compress/dense_codec.hpp"
#include "compress/integer_sums/linear_levels.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr std::array kInt8Keys = {
    Key{"block", "256", "values per scale, 1 to 1048576"},
    Key{"rounding", "nearest", "the rounding: nearest, or stochastic, which has no bias"},
    Key{"reduce", "steps",
        "how payloads are summed. steps: each hop adds values and encodes them again. integer: the ranks share scales, "
        "and each hop adds codes. allgather and auto work, too"},
};

/// Payload: u64 count, u32 block, one float scale per block, one byte per value.
class Int8 final : public BlockCodec {
 public:
  Int8(std::size_t block, bool stochastic) noexcept
      : BlockCodec("int8.2", block, 1), on_device_(block == cuda::kInt8Block && !stochastic), stochastic_(stochastic) {}

  [[nodiscard]] std::optional<cuda::Format> device_format() const noexcept override {
    return on_device_ ? std::optional(cuda::Format::int8) : std::nullopt;
  }

 private:
  [[nodiscard]] std::size_t code_bytes(std::size_t values) const noexcept override { return values; }
  [[nodiscard]] std::optional<kernels::CodeFormat> code_format() const noexcept override {
    return stochastic_ ? std::nullopt : std::optional(kernels::CodeFormat::int8);
  }

  void encode_blocks(Chunk chunk, const Blocks<MutableBytes>& out) const noexcept override {
    const kernels::Int8Blocks blocks{out.block, out.floats, out.codes};
    if (stochastic_) {
      kernels::quantise_int8_stochastic({chunk.floats(), context_.own, chunk.offset}, blocks);
    } else {
      kernels::quantise_int8(chunk.floats(), blocks);
    }
  }

  void add_blocks(const Blocks<Bytes>& in, float scale, std::span<float> out) const noexcept override {
    kernels::add_int8(in.floats, in.codes, in.block, scale, out);
  }

  bool on_device_;  // the kernels know only this codec's default settings
  bool stochastic_;
};

constexpr std::array kAlternatives = {
    Alternative{"re-encode", "reduce", "steps"},
    Alternative{"integer sums", "reduce", "integer"},
};

std::unique_ptr<TensorCodec> make_int8(const Options& options, const Shape& shape) {
  const auto block = static_cast<std::size_t>(options.integer("block", 1, BlockCodec::kLargestBlock));
  const bool stochastic = options.choice("rounding", {"nearest", "stochastic"}) == 1;
  if (options.text("reduce") != "integer") return std::make_unique<Int8>(block, stochastic);
  LevelSettings settings;
  settings.name = "int8-integer.2";
  settings.codec = "int8";
  settings.block = block;
  settings.rounding = stochastic ? Rounding::stochastic : Rounding::nearest;
  return make_linear_levels(settings, shape.count());
}

}  // namespace

CodecEntry int8_entry() noexcept {
  return {.name = "int8",
          .summary = "8-bit linear codes with one scale per block",
          .error_feedback = true,
          .error = 6.0 / 127,  // a step of max|x|/127, where max|x| < 6 deviations
          .keys = kInt8Keys,
          .alternatives = kAlternatives,
          .make = make_int8};
}

}  // namespace gossamer
