#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>
#include <cstring>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/sentence.hpp"
#include "tests/support/matrices.hpp"
#include "tests/support/vector_sums.hpp"

/// Linear codecs of a matrix on several ranks.
namespace gossamer::test {

inline Shape matrix_shape(std::size_t rows, std::size_t cols) {
  return {DType::float32, {rows, cols}};
}

inline bool all_finite(const Values& values) {
  return std::all_of(values.begin(), values.end(), [](float value) { return std::isfinite(value); });
}

inline bool same_bits(std::span<const float> a, std::span<const float> b) {
  return a.size() == b.size() && (a.empty() || std::memcmp(a.data(), b.data(), a.size_bytes()) == 0);
}

/// The ranks' codecs of one tensor, call after call.
class Ranks {
 public:
  Ranks(int ranks, const std::string& spec, const Shape& shape) : ranks_(ranks, spec, shape) {}

  /// One call with one input per rank. Returns the common reconstruction, after checking that all ranks have the same,
  /// and the same state.
  Values sum(std::vector<Values> inputs) {
    ranks_.run(inputs, ++call_);
    Values result = ranks_.result(0);
    for (int rank = 1; rank < ranks_.size(); ++rank) {
      CHECK(same_bits(result, ranks_.result(rank)));
      CHECK(same_bits(ranks_.codec(0).state(), ranks_.codec(rank).state()));
    }
    return result;
  }
  LinearCodec& operator[](std::size_t rank) { return ranks_.codec(static_cast<int>(rank)); }
  /// How many floats the last call summed.
  [[nodiscard]] std::size_t sent() const { return ranks_.sent(); }
  /// The call number is the communicator's, not the codec's: a restart continues it.
  void continue_after(const Ranks& other) { call_ = other.call_; }

 private:
  LinearRanks ranks_;
  std::uint32_t call_ = 0;
};

}  // namespace gossamer::test
