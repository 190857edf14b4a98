#pragma once

#include <algorithm>
#include <cmath>
#include <optional>
#include <string_view>

#include "base/threads.hpp"
#include "compress/codec.hpp"
#include "compress/kernels/hop_kernels.hpp"

namespace gossamer {

/// Base of codecs that send every value and keep no state. Payload: u64 count, then a body.
class DenseCodec : public Codec {
 public:
  [[nodiscard]] std::string_view name() const noexcept final { return name_; }
  [[nodiscard]] std::size_t max_payload(std::size_t count) const noexcept final {
    return sizeof(std::uint64_t) + body_bytes(count);
  }
  [[nodiscard]] std::size_t typical_payload(std::size_t count) const noexcept final {
    return sizeof(std::uint64_t) + typical_body(count);
  }
  [[nodiscard]] bool surveys() const noexcept override { return false; }
  void begin(Chunk, const StepContext& context) override { context_ = context; }
  Bytes encode(Chunk chunk, MutableBytes slot) final;
  void accumulate(Bytes payload, float scale, Chunk out) const final;

 protected:
  /// `name` is a literal: the registry name, a dot and the layout's version.
  explicit DenseCodec(std::string_view name) noexcept : name_(name) {}

  /// Largest body of `count` values.
  [[nodiscard]] virtual std::size_t body_bytes(std::size_t count) const noexcept = 0;
  /// Usual size of the body, for codecs whose payload size depends on the values.
  [[nodiscard]] virtual std::size_t typical_body(std::size_t count) const noexcept { return body_bytes(count); }
  virtual void encode_body(Chunk chunk, ByteWriter& body) = 0;
  /// Reads and checks the body of out.count values and adds them to `out`, scaled. The caller refuses bytes that are
  /// left over.
  virtual void add_body(ByteReader& body, float scale, Chunk out) const = 0;

  /// The body of a payload of `count` values. Throws `corrupt` if it is of another number.
  [[nodiscard]] ByteReader body_of(Bytes payload, std::size_t count) const;
  /// The registry name, for messages.
  [[nodiscard]] std::string_view label() const noexcept { return name_.substr(0, name_.rfind('.')); }

  StepContext context_;  ///< of the last begin(), unless a codec overrides that

 private:
  std::string_view name_;
};

/// Base of codecs that encode blocks of values independently. The values of a block may share floats, such as a scale.
///
/// Body: u32 values per block, the floats of each block, the codes of each block (whole bytes). Without floats the body
/// has only the codes.
///
/// Payloads are written and read in pieces, each of some blocks: in any order and by several threads. Whoever does more
/// than one thing with the values does all of it to a piece while the piece is in the cache.
class BlockCodec : public DenseCodec {
 public:
  static constexpr std::int64_t kLargestBlock = 1 << 20;

  template <typename Memory>
  struct Blocks {
    std::size_t block = 1;  ///< values
    Memory floats;
    Memory codes;
  };

  [[nodiscard]] BlockCodec* in_blocks() noexcept final { return this; }
  /// The format in which the fused kernels write and read this codec's blocks. Empty: they cannot.
  [[nodiscard]] std::optional<kernels::CodeFormat> fused_format() const noexcept {
    return kernels::is_hop_block(block_) ? code_format() : std::nullopt;
  }

  /// From now on chunks begin where a block of the whole tensor does. Only for a codec with a fused_format().
  void align_chunks() noexcept { grain_ = block_; }
  [[nodiscard]] std::size_t grain() const noexcept final { return grain_; }

