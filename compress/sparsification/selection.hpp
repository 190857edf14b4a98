#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "compress/codec.hpp"
#include "compress/payload/sparse_vector.hpp"
#include "compress/sparsification/topk_selector.hpp"

namespace gossamer {

/// Selects the entries that a sparse method keeps, of a whole tensor or of one chunk's partial sum.
class Selection {
 public:
  explicit Selection(double share) noexcept : share_(share) {}
  virtual ~Selection() = default;
  /// Share of the elements that is usually kept, above 0. At 1 all elements are kept, and neither survey() nor pick()
  /// is called.
  [[nodiscard]] double share() const noexcept { return share_; }
  /// Whether survey() reads the values.
  [[nodiscard]] virtual bool surveys() const noexcept = 0;
  /// Called before pick(), with all values that pick() will get in chunks.
  virtual void survey(Chunk values, const StepContext& context) = 0;
  /// Appends the kept entries of `chunk`, a part of the surveyed values; indices count from the start of the chunk.
  /// Depends on nothing but its arguments and survey().
  virtual void pick(Chunk chunk, SparseVector& out) = 0;
  /// Forgets all that a later survey() would not replace.
  virtual void reset() {}

 private:
  double share_;
};

/// How ratio · count is rounded to a number of values, which is at least one: down for whole tensors, to nearest for
/// chunks, which would lose half an entry each otherwise.
enum class KeptCount { down, nearest };

/// The values of largest magnitude, exactly.
class TopKSelection : public Selection {
 public:
  TopKSelection(double ratio, KeptCount rounding) noexcept : Selection(ratio), rounding_(rounding) {}

  [[nodiscard]] bool surveys() const noexcept override { return true; }
  void survey(Chunk values, const StepContext&) override {
    first_ = values.offset;
    selector_.choose(values.floats(), number_of(values.count));
  }
  void pick(Chunk chunk, SparseVector& out) override { selector_.pick(chunk.floats(), chunk.offset - first_, out); }
  void reset() override { selector_.reset(); }
  /// How many of `count` values are kept.
  [[nodiscard]] std::size_t number_of(std::size_t count) const noexcept {
    const double kept = share() * static_cast<double>(count);
    const double k = rounding_ == KeptCount::down ? std::floor(kept) : std::round(kept);
    return std::max<std::size_t>(1, static_cast<std::size_t>(k));
  }
  /// The smallest magnitude that is kept.
  [[nodiscard]] float smallest() const noexcept { return selector_.smallest(); }

 private:
  KeptCount rounding_;
  std::size_t first_ = 0;  ///< the first element that was surveyed
  TopKSelector selector_;
};

}  // namespace gossamer
