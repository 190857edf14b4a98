#include "lib/gossip/methods/compressing_mixer.hpp"

#include <algorithm>
#include <cmath>

#include "base/error.hpp"

namespace gossamer {

CompressingMixer::Streams CompressingMixer::make_streams(std::string_view codec, const MixerSetup& setup) {
  Streams streams{make_payload_stream(codec, setup.shape), {}, {}};
  if (streams.own->learns() && setup.topology.period() > 1) {
    fail(Status::unsupported, "codec ", codec, " learns from what a neighbour has sent before; on topology ",
         setup.topology.spec(), " neighbours change");
  }
  if (streams.own->learns()) {
    for (const Edge& edge : setup.topology.at(setup.rank, 0).in) streams.senders.push_back(edge.rank);
  }
  const std::size_t objects = streams.own->learns() ? streams.senders.size() : 1;
  for (std::size_t j = 0; j < objects; ++j) streams.theirs.push_back(make_payload_stream(codec, setup.shape));
  return streams;
}

CompressingMixer::CompressingMixer(const MixerSetup& setup, Sends sends)
    : sends_(sends),
      codec_streams_(make_streams(setup.codec, setup)),
      identity_streams_(sends == Sends::payloads_or_values ? make_streams("identity", setup) : Streams()),
      vector_(setup.shape.count()),
      decoded_(sends == Sends::scaled_payloads ? codec_streams_.own->count(0) : 0) {}

PayloadStream& CompressingMixer::stream_from(int sender) const noexcept {
  const std::vector<int>& senders = streams().senders;
  const auto place = std::ranges::find(senders, sender) - senders.begin();
  return *streams().theirs[senders.empty() ? 0 : static_cast<std::size_t>(place)];
}

std::size_t CompressingMixer::capacity() const noexcept {
  const std::size_t values = identity_streams_.own ? identity_streams_.own->capacity() : 0;
  return sizeof(float) + std::max(codec_streams_.own->capacity(), values);
}

std::span<float> CompressingMixer::allocate_saved(Memory memory, std::size_t count) {
  const std::span<float> floats = saved_.emplace_back(count);
  memory.bytes = std::as_writable_bytes(floats);
  named_.push_back(std::move(memory));
  return floats;
}

std::vector<Memory> CompressingMixer::state() {
  std::vector<Memory> all = named_;
  const auto add = [&](std::string name, PayloadStream& stream) {
    if (stream.state().empty()) return;
    all.push_back({std::move(name), Memory::Kind::warm_start, std::as_writable_bytes(stream.state())});
  };
  add("codec", *codec_streams_.own);
  for (std::size_t j = 0; j < codec_streams_.theirs.size(); ++j) add(sentence("codec.", j), *codec_streams_.theirs[j]);
  return all;
}

std::size_t CompressingMixer::memory_bytes() const noexcept {
  std::size_t floats = vector_.size() + decoded_.size();
  for (const std::vector<float>& each : saved_) floats += each.size();
  return floats * sizeof(float);
}

void CompressingMixer::begin(const GossipRound& round) {
  Mixer::begin(round);
  prepare();
  if (round.finite) {
    compute_vector();
    streams().own->begin(vector_, round.context);
  }
}

Bytes CompressingMixer::encode(std::size_t message, MutableBytes slot) {
  PayloadStream& stream = *streams().own;
  const std::size_t bytes = sizeof(float) + stream.encode(message, slot.subspan(sizeof(float))).size();
  const float scale = sends_ == Sends::scaled_payloads ? scale_of(message) : 1;
  std::memcpy(slot.data(), &scale, sizeof scale);
  sent(DecodedChunk(stream, message, scale));
  return slot.first(bytes);
}

/// The factor α of the message that has just been encoded; 0 where no multiple of the payload is of use.
float CompressingMixer::scale_of(std::size_t message) {
  PayloadStream& stream = *streams().own;
  const std::span<float> input = std::span(vector_).subspan(stream.first(message), stream.count(message));
  const std::span<float> output = std::span(decoded_).first(input.size());
  std::ranges::fill(output, 0.0F);
  stream.add(1, output);
  double squares = 0;
  double products = 0;
  double energy = 0;
  for (std::size_t i = 0; i < input.size(); ++i) {
    const auto x = static_cast<double>(input[i]);
    const auto q = static_cast<double>(output[i]);
    squares += q * q;
    products += x * q;
    energy += x * x;
  }
  // A codec's output may have gone beyond float's range.
  const bool usable = squares > 0 && std::isfinite(squares) && std::isfinite(products);
  const float scale = usable ? static_cast<float>(products / squares) : 0.0F;
  measured(energy, usable ? products * products / squares : 0);
  return std::isfinite(scale) ? scale : 0;
}

std::span<const float> CompressingMixer::values_of(const DecodedChunk& chunk) {
  const std::span<float> values = std::span(decoded_).first(chunk.count_);
  std::ranges::fill(values, 0.0F);
  if (chunk.scale_ != 0) chunk.stream_.add(chunk.scale_, values);
  return values;
}

void CompressingMixer::receive(std::size_t message, std::span<const Bytes> payloads) {
  for (std::size_t j = 0; j < payloads.size(); ++j) {
    if (is_silent(j)) continue;
    const Edge& from = round().around.in[j];
    if (has_failed(j)) {
      missed(from, streams().own->first(message), streams().own->count(message));
      continue;
    }
    ByteReader reader(payloads[j]);
    const auto scale = reader.get<float>();
    if (!std::isfinite(scale)) fail(Status::corrupt, "rank ", from.rank, " scales what it says by ", scale);
    PayloadStream& stream = stream_from(from.rank);
    if (message == 0) stream.expect(vector_, round().context);
    stream.open(message, reader.take(reader.remaining()));
    received(from, DecodedChunk(stream, message, scale));
  }
}

}  // namespace gossamer
