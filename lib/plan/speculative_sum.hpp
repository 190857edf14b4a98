#pragma once

#include <array>

#include "lib/engine/buffer.hpp"
#include "lib/engine/call.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// A sum that begins before the ranks have compared their calls, with a copy of all that it changes, so that it can be
/// undone. For the driving thread.
class SpeculativeSum {
 public:
  /// The size of the copy.
  static std::size_t bytes_for(Bytes data, const TensorState& state) noexcept;

  /// Copies the data, the residual and the codec's state.
  SpeculativeSum(Call& call, MutableBytes data, TensorState& state);
  ~SpeculativeSum() { drop_copy(); }
  SpeculativeSum(const SpeculativeSum&) = delete;
  SpeculativeSum& operator=(const SpeculativeSum&) = delete;

  /// Afterwards keep() or undo() must be awaited.
  void start(Task sum);
  /// Waits for the sum.
  Task keep();
  /// Waits for the sum, and puts back what was copied. Throws the sum's failure, unless that is about its values.
  Task undo();
  [[nodiscard]] CoroutineHome& home() const noexcept { return call_; }

 private:
  void drop_copy() noexcept;

  Call& call_;
  std::array<MutableBytes, 3> parts_;
  Buffer copy_;
  Task sum_;
};

}  // namespace gossamer
