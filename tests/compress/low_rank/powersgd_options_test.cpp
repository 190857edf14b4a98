#include <doctest/doctest.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/error.hpp"
#include "tests/compress/low_rank/low_rank_ranks.hpp"

namespace gossamer::test::powersgd_options_test {
namespace {

std::vector<std::size_t> vectors_of(const std::string& spec, const Shape& shape) {
  return make_linear(spec, shape)->linear()->vectors();
}

}  // namespace

TEST_CASE("the factors of ResNet-18 for CIFAR have the sizes that the paper's ratios come from") {
  std::vector<std::vector<std::size_t>> shapes = {{64, 3, 3, 3}, {10, 512}, {10}};
  const auto batch_norm = [&](std::size_t channels) { shapes.insert(shapes.end(), 2, {channels}); };
  batch_norm(64);
  std::size_t before = 64;
  for (const std::size_t channels : {64, 128, 256, 512}) {
    for (int convolution = 0; convolution < 4; ++convolution) {
      shapes.push_back({channels, convolution == 0 ? before : channels, 3, 3});
      batch_norm(channels);
    }
    if (channels != before) {
      shapes.push_back({channels, before, 1, 1});
      batch_norm(channels);
    }
    before = channels;
  }
  const std::pair<int, double> published[] = {{1, 243.26}, {2, 135.84}, {4, 72.13}};
  for (const auto& [rank, ratio] : published) {
    const std::string spec = "powersgd:rank=" + std::to_string(rank);
    CAPTURE(spec);
    double dense = 0;
    double sent = 0;
    for (const auto& dims : shapes) {
      const Shape shape{DType::float32, dims};
      const CodecChoice choice = make_codec(spec, shape);
      const LinearCodec* codec = choice.codec->linear();
      CHECK((codec != nullptr) == (dims.size() > 1));
      dense += static_cast<double>(shape.count());
      const std::vector<std::size_t> vectors = codec == nullptr ? std::vector{shape.count()} : codec->vectors();
      for (const std::size_t floats : vectors) sent += static_cast<double>(floats);
    }
    CHECK(dense == 11173962);
    CHECK(dense / sent == doctest::Approx(ratio).epsilon(1e-4));
  }
}

TEST_CASE("options: ef, wire and start take effect, and the vectors have the sizes of the two factors") {
  const Shape shape{DType::float32, {6, 3, 5}};
  CHECK(make_codec("powersgd:rank=2", shape).error_feedback);
  CHECK_FALSE(make_codec("powersgd:rank=2,ef=off", shape).error_feedback);
  CHECK(make_linear("powersgd:rank=2", shape)->linear()->wire() == "identity");
  CHECK(make_linear("powersgd:rank=2,wire=fp16", shape)->linear()->wire() == "fp16");
  CHECK(make_linear("powersgd:rank=2,wire=bf16", shape)->linear()->wire() == "bf16");
  CHECK(make_linear("powersgd:rank=2", shape)->state().size() == 2 * 15);
  CHECK(make_linear("powersgd:rank=2,start=fresh", shape)->state().empty());
  CHECK(vectors_of("powersgd:rank=6", shape) == std::vector<std::size_t>{6 * 6, 15 * 6});
}

TEST_CASE("options: a rank that the matrix does not have is refused, naming it, the matrix and the valid ones") {
  for (const std::string rank : {"0", "-1", "7", "1000000", "four"}) {
    CAPTURE(rank);
    try {
      make_codec("powersgd:rank=" + rank, {DType::float32, {6, 3, 5}});
      FAIL("accepted");
    } catch (const Error& error) {
      const std::string text = error.what();
      CAPTURE(text);
      CHECK(error.status() == Status::argument);
      CHECK(text.find("rank=" + rank) != std::string::npos);
      CHECK(text.find("6 x 15") != std::string::npos);
      CHECK(text.find("from 1 to 6") != std::string::npos);
    }
  }
  CHECK_THROWS_AS(make_codec("powersgd:rank=2,wire=fp8", matrix_shape(6, 6)), Error);
  CHECK_THROWS_AS(make_codec("powersgd:rank=2,start=cold", matrix_shape(6, 6)), Error);
}

TEST_CASE("options: tensors that go through uncompressed have the spec checked, but not against their size") {
  const Shape bias{DType::float32, {5000}};
  CHECK(make_codec("powersgd:rank=4", bias).spec == "identity");
  CHECK(make_codec("powersgd:rank=4", matrix_shape(2, 3), 1024).spec == "identity");
  CHECK_THROWS_AS(make_codec("powersgd:rank=0", bias), Error);
  CHECK_THROWS_AS(make_codec("powersgd:rank=0", matrix_shape(2, 3), 1024), Error);
  CHECK_THROWS_AS(make_codec("powersgd:wire=fp8", bias), Error);
}

TEST_CASE("an empty matrix has empty vectors") {
  for (const Shape& shape : {matrix_shape(0, 5), matrix_shape(5, 0), matrix_shape(0, 0)}) {
    CHECK(vectors_of("powersgd:rank=2", shape) == std::vector<std::size_t>{0, 0});
    LinearRanks ranks(1, "powersgd:rank=2", shape);
    std::vector<Values> inputs(1);
    ranks.run(inputs, 1);
    CHECK(ranks.result(0).empty());
  }
}

}  // namespace gossamer::test::powersgd_options_test
