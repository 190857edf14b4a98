#pragma once

#include <optional>
#include <vector>

#include "lib/communicator/average/packed_sum.hpp"
#include "lib/communicator/average/weighted_bucket.hpp"
#include "lib/communicator/communicator.hpp"

namespace gossamer {

/// Makes the calls of goss_average and goss_allreduce_arrays whose lists begin with one tensor, one call at a time.
///
/// A call begins as an all-reduce without a tensor. Its header describes the whole list, and has the weight and the
/// loss beside it. Its data are the *bucket*: the small uncompressed tensors times the weight. Afterwards each rank
/// knows the sum of the weights, scales the other tensors by its share, and all-reduces them side by side: the short
/// compressed ones in a PackedSum, and the rest by their own plans.
class Average : public CoroutineHome {
 public:
  explicit Average(Communicator& comm) noexcept : comm_(comm) {}

  /// Returns the coroutine of a call. The first tensor's call has begun, and this function begins those of the others.
  /// Throws if the call cannot be started, and then the other ranks hear nothing of it.
  Task start(const AverageList& list);
  /// To be called when the coroutine has ended. Calls end_call() for each tensor but the first.
  void end(FunctionRef<void(TensorSlot&)> end_call);
  /// Makes a whole call with an empty list, and blocks.
  void make_without_tensors(const AverageList& list);

  /// Whether all ranks have refused the last call, and nothing has changed.
  [[nodiscard]] bool was_refused() const noexcept { return was_refused_; }
  /// The samples of all ranks in the last call that has succeeded.
  [[nodiscard]] Samples total() const noexcept { return {findings_.total, findings_.loss}; }
  /// The bytes of the packed sums.
  [[nodiscard]] std::size_t memory_bytes() const noexcept;
  /// Frees all that refers to the team.
  void forget_team() noexcept { packed_.clear(); }

 private:
  /// A tensor of a list, as the ranks compare it.
  struct Item {
    std::uint32_t id = 0;
    std::uint32_t step = 0;
  };
  /// What the headers and notes of all ranks say.
  struct Findings {
    double total = 0;
    double loss = 0;
    bool are_alike = true;  // All weights are the same.
    bool lists_differ = false;
    bool needs_headers = false;
    bool has_loaded = false;
    bool may_overflow = false;  // A rank has left its values out of the bucket.
    int nonfinite = -1;         // This rank has NaN or Inf, in the tensor with the next id.
    std::uint32_t nonfinite_id = 0;
  };

  void take_tensors(const AverageList& list);
  void describe_call();
  void lay_out_packed_sums();
  void make_title();
  [[nodiscard]] const std::optional<ArrayPlace>& first_array() const noexcept {
    return list_.empty() ? announced_.front().array : list_.front().slot().array;
  }
  void note_mistake(AverageNote::Mistake mistake, const TensorSlot& culprit, Status status);
  Task run();
  Task sum_bucket(bool& is_finite);
  void read_notes();
  void take_bucket();
  Task sum_each(bool skips_small);
  [[noreturn]] void refuse(Status status, const std::string& why);
  void refuse_mistake(const CallHeader& header, const AverageNote& note);
  [[nodiscard]] Magnitude measure() const;
  [[nodiscard]] std::optional<Error> judge_values() const;
  Task refuse_values(Error error);
  Task refuse_lists();
  [[nodiscard]] std::string_view function() const noexcept {
    return of_arrays_ ? "goss_allreduce_arrays" : "goss_average";
  }
  [[nodiscard]] Plan& plan() const noexcept { return carrier_->tensor->plan(); }

  Communicator& comm_;
  WeightedBucket bucket_;
  std::vector<PackedSum> packed_;
  std::string title_;  // Errors of the first all-reduce have these words.

  // The next fields belong to the call under way.
  std::vector<ListedTensor> list_;  // No tensor is here twice.
  std::vector<Item> items_;         // These describe the list.
  std::span<const Registration> announced_;
  std::span<const int> places_;  // See AverageList.
  bool of_arrays_ = false;
  double* total_ = nullptr;
  double* loss_ = nullptr;
  TensorSlot* carrier_ = nullptr;  // This slot makes the all-reduce without a tensor.
  std::uint64_t number_ = 0;       // See SumRequest.
  CallHeader header_;
  AverageNote note_;
  std::string reason_;  // This rank cannot use its data for this reason.
  Findings findings_;
  Traffic unshared_;  // No tensor has counted this part of the first all-reduce.
  std::vector<Task> sums_;
  bool was_refused_ = false;
  bool has_succeeded_ = false;
};

}  // namespace gossamer