  /// Values of a whole block, in a chunk of `count` values.
  [[nodiscard]] std::size_t block_for(std::size_t count) const noexcept;
  /// Calls work(first value, values) for the pieces of a chunk of `count` values, on several threads if any are free.
  template <typename Work>
  void for_pieces(std::size_t count, const Work& work) const noexcept {
    const std::size_t block = block_for(count);
    const std::size_t piece = std::max<std::size_t>(kPieceValues / block, 1) * block;
    in_pieces(count, std::max<std::size_t>(kValuesOfThread / piece, 1) * piece,
              [&](std::size_t first, std::size_t size) {
                for (std::size_t at = 0; at < size; at += piece) work(first + at, std::min(piece, size - at));
              });
  }
  /// Begins a payload of `count` values in `slot`, whose first max_payload(count) bytes it has. encode_piece() writes
  /// the blocks.
  [[nodiscard]] Blocks<MutableBytes> begin_payload(std::size_t count, MutableBytes slot) const;
  /// `piece`: values from number `first` of the chunk on.
  void encode_piece(Chunk piece, std::size_t first, const Blocks<MutableBytes>& out) const noexcept;
  /// The blocks of a payload of `count` values. Throws `corrupt`.
  [[nodiscard]] Blocks<Bytes> open_payload(Bytes payload, std::size_t count) const;
  /// Adds the values from number `first` on to `out`, scaled.
  void add_piece(const Blocks<Bytes>& in, std::size_t first, float scale, std::span<float> out) const noexcept;

 protected:
  /// `block`: values per block; 0: each chunk is one block. `floats`: floats per block.
  BlockCodec(std::string_view name, std::size_t block, std::size_t floats) noexcept
      : DenseCodec(name), block_(block), floats_(floats) {}

  /// Bytes of the codes of a block of `values` values; 0 for an empty block.
  [[nodiscard]] virtual std::size_t code_bytes(std::size_t values) const noexcept = 0;
  /// Only if a hop kernel has the very bits of the next two functions.
  [[nodiscard]] virtual std::optional<kernels::CodeFormat> code_format() const noexcept { return {}; }
  virtual void encode_blocks(Chunk chunk, const Blocks<MutableBytes>& out) const noexcept = 0;
  virtual void add_blocks(const Blocks<Bytes>& in, float scale, std::span<float> out) const noexcept = 0;
  /// Whether an encoder may write `value` as a block's float number `index`. By default that is a scale, or NaN, by
  /// which an encoder passes on a block that is not finite.
  [[nodiscard]] virtual bool possible(float value, std::size_t /*index*/) const noexcept {
    return !(value < 0.0F) && !std::isinf(value);
  }

  /// Calls visit(first value, values, floats, codes) for each block of `count` values.
  template <typename Memory, typename Visit>
  void for_each_block(const Blocks<Memory>& blocks, std::size_t count, const Visit& visit) const {
    const std::size_t float_bytes = floats_ * sizeof(float);
    const std::size_t stride = code_bytes(blocks.block);
    for (std::size_t start = 0, index = 0; start < count; start += blocks.block, ++index) {
      const std::size_t values = std::min(blocks.block, count - start);
      visit(start, values, blocks.floats.subspan(index * float_bytes, float_bytes),
            blocks.codes.subspan(index * stride, code_bytes(values)));
    }
  }

 private:
  static constexpr std::size_t kPieceValues = 4096;  // A piece stays in the first-level cache from kernel to kernel.
  static constexpr std::size_t kValuesOfThread = std::size_t{1} << 15;  // A thread takes so many values at a time.

  /// The blocks of `values` values, from number `first` on.
  template <typename Memory>
  [[nodiscard]] Blocks<Memory> part(const Blocks<Memory>& blocks, std::size_t first, std::size_t values) const noexcept;
  [[nodiscard]] std::size_t body_bytes(std::size_t count) const noexcept final;
  void encode_body(Chunk chunk, ByteWriter& body) final;
  void add_body(ByteReader& body, float scale, Chunk out) const final;
  [[nodiscard]] std::size_t all_floats(std::size_t count, std::size_t block) const noexcept;
  [[nodiscard]] std::size_t all_codes(std::size_t count, std::size_t block) const noexcept;
  [[nodiscard]] Blocks<MutableBytes> begin_body(std::size_t count, ByteWriter& body) const;
  [[nodiscard]] Blocks<Bytes> open_body(std::size_t count, ByteReader& body) const;
  void check_floats(Bytes floats) const;

  std::size_t block_;
  std::size_t floats_;
  std::size_t grain_ = 1;
};

}  // namespace gossamer
