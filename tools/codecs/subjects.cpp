// The gradients of `gossamer codecs`.
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <map>

#include "base/error.hpp"
#include "compress/staging.hpp"
#include "tools/codecs/codecs.hpp"
#include "tools/memory_limit.hpp"
#include "tools/perf/input.hpp"
#include "tools/progress_bar.hpp"
#include "topology/shape.hpp"

namespace gossamer::tools {
namespace {

constexpr int kMostRanksOfNormalValues = 32;
constexpr std::size_t kSampleOfNormalValues = 256 << 10;  // All parts of such a matrix are alike.
constexpr std::uint64_t kMostValuesOfPayloads = 32 << 20;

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

void add_to(Comparison& ring, const std::vector<Gradient>& gradients) {
  std::vector<std::vector<std::byte>> typed;
  std::vector<GradientArray> arrays;
  for (const Gradient& gradient : gradients) {
    const Shape shape{gradient.dtype, gradient.dims};
    Bytes values = std::as_bytes(std::span(gradient.values));
    if (shape.dtype != DType::float32) {
      stage_out(shape.dtype, gradient.values, typed.emplace_back(shape.bytes()));
      values = typed.back();
    }
    arrays.push_back({gradient.name, shape, values.data()});
  }
  ring.add(std::move(arrays));
}

Gradient zeros_like(const Gradient& other) {
  return {other.name, other.dims, std::vector<float>(other.values.size()), other.dtype};
}

/// Puts the file's tensors into the order of the earlier files. A tensor that a file lacks counts as zeros there.
std::vector<Gradient> aligned(std::vector<Gradient> file, const std::string& path, Subjects& subjects) {
  std::map<std::string, Gradient*> by_name;
  for (Gradient& gradient : file) {
    if (!by_name.emplace(gradient.name, &gradient).second)
      fail(Status::argument, path, " has two tensors with the name '", printable(gradient.name), "'");
  }
  if (subjects.ranks.empty()) return file;
  std::vector<Gradient> ordered;
  for (const Gradient& known : subjects.ranks.front()) {
    const auto found = by_name.extract(known.name);
    if (found && found.mapped()->dims != known.dims) {
      fail(Status::argument, path, " holds other tensors than the first file: '", printable(known.name),
           "' has another shape");
    }
    ordered.push_back(found ? std::move(*found.mapped()) : zeros_like(known));
  }
  if (by_name.size() == file.size()) fail(Status::argument, path, " holds other tensors than the first file");
  for (const auto& [name, gradient] : by_name) {
    for (std::vector<Gradient>& earlier : subjects.ranks) earlier.push_back(zeros_like(*gradient));
    ordered.push_back(std::move(*gradient));
  }
  return ordered;
}

Subjects recorded(const CodecsOptions& options, Comparison* ring) {
  const std::vector<std::string>& paths = options.inputs;
  const ProgressBar progress;
  Subjects subjects;
  for (std::size_t i = 0; i < paths.size(); ++i) {
    progress.show("reading", static_cast<double>(i) / static_cast<double>(paths.size()));
    std::vector<Gradient> file = gradients_in(paths[i]);
    std::erase_if(file, [&](const Gradient& tensor) { return tensor.values.size() < options.at_least; });
    if (file.empty()) fail(Status::argument, paths[i], ": no tensor has ", options.at_least, " elements");
    file = aligned(std::move(file), paths[i], subjects);
    if (ring != nullptr) add_to(*ring, file);
    const bool fits = i == 0 || (i + 1) * subjects.count() <= kMostValuesOfPayloads;
    if (fits) subjects.ranks.push_back(std::move(file));
  }
  subjects.origin = sentence(subjects.ranks.front().size(), " recorded tensors of ", subjects.count(),
                             " values together, of ", paths.size(), paths.size() == 1 ? " rank" : " ranks");
  if (subjects.ranks.size() < paths.size()) {
    subjects.notes.push_back(
        sentence("Single payloads are measured on the first ", subjects.ranks.size(), " of ", paths.size(), " files."));
  }
  return subjects;
}

Subjects normal_values(const CodecsOptions& options, Comparison* ring) {
  constexpr double kBytesOfValue = 3 * sizeof(float);  // itself, the copy that is encoded, and the decoded value
  expect_memory(kBytesOfValue * static_cast<double>(options.count), 1, sentence("--count ", options.count),
                "take fewer values");
  const std::vector<std::size_t> dims = nearest_to_square(options.count);
  Subjects subjects{sentence(dims[0], " x ", dims[1], " normal values, seed ", options.seed), true, {}};
  std::vector<Gradient>& matrix = subjects.ranks.emplace_back();
  matrix.push_back({"normal", dims, std::vector<float>(options.count)});
  const Inputs inputs{options.seed, GOSS_FLOAT32};
  // Rank 0 comes last, so that its values stay.
  for (int rank = ring != nullptr ? static_cast<int>(ring_options(options).gradients) : 1; rank-- > 0;) {
    inputs.fill(rank, 0, std::as_writable_bytes(std::span(matrix.front().values)));
    if (ring != nullptr) add_to(*ring, matrix);
  }
  return subjects;
}

}  // namespace

Comparison::Options ring_options(const CodecsOptions& options) {
  if (!options.inputs.empty()) return {.ranks = options.ranks, .gradients = options.inputs.size()};
  const auto gradients = static_cast<std::size_t>(std::min(options.ranks, kMostRanksOfNormalValues));
  return {.ranks = options.ranks, .gradients = gradients, .sample = kSampleOfNormalValues};
}

Subjects load_subjects(const CodecsOptions& options, Comparison* ring) {
  return options.inputs.empty() ? normal_values(options, ring) : recorded(options, ring);
}

std::uint64_t Subjects::count() const noexcept {
  std::uint64_t sum = 0;
  for (const Gradient& gradient : ranks.front()) sum += gradient.values.size();
  return sum;
}

}  // namespace gossamer::tools
