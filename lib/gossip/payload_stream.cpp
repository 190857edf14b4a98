#include "lib/gossip/payload_stream.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "compress/local_sums.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kTypicalMessage = 64 * 1024;
constexpr std::size_t kLargestMessage = 512 * 1024;
constexpr std::size_t kSmallestChunk = 4096;  // elements

Chunk chunk_of(std::span<float> values, std::size_t offset) {
  return {reinterpret_cast<std::byte*>(values.data()), values.size(), offset};
}

/// The payloads of a Codec, one for each chunk of the vector.
class ChunkStream final : public PayloadStream {
 public:
  ChunkStream(std::unique_ptr<TensorCodec> codec, std::size_t count)
      : owner_(std::move(codec)), codec_(*owner_->stepwise()), count_(count) {
    const std::size_t grain = codec_.grain();
    chunk_ = std::max(grain, kSmallestChunk / grain * grain);
    while (2 * chunk_ <= count && codec_.typical_payload(2 * chunk_) <= kTypicalMessage &&
           codec_.max_payload(2 * chunk_) <= kLargestMessage) {
      chunk_ *= 2;
    }
  }

  [[nodiscard]] std::size_t messages() const noexcept override {
    return std::max<std::size_t>(1, (count_ + chunk_ - 1) / chunk_);
  }
  [[nodiscard]] std::size_t first(std::size_t message) const noexcept override { return message * chunk_; }
  [[nodiscard]] std::size_t count(std::size_t message) const noexcept override {
    return std::min(chunk_, count_ - message * chunk_);
  }
  [[nodiscard]] std::size_t capacity() const noexcept override { return codec_.max_payload(std::min(chunk_, count_)); }
  [[nodiscard]] bool learns() const noexcept override { return false; }
  [[nodiscard]] bool surveys() const noexcept override { return codec_.surveys(); }

  void note_feedback(const StepContext& context) override { codec_.note_feedback(context); }
  void begin(std::span<float> values, const StepContext& context) override {
    values_ = values;
    codec_.begin(chunk_of(values, 0), context);
  }
  Bytes encode(std::size_t message, MutableBytes slot) override {
    first_ = first(message);
    const std::span<float> chunk = moved_.empty() ? values_.subspan(first_, count(message)) : std::exchange(moved_, {});
    payload_ = codec_.encode(chunk_of(chunk, first_), slot);
    // An InPlaceCodec's payload is the vector's own memory, which is about to change.
    if (payload_.data() != slot.data()) {
      std::copy(payload_.begin(), payload_.end(), slot.begin());
      payload_ = slot.first(payload_.size());
    }
    return payload_;
  }
  void move_chunk(std::span<float> chunk) noexcept override { moved_ = chunk; }
  void expect(std::span<float>, const StepContext&) override {}
  void open(std::size_t message, Bytes payload) override {
    first_ = first(message);
    payload_ = payload;
  }
  void add(float scale, std::span<float> out) override { codec_.accumulate(payload_, scale, chunk_of(out, first_)); }
  [[nodiscard]] std::span<float> state() noexcept override { return codec_.state(); }

 private:
  std::unique_ptr<TensorCodec> owner_;
  Codec& codec_;
  std::size_t count_;
  std::size_t chunk_;  // elements of each, but the last
  std::span<float> values_;
  std::span<float> moved_;
  std::size_t first_ = 0;
  Bytes payload_;
};

/// A LinearCodec's call, all in one message: small against the values that it stands for.
class VectorStream final : public PayloadStream {
 public:
  VectorStream(std::unique_ptr<TensorCodec> codec, std::size_t count)
      : codec_(std::move(codec)), sums_(*codec_->linear(), count), count_(count) {}

  [[nodiscard]] std::size_t messages() const noexcept override { return 1; }
  [[nodiscard]] std::size_t first(std::size_t) const noexcept override { return 0; }
  [[nodiscard]] std::size_t count(std::size_t) const noexcept override { return count_; }
  [[nodiscard]] std::size_t capacity() const noexcept override { return sums_.capacity(); }
  [[nodiscard]] bool learns() const noexcept override { return true; }
  [[nodiscard]] bool surveys() const noexcept override { return true; }

  void begin(std::span<float> values, const StepContext& context) override {
    values_ = values;
    context_ = context;
  }
  Bytes encode(std::size_t, MutableBytes slot) override { return sums_.write(chunk_of(values_, 0), context_, slot); }
  void expect(std::span<float> any, const StepContext& context) override { begin(any, context); }
  void open(std::size_t, Bytes payload) override { sums_.read(chunk_of(values_, 0), context_, payload); }
  void add(float scale, std::span<float> out) override {
    std::array<float, 4096> block;
    for (std::size_t at = 0; at < out.size(); at += block.size()) {
      const std::span<float> values = std::span(block).first(std::min(block.size(), out.size() - at));
      sums_.reconstruct(at, values);
      for (std::size_t i = 0; i < values.size(); ++i) out[at + i] += scale * values[i];
    }
  }
  [[nodiscard]] std::span<float> state() noexcept override { return codec_->state(); }

 private:
  std::unique_ptr<TensorCodec> codec_;
  LocalSums sums_;
  std::size_t count_;
  std::span<float> values_;
  StepContext context_;
};

}  // namespace

std::unique_ptr<PayloadStream> make_payload_stream(std::string_view spec, const Shape& shape) {
  const Shape floats{DType::float32, shape.dims};
  std::unique_ptr<TensorCodec> codec = make_codec(spec, floats).codec;
  if (codec->linear() != nullptr) return std::make_unique<VectorStream>(std::move(codec), floats.count());
  return std::make_unique<ChunkStream>(std::move(codec), floats.count());
}

}  // namespace gossamer
