// A part of libtorch.hpp: notices ranks that train different models.
#ifndef GOSSAMER_LIBTORCH_DRIFT_HPP
#define GOSSAMER_LIBTORCH_DRIFT_HPP

#include <gossamer/gossamer.hpp>
#include <gossamer/libtorch/gradients.hpp>
#include <gossamer/libtorch/parameters.hpp>

#include <c10/util/Exception.h>
#include <torch/csrc/autograd/functions/accumulate_grad.h>
#include <torch/csrc/autograd/graph_task.h>

#include <array>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

namespace goss::detail {

/// Finds trained tensors that differ between the ranks.
///
/// A *stray* is a tensor that gets gradients beside the replica's parameters, and whose values change between steps. A
/// replica does not know the optimiser, so it finds strays in the graph of a backward pass. Only the steps 1, 2, 4, 8
/// and so on are watched.
class DriftWatch {
 public:
  explicit DriftWatch(const std::vector<Named>& parameters) {
    for (const Named& each : parameters) parameters_.push_back(each.tensor);
    watch_backward_passes();
  }

  /// Local. Returns whether the step was watched.
  bool end_step() {
    const bool was_watched = is_watched(++steps_);
    if (was_watched) find_strays();
    if (is_watched(steps_ + 1)) watch_backward_passes();
    return was_watched;
  }

  /// Collective. Throws MISMATCH on all ranks if parameters differ that should be alike. One rank warns once if the
  /// strays differ between the ranks.
  void compare(const Comm& comm, bool expects_same_parameters) {
    const std::vector<torch::Tensor> strays = living_strays();
    Extremes extremes;
    if (!strays.empty()) {
      std::uint32_t checksum = 0;
      for (const torch::Tensor& stray : strays) checksum += checksum_of(stray);
      extremes.set(kChecksum, checksum);
      extremes.set(kRankWithStrays, comm.rank());
    }
    if (expects_same_parameters) {
      const auto [norm, sum] = norm_and_sum();
      extremes.set(kNorm, norm);
      extremes.set(kSum, sum);
    }
    comm.allreduce(extremes.values, GOSS_MAX, "identity");

    if (extremes.spread(kChecksum) > 0 && !std::exchange(has_named_strays_, true) &&
        extremes.least(kRankWithStrays) == comm.rank()) {
      TORCH_WARN("gossamer: a tensor of the shape ", strays.front().sizes(),
                 " gets gradients and changes, but is not in this replica, and differs between the ranks. If all ranks "
                 "are to share that tensor, make the replica from the list of tensors that the optimiser has");
    }
    const double allowed = kTolerance * extremes.most(kNorm);
    const bool are_apart = allowed > 0 && (extremes.spread(kNorm) > allowed || extremes.spread(kSum) > allowed);
    if (!are_apart) return;
    throw Error(GOSS_ERR_MISMATCH,
                "the ranks' parameters differ in step " + std::to_string(steps_) +
                    ", and averaged gradients never bring them together. Give all ranks the same optimiser, and call "
                    "reset() after loading weights. The closure of L-BFGS must return average_loss(loss, weight)");
  }

 private:
  static constexpr double kTolerance = 1e-3;  // Relative to the norm, this is more than processors round differently.
  static constexpr std::int64_t kPiece = 1 << 20;  // So many values are doubles at a time.

  enum Quantity : std::size_t { kChecksum, kRankWithStrays, kNorm, kSum, kQuantities };

  /// Each quantity and its negative, so that one maximum gives both extremes. A rank may leave a quantity out.
  struct Extremes {
    Extremes() { values.fill(std::numeric_limits<double>::lowest()); }

    void set(Quantity quantity, double value) {
      if (!std::isfinite(value)) return;
      values[2 * quantity] = value;
      values[2 * quantity + 1] = -value;
    }
    [[nodiscard]] double most(Quantity quantity) const { return values[2 * quantity]; }
    [[nodiscard]] double least(Quantity quantity) const { return -values[2 * quantity + 1]; }
    [[nodiscard]] double spread(Quantity quantity) const {
      return most(quantity) > least(quantity) ? most(quantity) - least(quantity) : 0;
    }

    std::array<double, 2 * kQuantities> values{};
  };

