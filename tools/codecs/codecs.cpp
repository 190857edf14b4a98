#include "tools/codecs/codecs.hpp"

#include <cstdio>
#include <optional>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "tools/codecs/gpu_bench.hpp"
#include "tools/progress_bar.hpp"

namespace gossamer::tools {
namespace {

/// The guide's codecs come first.
std::vector<std::string> specs_of(const CodecsOptions& options) {
  if (!options.codecs.empty()) return options.codecs;
  std::vector<std::string> specs = {"identity", "bf16", "int8", "int4", "powersgd", "topk", "efsign"};
  for (const CodecEntry& entry : codecs()) {
    if (std::ranges::find(specs, entry.name) == specs.end()) specs.emplace_back(entry.name);
  }
  return specs;
}

std::vector<CodecRow> measure_all(const std::vector<std::string>& specs, Subjects& subjects, Comparison* ring,
                                  const CodecsOptions& options) {
  std::optional<GpuBench> gpu;
  if (options.device) {
    gpu.emplace(subjects.count());
    subjects.origin += "; " + gpu->name();
  }
  const ProgressBar progress;
  std::vector<CodecRow> rows;
  for (const std::string& spec : specs) {
    progress.show(spec, static_cast<double>(rows.size()) / static_cast<double>(specs.size()));
    CodecRow& row = rows.emplace_back(measure_codec(spec, subjects, options));
    if (ring != nullptr) row.ring = ring->run(spec, [](int) {});
    if (subjects.normal && std::isnan(row.ring.ratio)) row.ring.ratio = row.ring.ratio_of_noise;
    if (gpu) {
      const GpuBench::Rates rates = gpu->measure(spec);
      row.gpu_encode_rate = rates.encode;
      row.gpu_decode_rate = rates.decode;
    }
  }
  return rows;
}

}  // namespace

int run_codecs(const CodecsOptions& options) {
  const std::vector<std::string> specs = specs_of(options);
  // Throws for misspelt codecs before anything is measured.
  for (const std::string& spec : specs) make_codec(spec, Shape{DType::float32, {0, 0}});
  auto ring = options.ranks > 1 ? std::make_unique<Comparison>(ring_options(options)) : nullptr;
  Subjects subjects = load_subjects(options, ring.get());
  if (const std::string obstacle = ring ? ring->obstacle() : ""; !obstacle.empty()) {
    subjects.notes.push_back(sentence("The ring is left out, since ", obstacle.substr(0, obstacle.find(':')), "."));
    ring.reset();
  }
  const std::vector<CodecRow> rows = measure_all(specs, subjects, ring.get(), options);
  if (ring) std::ranges::copy(ring->notes(), std::back_inserter(subjects.notes));
  bool is_broken = false;
  for (const CodecRow& row : rows) {
    for (const std::string& each : row.broken) std::fprintf(stderr, "gossamer: %s\n", each.c_str());
    is_broken = is_broken || !row.broken.empty();
    if (!row.ring.failure.empty()) subjects.notes.push_back(sentence(row.spec, " has failed: ", row.ring.failure));
  }
  print_rows(options, subjects, rows);
  return is_broken ? 1 : 0;
}

}  // namespace gossamer::tools
