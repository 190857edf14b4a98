#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "compress/codec.hpp"
#include "compress/cuda/kernels.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/rounding.hpp"
#include "compress/payload/integer_payload.hpp"

namespace gossamer {

/// Base of codecs whose codes are small integers that add up hop by hop. Values are scaled by a unit and rounded to
/// digits, which are sent as bit planes. A derived codec defines the unit of a block and the rounding.
class IntegerSum : public MergeableCodec {
 public:
  /// `name`: registry name and layout version.
  IntegerSum(std::string_view name, const integer::Format& format) noexcept : name_(name), format_(format) {}

  [[nodiscard]] std::string_view name() const noexcept final { return name_; }
  [[nodiscard]] std::size_t max_payload(std::size_t count) const noexcept final {
    return integer::max_payload_bytes(format_, count);
  }
  [[nodiscard]] std::size_t typical_payload(std::size_t count) const noexcept final { return typical_sum(count, 1); }
  [[nodiscard]] std::size_t typical_sum(std::size_t count, int contributions) const noexcept override {
    return integer::typical_payload_bytes(format_, count, static_cast<unsigned>(contributions));
  }
  Bytes encode(Chunk chunk, MutableBytes slot) final;
  void accumulate(Bytes payload, float scale, Chunk out) const final;
  Bytes merge(Bytes a, Bytes b, std::size_t count, MutableBytes slot) const final {
    return integer::merge(format_, a, b, count, slot);
  }
  [[nodiscard]] const integer::Format& format() const noexcept { return format_; }

  // ---- For a device that rounds the values: begin_on_device(), sharing of maxima(), rounding(), encode_digits()
  // --------

  [[nodiscard]] IntegerSum* sends_digits() noexcept final {
    constexpr std::size_t kShortest = 256;  // block: below, units would take as long as the digits
    return rounding() && (format_.block == 0 || format_.block >= kShortest) ? this : nullptr;
  }
  /// In place of begin(). `blocks`: the moments of each block of the tensor, about its first value if wants_centred(),
  /// else about 0; empty if there are no maxima().
  virtual void begin_on_device(std::span<const kernels::Moments> /*blocks*/, const StepContext& context) {
    begin({}, context);
  }
  [[nodiscard]] virtual bool wants_centred() const noexcept { return false; }
  /// How a device rounds the values of this call to digits. Empty: it cannot.
  [[nodiscard]] virtual std::optional<cuda::Rounding> rounding() const noexcept { return {}; }
  /// The unit of `length` values that start at element `offset` of the tensor.
  [[nodiscard]] virtual float unit_of(std::uint64_t offset, std::size_t length) const = 0;
  /// As encode(), for the digits of a chunk whose `data` is not set.
  Bytes encode_digits(Chunk chunk, std::span<const std::uint8_t> digits, MutableBytes slot) const;

 protected:
  /// Values of one block, or some of them. They share a unit.
  struct Block {
    std::span<const float> values;
    std::uint64_t offset = 0;  ///< of the first, in the tensor
    float unit = 0.0F;
  };

  // Several threads call quantise(), encode_block(), add_block() and unit_of() at once, each for other values.

  /// Writes one digit for each value of `block`; at most as many as DigitWriter::next() returns.
  virtual void quantise(const Block& block, std::uint8_t* digits) const = 0;
  /// Writes the tag: format().tag_bytes bytes, the same on all ranks.
  virtual void put_tag(ByteWriter& writer) const;
  /// Rounds a block to digits or, unless blocks are padded, some of its values. Codecs that transform a block first
  /// override this.
  virtual void encode_block(Block block, integer::DigitWriter& digits) const;
  /// Where a block's decoded values go: out += scale · value.
  struct Target {
    std::span<float> out;
    std::uint64_t offset = 0;  ///< of the first, in the tensor
    float unit = 0.0F;
    float scale = 0.0F;
  };
  /// Decodes the next target.out.size() sums and adds them to target.out. `tag` is the payload's tag.
  virtual void add_block(integer::SumReader& sums, Bytes tag, const Target& target) const;

 private:
  /// Everything before the digits.
  void put_head(Chunk chunk, ByteWriter& writer) const;

  std::string_view name_;
  integer::Format format_;
};

/// An IntegerSum whose units derive from maxima over the ranks, one for each block of the tensor.
class SharedScaleSum : public IntegerSum {
 public:
  SharedScaleSum(std::string_view name, const integer::Format& format, std::size_t tensor_count);

  [[nodiscard]] std::span<float> maxima() noexcept final { return maxima_; }
  [[nodiscard]] bool surveys() const noexcept final { return true; }
  void begin(Chunk tensor, const StepContext& context) override;
  void begin_on_device(std::span<const kernels::Moments> blocks, const StepContext& context) final;

 protected:
  /// A norm of the block's values. The ranks share the largest. Several threads call this where there are several
  /// blocks.
  [[nodiscard]] virtual float magnitude(std::span<const float> block) = 0;
  /// The same norm, from the moments of `count` values. Only for codecs with a rounding().
  [[nodiscard]] virtual float magnitude_of(const kernels::Moments& /*moments*/, std::size_t /*count*/) { return 0; }
  [[nodiscard]] float maximum_at(std::uint64_t offset) const noexcept {
    return maxima_[format().block == 0 ? 0 : offset / format().block];
  }
  /// The block's values with this rank's random bits for rounding them.
  [[nodiscard]] RoundingSource rounding_of(const Block& block) const noexcept {
    return {block.values, own_, block.offset};
  }

 private:
  std::size_t tensor_count_;
  std::vector<float> maxima_;
  RandomStream own_;
};

}  // namespace gossamer
