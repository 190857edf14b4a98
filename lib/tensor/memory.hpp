#pragma once

#include <cstdint>
#include <vector>

#include "lib/collectives/reduction_plan.hpp"

namespace gossamer {

struct SumTranscript;

/// The calls that a tensor's state has seen. Ranks with different counts must not go on together. A call that a failure
/// has cut short does not count; on ranks where the same call has succeeded, the state is one step ahead.
struct Progress {
  std::uint64_t calls = 0;   ///< all-reduces and broadcasts; numbers the random streams
  std::uint32_t dense = 0;   ///< all-reduces among `calls` that dense_calls= left uncompressed
  std::uint64_t mixes = 0;   ///< calls of mix()
  std::uint64_t rounds = 0;  ///< mixes that made an exchange; numbers the graphs of a changing topology
};

/// Densities that a rank has measured in its calls. Ranks exchange them before every call. They are part of the saved
/// state.
struct Measured {
  float own = 0;          ///< share of the elements that have entries in this rank's contribution; 0: not measured yet
  float sum = 0;          ///< the same for the sum of all contributions
  std::uint32_t age = 0;  ///< calls since the measurement
};

/// Whether a codec sends the values as they are.
[[nodiscard]] inline bool is_uncompressed(TensorCodec& codec) noexcept {
  return codec.stepwise() != nullptr && codec.stepwise()->in_place() != nullptr;
}

/// The state of a tensor's sums that outlives calls.
struct TensorMemory {
  /// Moves the codec out of `choice`.
  TensorMemory(const Shape& shape, CodecChoice& choice, std::span<const Dimension> dimensions)
      : error_feedback(choice.error_feedback), plans(plans_to_take(choice, shape, dimensions)) {
    if (is_uncompressed(codec())) error_feedback = false;
    if (error_feedback) residual.resize(shape.count());
  }

  bool error_feedback;

  /// Each call takes one of these plans. Every plan has a codec object; the first plan's keeps the state.
  std::vector<ReductionPlan> plans;
  std::vector<float> residual;  ///< empty without error feedback
  Measured measured;
  Progress progress;
  SumTranscript* transcript = nullptr;  ///< see Tensor::transcribe()

  [[nodiscard]] TensorCodec& codec() const noexcept { return *plans.front().codec; }
  void reset_codec() const {
    for (const ReductionPlan& plan : plans) plan.codec->reset();
  }
};

}  // namespace gossamer
