#include "lib/state/other_owner.hpp"

#include <vector>

#include "base/spec.hpp"
#include "compress/codec.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kUsualValues[] = {
    "1",    "2",     "3",     "4",     "5",      "6",    "7",   "8",    "16",   "32",   "64",
    "128",  "256",   "512",   "1024",  "0.5",    "0.25", "0.2", "0.1",  "0.05", "0.03", "0.02",
    "0.01", "0.005", "0.002", "0.001", "0.0001", "on",   "off", "fp16", "bf16", "fp32", "stochastic"};

/// Each codec by its name alone, and with a usual value for one option.
std::vector<std::string> usual_codecs() {
  std::vector<std::string> specs;
  for (const CodecEntry& entry : codecs()) {
    specs.emplace_back(entry.name);
    for (const Key& key : entry.keys) {
      for (const std::string_view value : kUsualValues)
        specs.push_back(sentence(entry.name, ":", key.name, "=", value));
    }
  }
  return specs;
}

std::string shape_in_words(const Shape& shape) {
  std::string words;
  for (const std::size_t dim : shape.dims) words += sentence(words.empty() ? "" : " x ", dim);
  return sentence(words.empty() ? "one" : words, " ", name_of(shape.dtype));
}

/// Other types, and the same elements as a vector or as any matrix.
std::vector<Shape> related_shapes(const Shape& shape) {
  std::vector<Shape> shapes;
  for (const DType dtype : {DType::float32, DType::float64, DType::float16, DType::bfloat16})
    shapes.push_back({dtype, shape.dims});
  const std::size_t count = shape.count();
  shapes.push_back({shape.dtype, {count}});
  for (std::size_t side = 1; side * side <= count; ++side) {
    if (count % side != 0) continue;
    shapes.push_back({shape.dtype, {side, count / side}});
    shapes.push_back({shape.dtype, {count / side, side}});
  }
  return shapes;
}

}  // namespace

std::string why_of_other_owner(const SavedState& saved, const StateOwner& owner) {
  const auto is_of = [&](const Shape& shape, std::string_view codec) {
    return saved.header().owner == SavedState::fingerprint({.name = owner.name, .shape = shape, .codec = codec});
  };
  const auto difference = [&](std::string_view was, std::string_view is) {
    return sentence("the state of '", owner.name, "' was saved with ", was, ", and the tensor has ", is,
                    ": register the tensor as it was, or go on without its state");
  };
  for (const std::string& codec : usual_codecs()) {
    if (is_of(owner.shape, codec)) return difference("codec " + codec, owner.codec);
  }
  for (const Shape& shape : related_shapes(owner.shape)) {
    if (is_of(shape, owner.codec)) return difference(shape_in_words(shape), shape_in_words(owner.shape));
  }
  return sentence("the saved state is not that of '", owner.name, "' with ", shape_in_words(owner.shape), " and codec ",
                  owner.codec,
                  ": it was saved under another name, with another shape, or with other options of a codec");
}

}  // namespace gossamer
