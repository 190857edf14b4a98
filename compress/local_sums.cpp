#include "compress/local_sums.hpp"

#include <algorithm>

namespace gossamer {
namespace {

Chunk chunk_of(std::vector<float>& values) {
  return {reinterpret_cast<std::byte*>(values.data()), values.size()};
}

}  // namespace

LocalSums::LocalSums(LinearCodec& codec, std::size_t count) : codec_(codec) {
  for (const std::size_t floats : codec.vectors()) {
    Vector vector{std::vector<float>(floats), make_codec(codec.wire(), {DType::float32, {floats}}).codec};
    capacity_ += sizeof(std::uint64_t) + vector.wire->stepwise()->max_payload(floats);
    vectors_.push_back(std::move(vector));
  }
  if (codec.sums_tensors()) capacity_ = std::max(capacity_, count * sizeof(float));
}

Bytes LocalSums::write(Chunk tensor, const StepContext& context, MutableBytes slot) {
  ByteWriter writer(slot);
  writer_ = &writer;
  reader_ = nullptr;
  run(tensor, context);
  return writer.written();
}

void LocalSums::read(Chunk any, const StepContext& context, Bytes message) {
  ByteReader reader(message);
  writer_ = nullptr;
  reader_ = &reader;
  run(any, context);
  reader.expect_end();
}

void LocalSums::run(Chunk tensor, const StepContext& context) {
  tensor_ = tensor;
  payload_bytes_ = 0;
  tensor_travelled_ = false;
  codec_.run(*this, tensor, context).run();
}

Task LocalSums::sum(std::size_t index, Fill fill) {
  Vector& vector = vectors_[index];
  if (writer_ != nullptr) fill(0, vector.values);
  const Bytes payload = writer_ != nullptr ? write(vector) : reader_->take(reader_->get<std::uint64_t>());
  // The writer decodes its payload like the reader, so that both have the same values when the wire rounds.
  std::ranges::fill(vector.values, 0.0F);
  vector.wire->stepwise()->accumulate(payload, 1, chunk_of(vector.values));
  result_ = vector.values;
  co_return;
}

Bytes LocalSums::write(Vector& vector) {
  Codec& wire = *vector.wire->stepwise();
  wire.begin(chunk_of(vector.values), {});
  const MutableBytes length = writer_->take(sizeof(std::uint64_t));
  const Bytes payload = wire.encode(chunk_of(vector.values), writer_->room());
  const std::uint64_t bytes = payload.size();
  std::memcpy(length.data(), &bytes, sizeof bytes);
  const MutableBytes place = writer_->take(payload.size());
  // An InPlaceCodec's payload is the vector, which is about to change.
  if (payload.data() != place.data()) std::ranges::copy(payload, place.begin());
  payload_bytes_ += payload.size();
  return place;
}

Task LocalSums::sum_tensor() {
  travelled_.resize(tensor_.count);
  const std::span<std::byte> bytes = std::as_writable_bytes(std::span(travelled_));
  if (writer_ != nullptr) {
    const Bytes tensor(tensor_.data, bytes.size());
    writer_->put_bytes(tensor);
    std::ranges::copy(tensor, bytes.begin());
  } else {
    std::ranges::copy(reader_->take(bytes.size()), bytes.begin());
  }
  payload_bytes_ += bytes.size();
  result_ = travelled_;
  tensor_travelled_ = true;
  co_return;
}

void LocalSums::reconstruct(std::size_t offset, std::span<float> out) const {
  if (!tensor_travelled_) return codec_.reconstruct(offset, out);
  std::ranges::copy(std::span(travelled_).subspan(offset, out.size()), out.begin());
}

}  // namespace gossamer
