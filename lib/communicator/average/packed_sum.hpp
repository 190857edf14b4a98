#pragma once

#include <memory>
#include <span>
#include <vector>

#include "lib/communicator/average/listed_tensor.hpp"

namespace gossamer {

/// One all-reduce for the short tensors of an Average that have the same codec, so that they share messages.
///
/// Each tensor begins a block of the codec, and so keeps scales of its own. It lends its residual to the sum, and
/// takes it back for any other use. So saved states do not depend on which tensors travel together.
class PackedSum {
 public:
  /// Brings `sums` up to date for a list whose tensors are open, and marks the tensors that they take. All ranks whose
  /// data are in host memory come to the same result.
  static void lay_out(std::span<ListedTensor> list, std::vector<PackedSum>& sums);

  /// A single tensor of its codec travels alone, and leaves the sum empty.
  [[nodiscard]] bool is_empty() const noexcept { return parts_.empty(); }
  /// Takes the place of the tensors' own all-reduces, for a request that is_agreed.
  Task run(SumRequest request);

  [[nodiscard]] std::size_t memory_bytes() const noexcept {
    return plan_ ? values_.bytes().size() + plan_->memory_bytes() : 0;
  }
  [[nodiscard]] CoroutineHome& home() noexcept { return plan_->home(); }

 private:
  struct Part {
    ListedTensor* tensor;
    std::size_t offset;
  };

  void allocate();
  void pack();
  void unpack();
  [[nodiscard]] std::span<float> values() const noexcept;

  std::vector<Part> parts_;  // They belong to the call under way.
  std::size_t count_ = 0;    // of the values, with the zeros between the tensors
  Buffer values_;
  std::shared_ptr<Plan> plan_;  // The tensors own it, too, while it has their residuals.
  std::uint64_t layout_ = 0;    // This is a hash of the parts for which the plan was made.
};

}  // namespace gossamer
