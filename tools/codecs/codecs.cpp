#include "tools/codecs/codecs.hpp"

#include <cstdio>
#include <filesystem>
#include <fstream>
#include <optional>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "tools/codecs/gpu_bench.hpp"
#include "tools/memory_limit.hpp"
#include "tools/perf/input.hpp"
#include "topology/shape.hpp"

namespace gossamer::tools {
namespace {

std::vector<std::byte> contents_of(const std::string& path, MemoryCheck expect_room) {
  std::error_code error;
  const std::uintmax_t size = std::filesystem::file_size(path, error);
  if (error) fail(Status::argument, "cannot read recording ", path, ": ", error.message());
  expect_room(2 * static_cast<double>(size));
  std::ifstream in(path, std::ios::binary);
  std::vector<std::byte> bytes(size);
  in.read(reinterpret_cast<char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
  if (!in) fail(Status::argument, "cannot read recording ", path);
  return bytes;
}

/// A name in a file must not command the terminal.
std::string printable(std::string text) {
  std::ranges::replace_if(
      text, [](char each) { return (each >= 0 && each < ' ') || each == '\x7f'; }, '?');
  return text;
}

std::vector<Gradient> gradients_in(const std::string& path) {
  const auto expect_room = [&](double bytes) { expect_memory(bytes, 1, "--input " + path, "record fewer tensors"); };
  const std::vector<std::byte> contents = contents_of(path, expect_room);
  try {
    GradientFile file = parse_gradient_file(contents, expect_room);
    if (!file.left_out.empty()) {
      const std::string note =
          sentence(path, ": left out ", file.left_out.size(), " of ", file.left_out.size() + file.gradients.size(),
                   " arrays; ", file.left_out.front());
      std::fprintf(stderr, "gossamer: %s\n", printable(note).c_str());
    }
    return std::move(file.gradients);
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    fail(Status::argument, path, " ", printable(error.what()));
  }
}

Subjects recorded(const CodecsOptions& options) {
  const std::vector<std::string>& paths = options.inputs;
  Subjects subjects;
  for (const std::string& path : paths) {
    subjects.ranks.push_back(gradients_in(path));
    std::erase_if(subjects.ranks.back(), [&](const auto& tensor) { return tensor.values.size() < options.at_least; });
    const std::vector<Gradient>& first = subjects.ranks.front();
    const std::vector<Gradient>& last = subjects.ranks.back();
    bool same = first.size() == last.size();
    for (std::size_t i = 0; same && i < first.size(); ++i) {
      same = first[i].name == last[i].name && first[i].dims == last[i].dims;
    }
    if (!same) fail(Status::argument, path, " holds other tensors than ", paths.front());
  }
  if (subjects.count() == 0) fail(Status::argument, paths.front(), ": no tensor has ", options.at_least, " elements");
  subjects.origin = sentence(subjects.ranks.front().size(), " recorded tensors of ", subjects.count(),
                             " values together, of ", paths.size(), paths.size() == 1 ? " rank" : " ranks");
  return subjects;
}

std::vector<std::string> specs_of(const CodecsOptions& options) {
  if (!options.codecs.empty()) return options.codecs;
  std::vector<std::string> specs;
  for (const CodecEntry& entry : codecs()) specs.emplace_back(entry.name);
  return specs;
}

}  // namespace

Subjects normal_values(const CodecsOptions& options) {
  constexpr double kBytesOfValue = 3 * sizeof(float);  // itself, the copy that is encoded, and the decoded value
  expect_memory(kBytesOfValue * static_cast<double>(options.count), 1, sentence("--count ", options.count),
                "take fewer values");
  Gradient gradient{"normal", nearest_to_square(options.count), std::vector<float>(options.count)};
  const Inputs inputs{options.seed, GOSS_FLOAT32};
  inputs.fill(0, 0, std::as_writable_bytes(std::span(gradient.values)));
  const std::string origin = sentence(gradient.dims[0], " x ", gradient.dims[1], " normal values, seed ", options.seed);
  return {origin, true, {{std::move(gradient)}}};
}

std::uint64_t Subjects::count() const noexcept {
  std::uint64_t sum = 0;
  for (const Gradient& gradient : ranks.front()) sum += gradient.values.size();
  return sum;
}

int run_codecs(const CodecsOptions& options) {
  const std::vector<std::string> specs = specs_of(options);
  // Throws for misspelt codecs before anything is measured.
  for (const std::string& spec : specs) make_codec(spec, Shape{DType::float32, {0, 0}});
  Subjects subjects = options.inputs.empty() ? normal_values(options) : recorded(options);
  std::optional<GpuBench> gpu;
  if (options.device) {
    gpu.emplace(subjects.count());
    subjects.origin += "; " + gpu->name();
  }
  std::vector<CodecRow> rows;
  bool broken = false;
  for (const std::string& spec : specs) {
    rows.push_back(measure_codec(spec, subjects, options));
    if (gpu) {
      const GpuBench::Rates rates = gpu->measure(spec);
      rows.back().gpu_encode_rate = rates.encode;
      rows.back().gpu_decode_rate = rates.decode;
    }
    for (const std::string& each : rows.back().broken) std::fprintf(stderr, "gossamer: %s\n", each.c_str());
    broken = broken || !rows.back().broken.empty();
  }
  print_rows(options, subjects, rows);
  return broken ? 1 : 0;
}

}  // namespace gossamer::tools
