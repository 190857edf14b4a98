// The lossless compression of a newcomer's state.
#include "base/byte_planes.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <random>

#include "base/error.hpp"

namespace gossamer::byte_planes_test {
namespace {

Blob normal_weights(std::size_t count, float deviation) {
  std::mt19937 random(1);
  std::normal_distribution<float> normal(0, deviation);
  Blob bytes;
  for (std::size_t i = 0; i < count; ++i) append(bytes, normal(random));
  return bytes;
}

TEST_CASE("any bytes come back from their planes, which are never much longer") {
  std::mt19937 random(2);
  for (const std::size_t size : {0, 1, 7, 8, 9, 257, 4099, 16384, 65535}) {
    for (const double chance : {0.999, 0.5, 0.1, 0.001}) {
      std::geometric_distribution<int> geometric(chance);
      Blob bytes(size);
      std::ranges::generate(bytes, [&] { return static_cast<std::byte>(geometric(random)); });
      const Blob payload = byte_planes::encode(bytes);
      CHECK(payload.size() <= size + 18);
      CHECK(byte_planes::decode(payload) == bytes);
    }
  }
}

// The highest byte of a normal float32 has an entropy of about 2.7 bits, so the limit is 83 %.
TEST_CASE("normal weights shrink to 85 % at any scale and alignment") {
  for (const float deviation : {1e-4F, 0.02F, 1.0F}) {
    const Blob weights = normal_weights(4096, deviation);
    for (std::size_t offset = 0; offset < 4; ++offset) {
      CHECK(byte_planes::encode(Bytes(weights).subspan(offset)).size() < weights.size() * 85 / 100);
    }
  }
}

TEST_CASE("planes that are cut short or too long are corrupt") {
  Blob payload = byte_planes::encode(normal_weights(200, 1));
  for (std::size_t i = 0; i < payload.size(); ++i) CHECK_THROWS_AS(byte_planes::decode(Bytes(payload).first(i)), Error);
  payload.emplace_back();
  CHECK_THROWS_AS(byte_planes::decode(payload), Error);
}

}  // namespace
}  // namespace gossamer::byte_planes_test
