#include "lib/plan/sums/sum_transcript.hpp"

#include <algorithm>
#include <cstring>

#include "compress/linear_codec.hpp"
#include "compress/staging.hpp"
#include "lib/plan/sums/lossy_sum.hpp"

namespace gossamer {
namespace {

/// Before the codec's spec, and then the pieces: chunks or vectors.
struct Head {
  RandomStream shared;
  std::int32_t ranks;
  float mean;
  std::uint64_t spec_bytes;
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

}  // namespace

std::vector<std::byte> SumTranscript::encode(const std::string& codec) {
  std::size_t bytes = sizeof(Head) + codec.size();
  for (const FinishedChunk& each : chunks) bytes += sizeof(Piece) + each.payload.size();
  for (const std::span<const float> sum : vectors) bytes += sizeof(Piece) + sum.size_bytes();
  std::vector<std::byte> all(bytes);
  ByteWriter writer(all);
  writer.put(Head{shared, ranks, mean, codec.size()});
  writer.put_bytes(std::as_bytes(std::span(codec)));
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
  const CodecChoice choice =
      make_codec({reinterpret_cast<const char*>(spec.data()), spec.size()}, {DType::float32, shape.dims});
  std::vector<float> values(shape.count());
  const Chunk tensor{reinterpret_cast<std::byte*>(values.data()), values.size()};
  if (LinearCodec* const linear = choice.codec->linear()) {
    RecordedSums sums(reader, linear->vectors());
    linear->run(sums, tensor, {head.shared, head.shared, head.ranks}).run();
    linear->reconstruct(0, values);
    add_residual(values, {}, head.mean);
  } else {
    replay_chunks(*choice.codec->stepwise(), reader, tensor, {head.shared, head.shared, head.ranks, head.mean});
  }
  stage_out(shape.dtype, values, result);
}

}  // namespace gossamer
