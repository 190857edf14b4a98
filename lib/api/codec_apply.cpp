#include <algorithm>
#include <vector>

#include "compress/kernels/kernels.hpp"
#include "compress/local_sums.hpp"
#include "lib/api/guard.hpp"
#include "lib/engine/buffer.hpp"

using namespace gossamer;

namespace {

std::size_t apply(Codec& codec, Chunk input, const StepContext& context, std::span<float> out) {
  codec.begin(input, context);
  const Buffer slot(codec.max_payload(input.count));
  const Bytes payload = codec.encode(input, slot.bytes());
  std::ranges::fill(out, 0.0F);
  codec.accumulate(payload, 1, {reinterpret_cast<std::byte*>(out.data()), out.size()});
  return payload.size();
}

std::size_t apply(LinearCodec& codec, Chunk input, const StepContext& context, std::span<float> out) {
  LocalSums sums(codec, input.count);
  const Buffer slot(sums.capacity());
  sums.write(input, context, slot.bytes());
  sums.reconstruct(0, out);
  return sums.payload_bytes();
}

/// out = decode(encode(in)) of one codec alone, as one rank and without error feedback; returns the encoded size in
/// bytes. `in` and `out` have shape.count() values and may be the same. Throws `argument`, `numeric`.
std::size_t apply_codec(std::string_view spec, std::span<const float> in, std::span<float> out, const Shape& shape,
                        std::uint64_t seed) {
  const CodecChoice choice = make_codec(spec, shape);
  if (!kernels::all_finite(in)) fail(Status::numeric, "the input has NaN or Inf");
  std::vector<float> values(in.begin(), in.end());
  const Chunk input{reinterpret_cast<std::byte*>(values.data()), values.size()};
  const StepContext context{{seed, 0, 0}, {seed, 0, 1}, 1};
  if (LinearCodec* linear = choice.codec->linear()) return apply(*linear, input, context, out);
  return apply(*choice.codec->stepwise(), input, context, out);
}

}  // namespace

goss_status goss_codec_apply(const char* codec, const float* in, float* out, int ndim, const size_t* dims,
                             uint64_t seed, size_t* payload_bytes) {
  return guard([&] {
    const Shape shape = shape_of(GOSS_FLOAT32, ndim, dims);
    const std::size_t count = shape.count();
    if (count > 0) {
      required(in, "in");
      required(out, "out");
    }
    HostView input;
    HostView output;
    const std::span<const float> values(floats_at(input, in, count), count);
    const std::span<float> result(floats_at(output, out, count), count);
    const std::size_t bytes = apply_codec(&required(codec, "codec"), values, result, shape, seed);
    output.write_back();
    required(payload_bytes, "payload_bytes") = bytes;
  });
}
