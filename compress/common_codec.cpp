#include "compress/common_codec.hpp"

#include "base/error.hpp"
#include "compress/linear_codec.hpp"

namespace gossamer {
namespace {

/// About how many bytes a rank's payloads of `count` elements have, headers left out.
double payload_bytes(TensorCodec& codec, std::size_t count) {
  if (const LinearCodec* linear = codec.linear()) return typical_bytes(*linear);
  Codec& stepwise = *codec.stepwise();
  const MergeableCodec* merging = stepwise.mergeable();
  const auto payload = [&](std::size_t elements) {
    return merging != nullptr ? merging->typical_sum(elements, 1) : stepwise.typical_payload(elements);
  };
  return static_cast<double>(payload(count) - payload(0));
}

/// What does more than compress, such as momentum, is to be done to every tensor.
bool sends_more(const CodecChoice& choice, const Shape& shape) {
  return !find_codec(Spec::parse(choice.spec).name).for_each_rank &&
         payload_bytes(*choice.codec, shape.count()) > static_cast<double>(shape.bytes());
}

}  // namespace

CodecChoice make_common_codec(std::string_view spec, const Shape& shape, std::size_t min_compress,
                              std::string* reason) {
  static_cast<void>(make_codec(spec, Shape{shape.dtype, {0, 0}}));
  try {
    CodecChoice choice = make_codec(spec, shape, min_compress);
    if (!sends_more(choice, shape)) return choice;
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
  }
  if (reason != nullptr) *reason = sentence(spec, " would not shrink it");
  return make_codec("identity", shape);
}

}  // namespace gossamer
