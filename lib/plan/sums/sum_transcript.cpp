#include "lib/plan/sums/sum_transcript.hpp"

#include <algorithm>
#include <cstring>

#include "compress/linear_codec.hpp"
#include "compress/staging.hpp"
#include "lib/gossip/payload_stream.hpp"
#include "lib/plan/sums/lossy_sum.hpp"
#include "lib/state/shares.hpp"

namespace gossamer {
namespace {

/// Before the codec's spec, the sharded dimensions, and then the pieces: chunks or vectors.
struct Head {
  RandomStream shared;
  std::int32_t ranks;
  float mean;
  std::uint64_t spec_bytes;
  std::uint64_t sharded_dims;
};
/// Before its bytes.
struct Piece {
  std::uint64_t offset;
  std::uint64_t count;
  std::uint64_t bytes;
};

void put_piece(ByteWriter& writer, const Piece& piece, Bytes bytes) {
  writer.put(piece);
  writer.put_bytes(bytes);
}

/// Gives a LinearCodec the sums that it has got on the ranks.
class RecordedSums final : public VectorSums {
 public:
  RecordedSums(ByteReader& pieces, std::vector<std::size_t> lengths) : pieces_(pieces), lengths_(std::move(lengths)) {}

  [[nodiscard]] CoroutineHome& home() noexcept override { return home_; }
  Task sum(std::size_t index, Fill /*fill*/) override {
    const Bytes bytes = pieces_.take(pieces_.get<Piece>().bytes);
    sum_.resize(lengths_.at(index));
    if (bytes.size() != sum_.size() * sizeof(float)) fail(Status::corrupt, "a transcript has another sum than is due");
    std::ranges::copy(bytes, std::as_writable_bytes(std::span(sum_)).begin());
    return {};
  }
  Task sum_tensor() override { fail(Status::corrupt, "a transcript has no sum of the tensor itself"); }
  [[nodiscard]] std::span<const float> result() const noexcept override { return sum_; }
  [[nodiscard]] std::span<const float> own_part() noexcept override { return {}; }

 private:
  CoroutineHome home_;
  ByteReader& pieces_;
  std::vector<std::size_t> lengths_;
  std::vector<float> sum_;
};

void replay_chunks(Codec& codec, ByteReader& pieces, Chunk tensor, const StepContext& context) {
  codec.begin(tensor, context);
  std::vector<std::byte> payload;  // aligned, as in a call
  while (pieces.remaining() > 0) {
    const auto [offset, count, bytes] = pieces.get<Piece>();
    if (offset > tensor.count || count > tensor.count - offset)
      fail(Status::corrupt, "a transcript exceeds its tensor");
    const Bytes taken = pieces.take(bytes);
    payload.assign(taken.begin(), taken.end());
    codec.accumulate(payload, 1, {tensor.data + offset * sizeof(float), count, offset});
  }
}

/// The shards are rows of the array `whole`.
void replay_shards(const std::string& codec, const Shape& whole, ByteReader& pieces, std::span<float> values,
                   const StepContext& context) {
  std::vector<std::byte> payload;  // It is aligned, as in a call.
  while (pieces.remaining() > 0) {
    const auto first = ByteReader(pieces).get<Piece>();
    if (first.count == 0 || first.offset > values.size() || first.count > values.size() - first.offset) {
      fail(Status::corrupt, "a transcript exceeds its tensor");
    }
    Shape shard = whole;
    shard.dims.front() = first.count / (values.size() / whole.dims.front());
    const std::unique_ptr<PayloadStream> stream = make_payload_stream(codec_of_shares(codec, shard, 1), shard);
    stream->expect(values.subspan(first.offset, first.count), context);
    for (std::size_t message = 0; message < stream->messages(); ++message) {
      const Bytes taken = pieces.take(pieces.get<Piece>().bytes);
      payload.assign(taken.begin(), taken.end());
      stream->open(message, payload);
      stream->add(1, values.subspan(first.offset + stream->first(message), stream->count(message)));
    }
  }
}

Shape take_sharded_shape(ByteReader& reader, std::size_t dims, std::size_t count) {
  Shape whole{DType::float32, {}};
  double product = 1;  // A double cannot overflow unnoticed.
  while (whole.dims.size() < dims) product *= static_cast<double>(whole.dims.emplace_back(reader.get<std::size_t>()));
  if (product != static_cast<double>(count)) fail(Status::corrupt, "a transcript has shards of another tensor");
  return whole;
}

}  // namespace

std::vector<std::byte> SumTranscript::encode(const std::string& codec) {
  std::size_t bytes = sizeof(Head) + codec.size() + std::span(sharded_dims).size_bytes();
  for (const FinishedChunk& each : chunks) bytes += sizeof(Piece) + each.payload.size();
  for (const std::span<const float> sum : vectors) bytes += sizeof(Piece) + sum.size_bytes();
  std::vector<std::byte> all(bytes);
  ByteWriter writer(all);
  writer.put(Head{shared, ranks, mean, codec.size(), sharded_dims.size()});
  writer.put_bytes(std::as_bytes(std::span(codec)));
  writer.put_bytes(std::as_bytes(std::span(sharded_dims)));
  std::ranges::sort(chunks, {},
                    [](const FinishedChunk& each) { return std::pair(each.chunk.offset, each.chunk.index); });
  for (const auto& [chunk, payload] : chunks) put_piece(writer, {chunk.offset, chunk.count, payload.size()}, payload);
  for (const std::span<const float> sum : vectors)
    put_piece(writer, {0, sum.size(), sum.size_bytes()}, std::as_bytes(sum));
  return all;
}

bool SumTranscript::gives(Bytes encoded, const Shape& shape, Bytes result) {
  std::vector<std::byte> replayed(result.size());
  try {
    replay(encoded, shape, replayed);
  } catch (const Error&) {
    return false;
  }
  return result.empty() || std::memcmp(replayed.data(), result.data(), result.size()) == 0;
}

void SumTranscript::replay(Bytes encoded, const Shape& shape, MutableBytes result) {
  ByteReader reader(encoded);
  const auto head = reader.get<Head>();
  const Bytes spec = reader.take(head.spec_bytes);
  const std::string codec(reinterpret_cast<const char*>(spec.data()), spec.size());
  const bool is_staged = shape.dtype != DType::float32;
  std::vector<float> staged(is_staged ? shape.count() : 0);
  const std::span<float> values = is_staged ? staged : Chunk{result.data(), shape.count()}.floats();
  std::ranges::fill(values, 0.0F);
  if (head.sharded_dims > 0) {
    const Shape whole = take_sharded_shape(reader, head.sharded_dims, values.size());
    replay_shards(codec, whole, reader, values, {head.shared, head.shared, head.ranks});
    if (is_staged) stage_out(shape.dtype, values, result);
    return;
  }
  const CodecChoice choice = make_codec(codec, {DType::float32, shape.dims});
  const Chunk tensor{reinterpret_cast<std::byte*>(values.data()), values.size()};
  if (LinearCodec* const linear = choice.codec->linear()) {
    RecordedSums sums(reader, linear->vectors());
    linear->run(sums, tensor, {head.shared, head.shared, head.ranks}).run();
    linear->reconstruct(0, values);
    add_residual(values, {}, head.mean);
  } else {
    replay_chunks(*choice.codec->stepwise(), reader, tensor, {head.shared, head.shared, head.ranks, head.mean});
  }
  if (is_staged) stage_out(shape.dtype, values, result);
}

}  // namespace gossamer
