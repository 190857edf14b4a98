#pragma once

#include <memory>

#include "compress/codec.hpp"

namespace gossamer {

/// A vector of one rank on its way to that rank's neighbours, round after round, compressed with any codec. Nobody adds
/// anything to the payloads on the way. The sender has one object; each receiver has one for each sender, so that what
/// a codec learns from payloads is the same at both ends.
///
/// In a round the sender calls begin(), then encode() for each message. A receiver calls expect(), then open() for each
/// message. Both may add() the values of the last message to vectors of theirs, as often as they like.
class PayloadStream {
 public:
  virtual ~PayloadStream() = default;

  /// Messages of a round. Each stands for a chunk of the vector.
  [[nodiscard]] virtual std::size_t messages() const noexcept = 0;
  /// The first element of a message's chunk, and the number of its elements.
  [[nodiscard]] virtual std::size_t first(std::size_t message) const noexcept = 0;
  [[nodiscard]] virtual std::size_t count(std::size_t message) const noexcept = 0;
  /// Most bytes of one message.
  [[nodiscard]] virtual std::size_t capacity() const noexcept = 0;
  /// False: the codec learns nothing from payloads, so one object can receive from all senders.
  [[nodiscard]] virtual bool learns() const noexcept = 0;

  /// False: begin() does not read the values, so each chunk may be filled just before its encode().
  [[nodiscard]] virtual bool surveys() const noexcept = 0;

  /// See Codec::note_feedback().
  virtual void note_feedback(const StepContext& /*context*/) {}
  /// `values`: the whole vector. A chunk stays unchanged until its encode().
  virtual void begin(std::span<float> values, const StepContext& context) = 0;
  virtual Bytes encode(std::size_t message, MutableBytes slot) = 0;
  /// Unless the codec surveys(): the next encode() finds its chunk here, and not in the vector.
  virtual void move_chunk(std::span<float> /*chunk*/) noexcept {}

  /// `any`: some vector of the same length, which stays valid until the next round. Codecs need one to work on,
  /// although the values that they decode do not depend on it.
  virtual void expect(std::span<float> any, const StepContext& context) = 0;
  /// Throws `corrupt`, now or in add(), for bytes that no encode() makes.
  virtual void open(std::size_t message, Bytes payload) = 0;

  /// out += scale · the values of the message last encoded or opened. `out`: the elements of that message's chunk.
  virtual void add(float scale, std::span<float> out) = 0;

  /// The codec's memory, for `goss_tensor_save`.
  [[nodiscard]] virtual std::span<float> state() noexcept = 0;
};

/// For vectors of `shape`, in float32 whatever its type, and the codec of this spec.
std::unique_ptr<PayloadStream> make_payload_stream(std::string_view codec, const Shape& shape);

}  // namespace gossamer
