#include <algorithm>
#include <cmath>

#include "base/deadline.hpp"
#include "base/error.hpp"
#include "compress/common_codec.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/collectives/reduction_plan.hpp"
#include "tools/codecs/bench.hpp"
#include "tools/codecs/codecs.hpp"

namespace gossamer::tools {
namespace {

constexpr std::size_t kMinCompress = 1024;  // elements: the default of the configuration
constexpr std::size_t kPasses = 7;
constexpr double kSecondsForNormalValues = 1.5;
constexpr double kSecondsForFiles = 0.2;  // A model may be far larger.

/// What one pass over all tensors of all ranks comes to.
struct Pass {
  double encode_seconds = 0, decode_seconds = 0;
  double payload_bytes = 0;
  double error_squares = 0, input_squares = 0;

  [[nodiscard]] double error() const { return input_squares > 0 ? std::sqrt(error_squares / input_squares) : 0; }
};

/// All tensors use these buffers in turn.
struct Scratch {
  std::vector<std::vector<float>> values;  ///< what each rank encodes
  std::vector<float> decoded;
};

/// Leaves the error in `decoded`.
void compare(std::span<const float> values, std::span<float> decoded, Pass& pass) {
  kernels::add_scaled(DType::float32, std::as_writable_bytes(decoded), std::as_bytes(values), -1);
  pass.error_squares += kernels::sum_of_squares(decoded);
  pass.input_squares += kernels::sum_of_squares(values);
}

template <typename Work>
void timed(double& seconds, const Work& work) {
  const double begin = processor_seconds();
  work();
  seconds += processor_seconds() - begin;
}

/// Every rank's codec of one tensor. Ranks take turns, so that one core does the work of one.
class TensorBench {
 public:
  TensorBench(const std::string& spec, const Shape& shape, int ring, std::size_t ranks) {
    const Shape floats{DType::float32, shape.dims};
    const std::string in_force = make_common_codec(spec, shape, kMinCompress).spec;
    if (in_force == "identity") payload_factor_ = static_cast<double>(size_of(shape.dtype)) / sizeof(float);
    for (std::size_t rank = 0; rank < ranks; ++rank) {
      CodecChoice choice = make_codec(in_force, floats);
      const Dimension dimensions[] = {{.size = static_cast<std::size_t>(ring)}};
      plans_.push_back(cheapest(plans_to_take(choice, floats, dimensions)));
      benches_.push_back(make_bench(*plans_.back().codec, shape.count()));
    }
  }
  [[nodiscard]] const ReductionPlan& plan() const { return plans_.front(); }

  /// gradient(rank) has a rank's values.
  template <typename Gradients>
  void run(const Gradients& gradient, std::uint32_t call, Scratch& scratch, Pass& pass) {
    for (std::size_t rank = 0; rank < benches_.size(); ++rank) {
      const StepContext context{{1, call, 0}, {1, call, static_cast<std::uint32_t>(rank) + 1}, 1};
      std::vector<float>& values = scratch.values[rank] = gradient(rank);
      const Chunk chunk{reinterpret_cast<std::byte*>(values.data()), values.size(), 0};
      timed(pass.encode_seconds, [&] { benches_[rank]->begin(chunk, context); });
    }
    share_maxima();
    for (std::size_t rank = 0; rank < benches_.size(); ++rank) {
      timed(pass.encode_seconds, [&] { benches_[rank]->encode(); });
      pass.payload_bytes += payload_factor_ * static_cast<double>(benches_[rank]->payload_bytes());
      scratch.decoded.assign(scratch.values[rank].size(), 0.0F);
      timed(pass.decode_seconds, [&] { benches_[rank]->decode(scratch.decoded); });
      compare(scratch.values[rank], scratch.decoded, pass);
    }
  }

 private:
  void share_maxima() {
    std::vector<float> largest;
    for (const bool take : {false, true}) {
      for (const auto& bench : benches_) {
        const std::span<float> mine = bench->maxima();
        largest.resize(mine.size(), 0.0F);
        for (std::size_t i = 0; i < mine.size(); ++i) {
          if (take) mine[i] = largest[i];
          largest[i] = std::max(largest[i], mine[i]);
        }
      }
    }
  }

