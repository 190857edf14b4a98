#include "compress/dense_codec.hpp"

#include <limits>

#include "base/error.hpp"

namespace gossamer {

Bytes DenseCodec::encode(Chunk chunk, MutableBytes slot) {
  ByteWriter writer(slot);
  writer.put(std::uint64_t{chunk.count});
  encode_body(chunk, writer);
  return writer.written();
}

ByteReader DenseCodec::body_of(Bytes payload, std::size_t count) const {
  ByteReader reader(payload);
  const auto values = reader.get<std::uint64_t>();
  if (values != count) {
    fail(Status::corrupt, label(), " payload is of ", values, " values; ", count, " were expected");
  }
  return reader;
}

void DenseCodec::accumulate(Bytes payload, float scale, Chunk out) const {
  ByteReader body = body_of(payload, out.count);
  add_body(body, scale, out);
  body.expect_end();
}

std::size_t BlockCodec::block_for(std::size_t count) const noexcept {
  constexpr std::size_t kMost = std::numeric_limits<std::uint32_t>::max();
  return block_ != 0 ? block_ : std::clamp<std::size_t>(count, 1, kMost);
}

std::size_t BlockCodec::all_floats(std::size_t count, std::size_t block) const noexcept {
  return (count / block + (count % block != 0 ? 1 : 0)) * floats_ * sizeof(float);
}

std::size_t BlockCodec::all_codes(std::size_t count, std::size_t block) const noexcept {
  return count / block * code_bytes(block) + code_bytes(count % block);
}

std::size_t BlockCodec::body_bytes(std::size_t count) const noexcept {
  const std::size_t block = block_for(count);
  return (floats_ > 0 ? sizeof(std::uint32_t) : 0) + all_floats(count, block) + all_codes(count, block);
}

template <typename Memory>
BlockCodec::Blocks<Memory> BlockCodec::part(const Blocks<Memory>& blocks, std::size_t first,
                                            std::size_t values) const noexcept {
  const std::size_t before = first / blocks.block;
  return {blocks.block, blocks.floats.subspan(before * floats_ * sizeof(float), all_floats(values, blocks.block)),
          blocks.codes.subspan(before * code_bytes(blocks.block), all_codes(values, blocks.block))};
}

BlockCodec::Blocks<MutableBytes> BlockCodec::begin_body(std::size_t count, ByteWriter& body) const {
  const std::size_t block = block_for(count);
  if (floats_ > 0) body.put(static_cast<std::uint32_t>(block));
  const MutableBytes floats = body.take(all_floats(count, block));
  return {block, floats, body.take(all_codes(count, block))};
}

BlockCodec::Blocks<Bytes> BlockCodec::open_body(std::size_t count, ByteReader& body) const {
  const std::size_t block = block_for(count);
  const std::size_t theirs = floats_ > 0 ? body.get<std::uint32_t>() : block;
  if (theirs != block) {
    fail(Status::corrupt, label(), " payload has blocks of ", theirs, " values; ", block, " were expected");
  }
  const Bytes floats = body.take(all_floats(count, block));
  check_floats(floats);
  return {block, floats, body.take(all_codes(count, block))};
}

BlockCodec::Blocks<MutableBytes> BlockCodec::begin_payload(std::size_t count, MutableBytes slot) const {
  ByteWriter writer(slot);
  writer.put(std::uint64_t{count});
  return begin_body(count, writer);
}

BlockCodec::Blocks<Bytes> BlockCodec::open_payload(Bytes payload, std::size_t count) const {
  ByteReader body = body_of(payload, count);
  const Blocks<Bytes> blocks = open_body(count, body);
  body.expect_end();
  return blocks;
}

void BlockCodec::encode_piece(Chunk piece, std::size_t first, const Blocks<MutableBytes>& out) const noexcept {
  encode_blocks(piece, part(out, first, piece.count));
}

void BlockCodec::add_piece(const Blocks<Bytes>& in, std::size_t first, float scale,
                           std::span<float> out) const noexcept {
  add_blocks(part(in, first, out.size()), scale, out);
}

void BlockCodec::encode_body(Chunk chunk, ByteWriter& body) {
  const Blocks<MutableBytes> out = begin_body(chunk.count, body);
  for_pieces(chunk.count, [&](std::size_t first, std::size_t size) {
    encode_piece({chunk.data + first * sizeof(float), size, chunk.offset + first}, first, out);
  });
}

void BlockCodec::add_body(ByteReader& body, float scale, Chunk out) const {
  const Blocks<Bytes> in = open_body(out.count, body);
  for_pieces(out.count, [&](std::size_t first, std::size_t size) {
    add_piece(in, first, scale, out.floats().subspan(first, size));
  });
}

void BlockCodec::check_floats(Bytes floats) const {
  ByteReader reader(floats);
  while (reader.remaining() != 0) {
    for (std::size_t index = 0; index < floats_; ++index) {
      const auto value = reader.get<float>();
      if (!possible(value, index)) fail(Status::corrupt, label(), " payload has a block scale of ", value);
    }
  }
}

}  // namespace gossamer
