#pragma once

#include <memory>
#include <vector>

#include "compress/linear_codec.hpp"
#include "lib/collectives/all_reduce.hpp"
#include "lib/plan/sum_ranks.hpp"

namespace gossamer {

/// Makes the sums that a LinearCodec asks for: an all-reduce for each of its small vectors.
class VectorExchange final : public VectorSums {
 public:
  /// `keeps_parts`: whether own_part() is needed.
  VectorExchange(const SumRanks& ranks, const Shape& shape, LinearCodec& codec, bool keeps_parts);

  /// Before LinearCodec::run(). `tensor` is for sum_tensor(), `products` for products(). From here until end(), but for
  /// the sums, the codec's time is counted as encoding, and after the first sum as decoding.
  void begin(Call& call, std::span<float> tensor, TensorProducts* products = nullptr) noexcept;
  /// Appends the sums of vectors to `sums`; null: does not.
  void transcribe(std::vector<std::vector<float>>* sums) noexcept { transcript_ = sums; }
  /// Does work on the whole tensor, see Call::compute(). The time in which the work waits does not count.
  Task compute(FunctionRef<void()> work);
  void end() noexcept { pause(); }
  /// Whether the call under way has summed the tensor itself.
  [[nodiscard]] bool tensor_summed() const noexcept { return tensor_summed_; }
  [[nodiscard]] std::size_t memory_bytes() const noexcept;

  // For the codec, and only between begin() and end().
  [[nodiscard]] CoroutineHome& home() noexcept override { return *call_; }
  Task sum(std::size_t index, Fill fill) override;
  Task sum_tensor() override;
  [[nodiscard]] std::span<const float> result() const noexcept override { return result_; }
  [[nodiscard]] std::span<const float> own_part() noexcept override {
    return std::span(own_).first(own_.empty() ? 0 : result_.size());
  }
  [[nodiscard]] TensorProducts* products() noexcept override { return products_; }

 private:
  struct Vector {
    std::vector<float> values;
    std::unique_ptr<TensorCodec> wire;
    std::unique_ptr<AllReduce> all_reduce;
  };

  /// The codec works from now on, and `seconds` counts its time until pause().
  void resume(double& seconds) noexcept;
  void pause() noexcept { *spent_ += seconds_since(since_); }

  std::vector<Vector> vectors_;
  std::unique_ptr<TensorCodec> identity_;   // null unless the codec may sum the tensor itself
  std::unique_ptr<AllReduce> all_tensors_;  // null unless the codec may sum the tensor itself
  std::vector<float> own_;                  // this rank's part of the last sum; empty if nobody needs it
  std::vector<float> dropped_;              // the part of own_ that the wire codec has dropped; empty: it is exact

  // Of the call under way.
  Call* call_ = nullptr;
  std::span<float> tensor_;
  TensorProducts* products_ = nullptr;
  std::vector<std::vector<float>>* transcript_ = nullptr;
  std::span<const float> result_;
  bool tensor_summed_ = false;
  double* spent_ = nullptr;  // the total to which the codec's working time is added
  Clock::time_point since_;  // when the codec went on working
};

}  // namespace gossamer
