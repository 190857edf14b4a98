#include <algorithm>
#include <limits>
#include <numeric>

#include "base/error.hpp"
#include "compress/linear_codec.hpp"
#include "compress/projection/count_sketch.hpp"
#include "compress/projection/positions.hpp"

namespace gossamer {
namespace {

struct SketchSize {
  std::size_t rows = 0;
  std::size_t columns = 0;     ///< 0: no sketch, every element is a candidate
  std::size_t candidates = 0;  ///< elements whose exact values are exchanged
  std::size_t kept = 0;        ///< k
};

/// SketchedSGD (Ivkin, Rothchild, Ullah, Braverman, Stoica, Arora, "Communication-efficient distributed SGD with
/// sketching", NeurIPS 2019). The ranks' count-sketches are summed first. The elements with the largest estimates are
/// the candidates, the same on all ranks; then their exact values are summed, and the k largest sums are the result.
///
/// Every call has new hash functions, so that elements that collide once do not do so for ever.
class Sketch final : public LinearCodec {
 public:
  Sketch(const SketchSize& size, std::size_t count)
      : size_(size),
        sketch_(size.rows, size.columns, size.columns == 0 ? 0 : count),
        likely_(size.columns == 0 ? 0 : size.candidates),
        largest_(size.kept) {
    candidates_.elements().resize(size.candidates);
    std::iota(candidates_.elements().begin(), candidates_.elements().end(), std::size_t{0});
    kept_.elements().reserve(size.kept);
    sums_.reserve(size.kept);
  }

  [[nodiscard]] std::string_view name() const noexcept override { return "sketch.1"; }
  [[nodiscard]] std::vector<std::size_t> vectors() const override { return {sketch_.cells().size(), size_.candidates}; }
  [[nodiscard]] std::string_view wire() const noexcept override { return "identity"; }

  Task run(VectorSums& ranks, Chunk tensor, StepContext context) override;
  void reconstruct(std::size_t offset, std::span<float> out) const override { scatter(kept_, sums_, offset, out); }
  /// Kept elements were summed exactly, so that their residual is 0.
  void subtract_own_part(std::size_t offset, std::span<float> values) const override {
    kept_.for_elements(offset, values.size(),
                       [&](std::size_t, std::size_t element, std::size_t) { values[element - offset] = 0; });
  }

 private:
  void find_candidates(std::span<const float> sum) {
    std::ranges::copy(sum, sketch_.cells().begin());
    likely_.clear();
    for (std::size_t block = 0; block < sketch_.blocks(); ++block) {
      likely_.offer(sketch_.estimate(block), block * CountSketch::kBlock);
    }
    likely_.take(candidates_.elements());
  }
  void keep_largest(std::span<const float> sum) {
    largest_.clear();
    largest_.offer(sum, 0);
    largest_.take(kept_.elements());
    sums_.clear();
    for (std::size_t& element : kept_.elements()) {
      sums_.push_back(sum[element]);
      element = candidates_.elements()[element];
    }
  }

  SketchSize size_;
  CountSketch sketch_;
  LargestOfStream likely_;
  LargestOfStream largest_;
  ElementList candidates_;
  ElementList kept_;
  std::vector<float> sums_;  ///< of the kept elements
};

Task Sketch::run(VectorSums& ranks, Chunk tensor, StepContext context) {
  const bool sketches = size_.columns > 0;
  if (sketches) {
    sketch_.rehash(context.shared);
    sketch_.sketch(tensor.floats());
  }
  const auto cells = [&](std::size_t offset, std::span<float> out) {
    std::ranges::copy(sketch_.cells().subspan(offset, out.size()), out.begin());
  };
  co_await ranks.sum(0, cells);
  if (sketches) find_candidates(ranks.result());

  const auto values = [&](std::size_t offset, std::span<float> out) {
    // There are fewer candidates than places when fewer estimates differ from zero.
    const std::size_t used = std::clamp(candidates_.elements().size(), offset, offset + out.size()) - offset;
    gather(candidates_, tensor.floats(), 1, offset, out.first(used));
    std::ranges::fill(out.subspan(used), 0.0F);
  };
  co_await ranks.sum(1, values);
  keep_largest(ranks.result());
}

constexpr std::int64_t kMostInOption = std::numeric_limits<std::int32_t>::max();

constexpr std::array kSketchKeys = {
    Key{"k", "0", "the number of elements kept, 1 to 2147483647. 0: a thousandth of the elements"},
    Key{"rows", "5", "the rows of the sketch: an odd number from 1 to 15. An estimate is the median over the rows"},
    Key{"columns", "0", "columns of the sketch, 1 to 2147483647; 0: ten for each element that is kept"},
    Key{"oversample", "4", "candidates for each element that is kept, 1 to 100: their exact values are exchanged"},
};

std::unique_ptr<TensorCodec> make_sketch(const Options& options, const Shape& shape) {
  const std::size_t count = shape.count();
  const auto k = static_cast<std::size_t>(options.integer("k", 0, kMostInOption));
  const auto rows = static_cast<std::size_t>(options.integer("rows", 1, 15));
  const auto columns = static_cast<std::size_t>(options.integer("columns", 0, kMostInOption));
  const auto oversample = static_cast<std::size_t>(options.integer("oversample", 1, 100));
  if (rows % 2 == 0) fail(Status::argument, "codec sketch: rows=", rows, " has no median row; valid: 1, 3, 5 … 15");
  SketchSize size{rows, 0, count, std::min(k == 0 ? chosen_count(0.001, count) : k, count)};
  const std::size_t wide = columns == 0 ? 10 * size.kept : columns;
  // A tensor that is no larger than its sketch is all candidates.
  if (oversample * size.kept + rows * wide < count) {
    size.columns = wide;
    size.candidates = oversample * size.kept;
  }
  return std::make_unique<Sketch>(size, count);
}

}  // namespace

CodecEntry sketch_entry() noexcept {
  return {.name = "sketch",
          .summary = "count-sketches are summed, then the exact values of the largest estimates (SketchedSGD)",
          .error_feedback = true,
          .error = 1,
          .keys = kSketchKeys,
          .make = make_sketch};
}

}  // namespace gossamer
