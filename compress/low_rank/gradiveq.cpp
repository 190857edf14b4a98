#include <algorithm>
#include <array>
#include <vector>

#include "compress/linear_codec.hpp"
#include "compress/low_rank/matrix_options.hpp"
#include "compress/low_rank/orthonormal.hpp"
#include "compress/low_rank/subspace.hpp"
#include "compress/low_rank/thin_products.hpp"
#include "compress/wire.hpp"

namespace gossamer {
namespace {

// Slices that the basis is taken from, evenly spread: more cost time and change little.
constexpr std::size_t kSample = 16384;

/// How many of the elements [offset, offset + count) lie before `border`.
std::size_t count_before(std::size_t border, std::size_t offset, std::size_t count) noexcept {
  return std::min(count, border - std::min(offset, border));
}

/// GradiVeQ (Yu, Lin, Narra, Li, Li, Kim, Schwing, Annavaram, Avestimehr, "GradiVeQ: vector quantization for
/// bandwidth-efficient gradient aggregation in distributed CNN training", NeurIPS 2018).
///
/// The tensor is divided into slices of K values, the rows of a matrix M. All ranks hold the same K × d matrix U, whose
/// columns are orthonormal. A call sums M U, and its result is (Σ M U) Uᵀ. The first call, and then every `refresh`-th,
/// sums the tensor itself and makes U anew, of the leading principal directions of the sum's slices. Values behind the
/// last whole slice are always summed as they are.
class GradiVeq final : public LinearCodec {
 public:
  struct Settings {
    std::size_t slice;
    std::size_t dims;
    std::int64_t refresh;
    std::string_view wire;
  };

  GradiVeq(std::size_t count, const Settings& settings)
      : sides_{count / settings.slice, settings.slice},
        dims_(std::min(settings.dims, sides_.rows)),
        settings_(settings),
        products_(sides_.rows, sides_.cols, dims_),
        memory_(dims_ * sides_.cols + 1),
        p_(dims_ * sides_.rows),
        rest_(count - sides_.count()) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "gradiveq.1"; }
  [[nodiscard]] std::span<float> state() noexcept override { return memory_; }
  [[nodiscard]] std::vector<std::size_t> vectors() const override { return {p_.size() + rest_.size()}; }
  [[nodiscard]] std::string_view wire() const noexcept override { return settings_.wire; }
  [[nodiscard]] bool sums_tensors() const noexcept override { return true; }

  Task run(VectorSums& ranks, Chunk tensor, StepContext context) override;
  void reconstruct(std::size_t offset, std::span<float> out) const override {
    const std::size_t head = count_before(sides_.count(), offset, out.size());
    products_.outer(products_.left(p_), products_.right(basis()), offset, out.first(head));
    const std::span<float> tail = out.subspan(head);
    if (!tail.empty()) std::copy_n(rest_.data() + (offset + head - sides_.count()), tail.size(), tail.data());
  }
  void subtract_own_part(std::size_t offset, std::span<float> values) const override {
    const std::size_t head = count_before(sides_.count(), offset, values.size());
    products_.subtract_outer(products_.left(own_), products_.right(basis()), offset, values.first(head));
    for (std::size_t i = head; i < values.size(); ++i) values[i] -= own_[p_.size() + offset + i - sides_.count()];
  }

 private:
  void renew_basis(std::span<const float> sum, const StepContext& context);
  [[nodiscard]] std::span<float> basis() noexcept { return std::span(memory_).first(memory_.size() - 1); }
  [[nodiscard]] std::span<const float> basis() const noexcept { return std::span(memory_).first(memory_.size() - 1); }

  low_rank::Sides sides_;  ///< slices by their length
  std::size_t dims_;
  Settings settings_;
  ThinProducts products_;
  LeadingSubspace subspace_;
  /// U, dims × slice; then how many calls are left before one sums the tensor itself: below 1, the next call does.
  std::vector<float> memory_;
  std::vector<float> p_;  ///< dims × slices
  std::vector<float> rest_;
  std::vector<float> own_;  ///< this rank's parts of p_ and rest_
};

Task GradiVeq::run(VectorSums& ranks, Chunk tensor, StepContext context) {
  if (!(memory_.back() >= 1)) {
    co_await ranks.sum_tensor();
    renew_basis(ranks.result(), context);
    co_return;
  }
  products_.set(tensor.floats().data());
  const std::span<const float> rest = tensor.floats().subspan(sides_.count());
  const auto fill = [&](std::size_t offset, std::span<float> out) {
    const std::size_t head = count_before(p_.size(), offset, out.size());
    if (head > 0) products_.times(products_.right(basis()), offset, out.first(head));
    const std::span<float> tail = out.subspan(head);
    if (!tail.empty()) std::ranges::copy(rest.subspan(offset + head - p_.size(), tail.size()), tail.begin());
  };
  co_await ranks.sum(0, fill);
  transpose(ranks.result().first(p_.size()), dims_, p_);
  std::ranges::copy(ranks.result().subspan(p_.size()), rest_.begin());
  memory_.back() -= 1;
  const std::span<const float> own = ranks.own_part();
  own_.resize(own.size());
  if (own.empty()) co_return;
  transpose(own.first(p_.size()), dims_, own_);
  std::ranges::copy(own.subspan(p_.size()), own_.begin() + static_cast<std::ptrdiff_t>(p_.size()));
}

void GradiVeq::renew_basis(std::span<const float> sum, const StepContext& context) {
  const std::size_t step = std::max<std::size_t>(1, sides_.rows / kSample);
  RandomVectors random(context.shared, 0);
  subspace_.find({sum.data(), sides_.rows / step, sides_.cols, step * sides_.cols}, basis(), random);
  memory_.back() = static_cast<float>(settings_.refresh - 1);
}

constexpr std::array kGradiveqKeys = {
    Key{"slice", "64", "values in a slice, 2 to 4096"},
    Key{"dims", "8", "values that are sent for a slice, 1 to `slice`"},
    Key{"refresh", "100", "with refresh=N each Nth call goes uncompressed, and renews the basis. 1 to 1048576"},
    kWireKey,
};

std::unique_ptr<TensorCodec> make_gradiveq(const Options& options, const Shape& shape) {
  GradiVeq::Settings settings{};
  settings.slice = static_cast<std::size_t>(options.integer("slice", 2, 4096));
  settings.dims = static_cast<std::size_t>(options.integer("dims", 1, static_cast<std::int64_t>(settings.slice)));
  settings.refresh = options.integer("refresh", 1, 1 << 20);
  settings.wire = wire_of(options);
  return std::make_unique<GradiVeq>(shape.count(), settings);
}

}  // namespace

CodecEntry gradiveq_entry() noexcept {
  return {.name = "gradiveq",
          .summary = "slices in a shared basis of their principal directions, summed exactly (GradiVeQ)",
          // The residual outside the basis would grow from refresh to refresh, and arrive all at once with the next.
          .error_feedback = false,
          .error = 1,
          .keys = kGradiveqKeys,
          .make = make_gradiveq};
}

}  // namespace gossamer
