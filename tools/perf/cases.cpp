#include <algorithm>
#include <functional>
#include <numeric>

#include "base/error.hpp"
#include "base/quotes.hpp"
#include "lib/config/config.hpp"
#include "tools/perf/input.hpp"
#include "tools/perf/perf.hpp"
#include "topology/shape.hpp"

namespace gossamer::tools {
namespace {

// Dims of the matrix of `count` elements that is nearest to a square, for codecs that need a matrix; a vector when
// `count` is prime.
std::vector<std::size_t> dims_for(std::size_t count) {
  const std::vector<std::size_t> factors = nearest_to_square(count);
  return factors[0] == 1 ? std::vector<std::size_t>{count} : std::vector<std::size_t>{factors[1], factors[0]};
}

void add_convolution(Case& tensors, const std::string& name, std::size_t in, std::size_t out, std::size_t kernel) {
  tensors.push_back({name + ".weight", {out, in, kernel, kernel}});
  tensors.push_back({name + ".bn.weight", {out}});
  tensors.push_back({name + ".bn.bias", {out}});
}

}  // namespace

std::size_t TensorShape::count() const noexcept {
  return std::accumulate(dims.begin(), dims.end(), std::size_t{1}, std::multiplies<>());
}

Case resnet50() {
  constexpr std::size_t kBlocks[] = {3, 4, 6, 3};
  constexpr std::size_t kExpansion = 4;
  Case tensors;
  add_convolution(tensors, "conv1", 3, 64, 7);
  std::size_t in = 64;
  for (std::size_t stage = 0; stage < 4; ++stage) {
    const std::size_t width = std::size_t{64} << stage;
    for (std::size_t block = 0; block < kBlocks[stage]; ++block) {
      const std::string name = "layer" + std::to_string(stage + 1) + "." + std::to_string(block);
      add_convolution(tensors, name + ".conv1", in, width, 1);
      add_convolution(tensors, name + ".conv2", width, width, 3);
      add_convolution(tensors, name + ".conv3", width, width * kExpansion, 1);
      if (block == 0) add_convolution(tensors, name + ".downsample", in, width * kExpansion, 1);
      in = width * kExpansion;
    }
  }
  tensors.push_back({"fc.weight", {1000, in}});
  tensors.push_back({"fc.bias", {1000}});
  return {tensors.rbegin(), tensors.rend()};
}

std::vector<Case> cases_of(const PerfOptions& options) {
  if (options.tensors == "resnet50") return {resnet50()};
  std::vector<Case> cases;
  const std::size_t size = element_size(options.dtype);
  const std::uint64_t end =
      options.end_bytes > 0 ? options.end_bytes : std::max(PerfOptions::kUsualEnd, options.begin_bytes);
  const std::uint64_t begin = options.begin_bytes > 0 ? options.begin_bytes : std::min(PerfOptions::kUsualBegin, end);
  if (begin > end) fail(Status::argument, "--begin ", begin, " is more than --end ", end, ", so there is no size");
  for (std::uint64_t bytes = begin;; bytes *= options.factor) {
    const std::size_t count = bytes / size;
    cases.push_back({{"perf." + std::to_string(bytes), dims_for(count)}});
    if (options.factor < 2 || bytes > end / options.factor) break;
  }
  return cases;
}

std::string PerfOptions::communicator_config() const {
  std::string text;
  const auto add = [&](const std::string& word) { text += (text.empty() ? "" : " ") + word; };
  const auto set = [&](std::string_view key, const std::string& option, std::string_view fallback) {
    if (!option.empty()) {
      add(sentence(key, "=", as_word(option)));
    } else if (!fallback.empty() && Config::value_of(key, config).empty()) {
      add(sentence(key, "=", fallback));
    }
  };
  set("codec", codec_option, "identity");
  set("topology", topology, "");
  set("transport", transport, inproc > 0 ? "inproc" : "");
  if (!config.empty()) add(config);
  return text;
}

}  // namespace gossamer::tools