  std::vector<ReductionPlan> plans_;  ///< the cheapest, one object for each rank
  std::vector<std::unique_ptr<CodecBench>> benches_;
  double payload_factor_ = 1;  ///< Uncompressed values travel in their own type, and not as the floats of the bench.
};

std::string reduction_of(const ReductionPlan& plan) {
  Codec* codec = plan.codec->stepwise();
  if (codec == nullptr) return "linear";
  if (codec->in_place() != nullptr) return "in place";
  if (plan.gathered) return "all-gather";
  return codec->mergeable() != nullptr ? "merge" : "re-encode";
}

double median_rate(const std::vector<Pass>& passes, double Pass::*seconds, double bytes) {
  std::vector<double> all;
  for (const Pass& pass : passes) all.push_back(pass.*seconds);
  std::sort(all.begin(), all.end());
  const double median = all[all.size() / 2];
  return median > 0 ? bytes / median * 1e-9 : 0;
}

/// The largest error that one encode of these values may have. The squared error of a codec that draws one value in a
/// hundred has a relative standard deviation of 10 / √count; its root is allowed four times half of that.
double allowed_error(const std::string& spec, const Subjects& subjects) {
  if (!subjects.normal) return std::numeric_limits<double>::max();
  const std::string name = Spec::parse(spec).name;
  const double chance = 20 / std::sqrt(static_cast<double>(subjects.count()));
  for (const CodecEntry& entry : codecs()) {
    if (entry.name == name) return (1.05 + chance) * entry.error;
  }
  fail(Status::internal, "no codec '", name, "'");
}

void check(const std::vector<Pass>& passes, double allowed, CodecRow& row) {
  for (const Pass& pass : passes) {
    if (pass.error() <= allowed) continue;  // false for NaN
    row.broken.push_back(
        sentence(row.spec, ": an encode has a relative error of ", pass.error(), "; at most ", allowed, " is right"));
    return;
  }
}

/// The reduction of the largest tensor.
std::string main_reduction(const std::vector<TensorBench>& tensors, const std::vector<Gradient>& gradients) {
  const auto largest = std::ranges::max_element(gradients, {}, [](const Gradient& each) { return each.values.size(); });
  return reduction_of(tensors[static_cast<std::size_t>(largest - gradients.begin())].plan());
}

}  // namespace

CodecRow measure_codec(const std::string& spec, const Subjects& subjects, const CodecsOptions& options) {
  CodecRow row;
  row.spec = spec;
  row.error_feedback = make_codec(spec, Shape{DType::float32, {0, 0}}).error_feedback;

  const std::vector<Gradient>& first = subjects.ranks.front();
  std::vector<TensorBench> tensors;
  tensors.reserve(first.size());
  double bytes = 0;
  for (const Gradient& gradient : first) {
    const Shape shape{gradient.dtype, gradient.dims};
    tensors.emplace_back(spec, shape, options.ranks, subjects.ranks.size());
    bytes += static_cast<double>(shape.bytes());
  }
  row.reduction = main_reduction(tensors, first);

  Scratch scratch{.values = std::vector<std::vector<float>>(subjects.ranks.size()), .decoded = {}};
  std::vector<Pass> passes;
  const double patience = subjects.normal ? kSecondsForNormalValues : kSecondsForFiles;
  const double begin = processor_seconds();
  do {
    Pass pass;
    for (std::size_t i = 0; i < tensors.size(); ++i) {
      const auto gradient = [&](std::size_t rank) -> const std::vector<float>& {
        return subjects.ranks[rank][i].values;
      };
      tensors[i].run(gradient, static_cast<std::uint32_t>(passes.size()), scratch, pass);
    }
    passes.push_back(pass);
  } while (passes.size() < kPasses && processor_seconds() - begin < patience);

  check(passes, allowed_error(spec, subjects), row);
  const auto ranks = static_cast<double>(subjects.ranks.size());
  row.error = passes.front().error();
  row.payload_bytes = passes.front().payload_bytes / ranks;
  row.ratio = row.payload_bytes > 0 ? bytes / row.payload_bytes : 0;
  // The first pass is slower than the others, as it touches its memory for the first time.
  if (passes.size() > 1) passes.erase(passes.begin());
  row.encode_rate = row.reduction == "in place" ? 0 : median_rate(passes, &Pass::encode_seconds, bytes * ranks);
  row.decode_rate = median_rate(passes, &Pass::decode_seconds, bytes * ranks);
  return row;
}

}  // namespace gossamer::tools