  /// A tensor with gradients that is no parameter. The weak pointer lets the program free an input's memory.
  struct Leaf {
    c10::weak_intrusive_ptr<c10::TensorImpl, c10::UndefinedTensorImpl> tensor;
    std::optional<std::uint32_t> checksum = {};
    bool has_changed = false;
  };

  /// The address and the size of a set of nodes. LibTorch 1.13 has no numbers for backward passes.
  using Graph = std::pair<const void*, std::size_t>;

  static bool is_watched(std::uint64_t step) { return (step & (step - 1)) == 0; }

  static std::uint32_t checksum_of(const torch::Tensor& tensor) {
    const torch::Tensor copy = host_copy(tensor);
    const std::string_view bytes(static_cast<const char*>(copy.data_ptr()), copy.nbytes());
    return static_cast<std::uint32_t>(std::hash<std::string_view>()(bytes));
  }

  void watch_backward_passes() {
    last_graph_ = {};
    for (const torch::Tensor& parameter : parameters_) {
      if (parameter.is_leaf()) hooks_.emplace_back(parameter, [this] { note_leaves(); });
    }
  }

  /// Runs within a backward pass, on any of autograd's threads.
  void note_leaves() {
    const std::lock_guard<std::mutex> lock(mutex_);
    const auto* const nodes = torch::autograd::get_current_graph_task_nodes_in_graph();
    if (nodes == nullptr) return;
    const Graph graph(nodes, nodes->size());
    if (std::exchange(last_graph_, graph) == graph) return;
    std::unordered_set<const void*> known;
    for (const torch::Tensor& parameter : parameters_) known.insert(parameter.unsafeGetTensorImpl());
    for (const torch::autograd::Node* const node : *nodes) {
      const auto* const accumulator = dynamic_cast<const torch::autograd::AccumulateGrad*>(node);
      if (accumulator == nullptr) continue;
      const torch::Tensor& tensor = accumulator->variable;
      if (!tensor.defined() || known.count(tensor.unsafeGetTensorImpl()) > 0) continue;
      leaves_.emplace(tensor.unsafeGetTensorImpl(), Leaf{decltype(Leaf::tensor)(tensor.getIntrusivePtr())});
    }
  }

  void find_strays() {
    hooks_.clear();
    for (auto entry = leaves_.begin(); entry != leaves_.end();) {
      Leaf& leaf = entry->second;
      const torch::Tensor tensor(leaf.tensor.lock());
      if (!tensor.defined()) {
        entry = leaves_.erase(entry);
        continue;
      }
      const std::uint32_t checksum = checksum_of(tensor);
      leaf.has_changed = leaf.has_changed || leaf.checksum.value_or(checksum) != checksum;
      leaf.checksum = checksum;
      ++entry;
    }
  }

  [[nodiscard]] std::vector<torch::Tensor> living_strays() const {
    std::vector<torch::Tensor> strays;
    for (const auto& [address, leaf] : leaves_) {
      torch::Tensor tensor(leaf.tensor.lock());
      if (leaf.has_changed && tensor.defined()) strays.push_back(std::move(tensor));
    }
    return strays;
  }

  [[nodiscard]] std::pair<double, double> norm_and_sum() const {
    double squares = 0;
    double sum = 0;
    for (const torch::Tensor& parameter : parameters_) {
      // Not every GPU of Intel has doubles.
      const torch::Tensor values = as_real(parameter.is_xpu() ? host_copy(parameter) : parameter).reshape({-1});
      torch::Tensor sums = torch::zeros({2}, values.options().dtype(torch::kDouble));
      for (const torch::Tensor& piece : values.split(kPiece)) {
        const torch::Tensor doubles = piece.to(torch::kDouble);
        sums += torch::stack({doubles.square().sum(), doubles.sum()});
      }
      squares += sums[0].item<double>();
      sum += sums[1].item<double>();
    }
    return {std::sqrt(squares), sum};
  }

  std::vector<torch::Tensor> parameters_;
  std::uint64_t steps_ = 0;
  std::mutex mutex_;
  Graph last_graph_;
  std::map<const void*, Leaf> leaves_;
  bool has_named_strays_ = false;
  std::deque<GradientHook> hooks_;
};

}  // namespace goss::detail

#endif
