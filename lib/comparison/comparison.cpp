#include "lib/comparison/comparison.hpp"

#include <algorithm>
#include <map>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "base/number.hpp"
#include "compress/common_codec.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/collectives/all_reduce.hpp"
#include "lib/collectives/reduction_plan.hpp"
#include "lib/comparison/trial.hpp"
#include "lib/team/team_call.hpp"

namespace gossamer {
namespace {

using Tile = GradientSample::Tile;

constexpr std::size_t kMinCompress = 1024;  // values, as by default
constexpr double kExploded = 1e4;           // gradients in the residual
constexpr int kMostRanksOfProbe = 32;

std::size_t usable_gradients(const Comparison::Options& options) noexcept {
  const auto ranks = static_cast<std::size_t>(std::min(options.ranks, Comparison::kMostRanksOfRing));
  return std::clamp<std::size_t>(options.gradients, 1, ranks * static_cast<std::size_t>(options.calls));
}

std::size_t budget_of(const Comparison::Options& options) {
  constexpr std::size_t kOfAllRanks = 10 << 20;       // All codecs then take about a minute on two cores.
  constexpr std::size_t kOfAllGradients = 128 << 20;  // These values have 512 MiB.
  if (options.ranks < 2) fail(Status::argument, "ranks is ", options.ranks, ": take 2 or more");
  if (options.calls < 2) fail(Status::argument, "calls is ", options.calls, ": take 2 or more");
  if (options.sample > 0) return options.sample;
  const auto ranks = static_cast<std::size_t>(std::clamp(options.ranks, 4, Comparison::kMostRanksOfRing));
  return std::min(kOfAllRanks / ranks, kOfAllGradients / usable_gradients(options));
}

ReductionPlan plan_of(const std::string& codec, const Shape& shape, int ranks) {
  CodecChoice choice = make_common_codec(codec, shape, kMinCompress);
  const std::array dimensions = {Dimension{.size = static_cast<std::size_t>(ranks)}};
  return cheapest(plans_to_take(choice, shape, dimensions));
}

/// A plan counts the bytes of a single payload. But each chunk has its own head, and under `lowrank` its own factors.
double predicted_in_chunks(const ReductionPlan& plan, const Shape& shape, int ranks) {
  Codec* const codec = plan.codec->stepwise();
  if (codec == nullptr || plan.gathered || codec->mergeable() != nullptr) return plan.bytes;
  std::vector<RankDimension> ring(1);
  ring.front().size = static_cast<std::size_t>(ranks);
  const auto bytes_of_value = [&](std::size_t count) {
    return static_cast<double>(codec->typical_payload(count)) / static_cast<double>(count);
  };
  return plan.bytes * bytes_of_value(AllReducePlan(ring, *codec, shape, {}).partition.chunk_count) /
         bytes_of_value(shape.count());
}

bool merges_sparse_payloads(const ReductionPlan& plan) noexcept {
  Codec* const codec = plan.codec->stepwise();
  return !plan.gathered && codec != nullptr && codec->mergeable() != nullptr && codec->sparse() != nullptr;
}

double bytes_in_ring(const Shape& shape, int ranks) noexcept {
  return 2 * (1 - 1.0 / ranks) * static_cast<double>(shape.bytes());
}

/// Goes by the second half of the calls, in which a residual that only piles gradients up would double.
const char* verdict_on(std::span<const double> residuals) noexcept {
  if (std::ranges::max(residuals) == 0) return "none";
  if (residuals.back() > kExploded) return "explodes";
  const std::size_t middle = residuals.size() / 2;
  const double growth = std::ranges::max(residuals.subspan(middle)) / std::ranges::max(residuals.first(middle));
  return growth > 4 ? "explodes" : growth > 1.3 ? "grows" : "bounded";
}

/// Returns the GB of gradients that one core encodes and decodes in a second. The first pass touches new memory.
double speed_of(const std::string& codec, const std::vector<const Tile*>& tiles) {
  constexpr double kEnoughBytes = 2 << 20;
  double fastest = 0;
  for (int pass = 0; pass < 2; ++pass) {
    double bytes = 0;
    double seconds = 0;
    for (const Tile* const tile : tiles) {
      std::vector<float> values = tile->values.front();
      if (values.empty() || bytes >= kEnoughBytes) continue;
      const std::vector<std::size_t>& dims = tile->shape.dims;
      std::size_t payload_bytes = 0;
      const double begin = processor_seconds();
      const goss_status status = goss_codec_apply(codec.c_str(), values.data(), values.data(),
                                                  static_cast<int>(dims.size()), dims.data(), 0, &payload_bytes);
      if (status != GOSS_OK) continue;  // The codec leaves this shape uncompressed.
      seconds += processor_seconds() - begin;
      bytes += static_cast<double>(tile->shape.bytes());
    }
    if (seconds > 0) fastest = std::max(fastest, 1e-9 * bytes / seconds);
  }
  return fastest;
}

}  // namespace

Comparison::Comparison(const Options& options) : options_(options), sample_(budget_of(options)) {}

void Comparison::add(std::vector<GradientArray> gradient) {
  if (sample_.gradients() == usable_gradients(options_)) return;
  for (GradientArray& array : gradient) array.is_exact |= array.shape.count() < kMinCompress;
  sample_.add(gradient);
}

std::string Comparison::obstacle() const {
  const auto has_values = [](const Tile& tile) {
    return std::ranges::any_of(tile.values, [](const auto& values) { return !values.empty(); });
  };
  const auto is_zero = [](const Tile& tile) {
    return std::ranges::all_of(tile.values, [](const auto& values) { return kernels::max_abs(values) == 0; });
  };
  if (std::ranges::none_of(sample_.tiles(), has_values))
    return "there are no gradients: call backward() first, and do not call zero_grad() before the comparison";
  if (std::ranges::all_of(sample_.tiles(), is_zero))
    return "all gradients are 0: take them after backward(), and before zero_grad()";
  if (std::ranges::all_of(sample_.arrays(), &GradientSample::Array::is_exact)) {
    return sentence("no array has ", kMinCompress, " values, and no parameter of a module 4096. Smaller arrays travel ",
                    "uncompressed: join the arrays into one");
  }
  return "";
}

int Comparison::ranks_with_gradients() const noexcept {
  const auto most = static_cast<std::size_t>(std::min(options_.ranks, kMostRanksOfRing));
  return static_cast<int>(std::clamp<std::size_t>(sample_.gradients(), 2, most));
}

CodecFigures Comparison::run(const std::string& codec, Progress progress) {
  const CodecEntry& entry = find_codec(Spec::parse(make_codec(codec, Shape{DType::float32, {0, 0}}).spec).name);
  if (const std::string why = obstacle(); !why.empty()) fail(Status::argument, why);
  CodecFigures figures;
  bool is_in_progress = false;  // What the caller's function throws is no failure of the codec.
  try {
    const auto show = [&](int call) {
      is_in_progress = true;
      progress(call);
      is_in_progress = false;
    };
    measure(codec, show, figures);
  } catch (const Error& error) {
    if (is_in_progress) throw;
    const std::string words = error.what();
    const bool explodes = error.status() == Status::numeric || words.find("residual explode") != std::string::npos;
    figures = {.residual = explodes ? "explodes" : "", .failure = words};
  }
  for (std::string warning; entry.take_warning && !(warning = entry.take_warning()).empty();)
    warnings_.push_back(warning + ".");
  return figures;
}

void Comparison::measure(const std::string& codec, Progress progress, CodecFigures& figures) const {
  const int ranks = ranks_with_gradients();
  const bool has_all_ranks = sample_.gradients() >= static_cast<std::size_t>(options_.ranks) && ranks == options_.ranks;
  {
    Trial trial(sample_, codec, ranks);
    for (int call = 0; call < options_.calls && (call == 0 || trial.residuals().back() <= kExploded); ++call) {
      progress(call);
      trial.measure();
    }
    figures.error = trial.error();
    figures.lasting_error = trial.lasting_error();
    figures.residual = verdict_on(trial.residuals());
    figures.residual_size = trial.residuals().back();
    figures.speed = speed_of(codec, trial.tiles());
    if (has_all_ranks) figures.bytes = bytes_of_model(codec, trial, ranks);
  }
  if (!has_all_ranks) probe_bytes(codec, figures);
  figures.ratio = dense_bytes() / figures.bytes;
}

/// Ranks that repeat each other's gradients are the best case for a sparse sum, and independent noise is the worst. If
/// both send the same bytes, the data do not matter.
void Comparison::probe_bytes(const std::string& codec, CodecFigures& figures) const {
  constexpr int kMostCalls = 3;
  constexpr double kTolerance = 0.02;
  const int ranks = std::min(options_.ranks, kMostRanksOfProbe);
  const auto bytes_of = [&](Trial::Input input) {
    Trial trial(sample_, codec, ranks, input);
    for (int call = 0; call < std::min(options_.calls, kMostCalls); ++call) trial.send();
    return bytes_of_model(codec, trial, ranks);
  };
  const double of_gradients = bytes_of(Trial::Input::gradients);
  double of_noise = NAN;
  static_cast<void>(error_of([&] { of_noise = bytes_of(Trial::Input::noise); }));  // A codec may refuse such values.
  figures.ratio_of_noise = dense_bytes() / of_noise;
  const auto merges_only_later = [&](const GradientSample::Array& array) {
    return ranks < options_.ranks && merges_sparse_payloads(plan_of(codec, array.shape, options_.ranks));
  };
  const bool is_same = std::abs(of_noise / of_gradients - 1) <= kTolerance;
  if (is_same && std::ranges::none_of(sample_.arrays(), merges_only_later)) figures.bytes = of_gradients;
}

/// A low-rank codec sends other bytes for an array than for its tiles. So an array's predicted bytes are corrected by
/// how far the prediction was off for the tiles of all arrays of its shape, or else for all tiles. Without sampling,
/// that gives exactly the measured bytes.
double Comparison::bytes_of_model(const std::string& codec, const Trial& trial, int trial_ranks) const {
  std::map<std::tuple<DType, std::vector<std::size_t>, int>, double> known;
  const auto predicted = [&](const Shape& shape, int ranks) {
    const auto [entry, is_new] = known.try_emplace({shape.dtype, shape.dims, ranks});
    if (is_new) entry->second = predicted_in_chunks(plan_of(codec, shape, ranks), shape, ranks);
    return entry->second;
  };
  struct Correction {
    double measured = 0;
    double predicted = 0;
  };
  Correction of_all;
  std::map<std::vector<std::size_t>, Correction> of_shapes;
  for (std::size_t i = 0; i < trial.tiles().size(); ++i) {
    const Tile& tile = *trial.tiles()[i];
    for (Correction* const each : {&of_all, &of_shapes[sample_.arrays()[tile.array].shape.dims]}) {
      each->measured += tile.weight * trial.bytes(i);
      each->predicted += tile.weight * predicted(tile.shape, trial_ranks);
    }
  }
  double bytes = 0;
  for (const GradientSample::Array& array : sample_.arrays()) {
    const auto own = of_shapes.find(array.shape.dims);
    const Correction& correction = own == of_shapes.end() ? of_all : own->second;
    const double factor = correction.predicted > 0 ? correction.measured / correction.predicted : 1;
    bytes +=
        array.is_exact ? bytes_in_ring(array.shape, options_.ranks) : factor * predicted(array.shape, options_.ranks);
  }
  return bytes;
}

double Comparison::dense_bytes() const noexcept {
  double bytes = 0;
  for (const GradientSample::Array& array : sample_.arrays()) bytes += bytes_in_ring(array.shape, options_.ranks);
  return bytes;
}

std::vector<std::string> Comparison::notes() const {
  const std::size_t given = sample_.gradients();
  const auto ranks = static_cast<std::size_t>(ranks_with_gradients());
  const std::size_t needed = ranks * static_cast<std::size_t>(options_.calls);
  std::vector<std::string> notes;
  if (given < ranks || ranks < static_cast<std::size_t>(options_.ranks)) {
    notes.push_back(sentence(
        given == 1 ? "There is only one step's gradient, so the errors are those of two ranks that both have it"
                   : sentence("There are gradients of ", given, " steps, so the errors are those of ", ranks, " ranks"),
        ". The bytes are for ", options_.ranks, " ranks, and are left out where they depend on the data."));
  }
  if (given < needed) {
    notes.push_back(sentence("The calls repeat the gradients, which mostly lowers the lasting error: ", needed,
                             " gradients would be enough."));
  }
  if (sample_.has_duplicates())
    notes.emplace_back("Two steps in a row have the same gradient, which flatters sparse codecs.");
  if (const double share = sample_.share(); share < 1)
    notes.push_back(sentence("The figures are estimates from ", general(100 * share, 2), " % of the values."));
  notes.insert(notes.end(), warnings_.begin(), warnings_.end());
  return notes;
}

}  // namespace gossamer
