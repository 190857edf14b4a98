#pragma once

#include <memory>
#include <vector>

#include "lib/collectives/device_reducer.hpp"
#include "lib/device/device_memory.hpp"
#include "lib/plan/sums/maxima_exchange.hpp"

namespace gossamer {

/// Rounds a tensor's values to the digits of an IntegerSum on the device.
class DeviceDigits {
 public:
  /// `count`: elements of the tensor.
  DeviceDigits(const DeviceWork& work, const SumRanks& ranks, IntegerSum& codec, std::size_t count);

  /// The values become scale · (values + residual), and then, if there is a residual, what is not sent.
  Task run(Call& call, cuda::Values values, float scale, StepContext context);
  /// Of the last run, one for each element, in host memory.
  [[nodiscard]] std::span<const std::uint8_t> digits() const noexcept {
    return {reinterpret_cast<const std::uint8_t*>(digits_.bytes().data()), count_};
  }

 private:
  void take_moments();

  const DeviceKernels& kernels_;
  IntegerSum& codec_;
  std::size_t count_;
  std::size_t tile_;                        // values that the device adds up together
  std::vector<kernels::Moments> moments_;   // of each block
  std::unique_ptr<MaximaExchange> maxima_;  // null unless the codec has maxima
  DeviceStream stream_;
  PinnedBuffer tiles_;  // TileSums of each tile
  PinnedBuffer units_;  // of each block
  PinnedBuffer digits_;
  DeviceBuffer tiles_on_device_;
  DeviceBuffer units_on_device_;
  DeviceBuffer digits_on_device_;
  StreamSignal work_;
};

}  // namespace gossamer
