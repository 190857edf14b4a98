#include "lib/gossip/methods/codec_loss.hpp"

#include <algorithm>
#include <cmath>
#include <vector>

#include "base/error.hpp"
#include "lib/gossip/payload_stream.hpp"

namespace gossamer {
namespace {

/// A shape of at most a million elements on which the codec does what it does on `shape`: a matrix keeps its smaller
/// side, which a low-rank codec needs.
Shape sample_of(const Shape& shape) {
  constexpr std::size_t kSide = 1024;
  constexpr std::size_t kMost = kSide * kSide;
  const std::size_t count = shape.count();
  if (count <= kMost) return shape;
  if (shape.dims.size() < 2) return {shape.dtype, {kMost}};
  const std::size_t rows = shape.dims.front();
  const std::size_t smaller = std::min({rows, count / rows, kSide});
  const std::size_t larger = kMost / smaller;
  return {shape.dtype, rows < count / rows ? std::vector{smaller, larger} : std::vector{larger, smaller}};
}

/// Sums over a sample v and its decoded values Q(v).
struct Products {
  double values = 0;   // ‖v‖²
  double errors = 0;   // ‖Q(v) − v‖²
  double decoded = 0;  // ‖Q(v)‖²
};

Products products_of(std::string_view codec, const Shape& tensor, float deviation) {
  const Shape shape = sample_of(tensor);
  std::vector<float> values(shape.count());
  for (std::size_t i = 0; i < values.size(); ++i) {
    float sum = -2;
    for (const std::uint32_t word : RandomStream{}.words(i)) sum += to_unit(word);
    values[i] = deviation * std::sqrt(3.0F) * sum;
  }
  const std::unique_ptr<PayloadStream> stream = make_payload_stream(codec, shape);
  std::vector<std::byte> slot(stream->capacity());
  std::vector<float> lost;
  for (std::uint32_t call = 1; call <= 2; ++call) {
    lost = values;
    stream->begin(values, {{0, call, 0}, {0, call, 1}});
    for (std::size_t message = 0; message < stream->messages(); ++message) {
      static_cast<void>(stream->encode(message, slot));
      stream->add(-1, std::span(lost).subspan(stream->first(message), stream->count(message)));
    }
  }
  Products sums;
  for (std::size_t i = 0; i < values.size(); ++i) {
    const auto value = static_cast<double>(values[i]);
    const auto error = static_cast<double>(lost[i]);
    sums.values += value * value;
    sums.errors += error * error;
    sums.decoded += (value - error) * (value - error);
  }
  return sums;
}

}  // namespace

double loss_of(std::string_view codec, const Shape& tensor, float deviation) {
  const Products sums = products_of(codec, tensor, deviation);
  return sums.values > 0 ? std::sqrt(sums.errors / sums.values) : 0;
}

double contraction_of(std::string_view codec, const Shape& tensor, float deviation) {
  try {
    const Products sums = products_of(codec, tensor, deviation);
    const double inner = (sums.values + sums.decoded - sums.errors) / 2;
    return sums.decoded > 0 ? inner * inner / (sums.values * sums.decoded) : 0;
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return 0;
  }
}

bool loses_more_than(double most, std::string_view codec, const Shape& tensor, float deviation) {
  try {
    return codec != "identity" && loss_of(codec, tensor, deviation) > most;
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    return true;
  }
}

}  // namespace gossamer
