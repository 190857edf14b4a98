#pragma once

#include <array>

#include "lib/engine/buffer.hpp"
#include "lib/plan/sums/summation.hpp"

namespace gossamer {

/// A sum that begins before the ranks have compared their calls, with a copy of all that it changes, so that it can be
/// undone. For the driving thread.
class EarlySum {
 public:
  /// Whether the sums of a tensor can be undone; the same on all ranks.
  static bool suits(const World& world, const Summation& sum, const TensorMemory& memory) noexcept;
  /// Of the copy.
  static std::size_t bytes_for(Bytes data, const TensorMemory& memory) noexcept;

  /// Copies the data, the residual and the codec's state.
  EarlySum(Call& call, MutableBytes data, TensorMemory& memory);
  ~EarlySum() { drop_copy(); }
  EarlySum(const EarlySum&) = delete;
  EarlySum& operator=(const EarlySum&) = delete;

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
