#include "lib/collectives/all_reduce.hpp"
#include "lib/device/device_memory.hpp"
#include "lib/plan/device/device_digits.hpp"
#include "lib/plan/device/device_method.hpp"
#include "lib/plan/device/device_selection.hpp"

namespace gossamer {
namespace {

/// Every step between neighbours has its work done on the device; only payloads travel through host memory.
class DeviceSteps final : public DeviceMethod {
 public:
  DeviceSteps(const SumRanks& ranks, const AllReducePlan& plan, const DeviceWork& work)
      : exact_(plan.codec.in_place() != nullptr),
        divides_first_(!exact_ || plan.element_bytes == 2),
        nonfinite_is_error_(ranks.team.config.nonfinite_is_error),
        messages_(work.engine.memory(), std::make_unique<PinnedBuffer>(plan.slot_bytes, work.place)),
        slots_(messages_.bytes()) {
    if (IntegerSum* const integers = plan.codec.sends_digits()) {
      digits_ = std::make_unique<DeviceDigits>(work, ranks, *integers, plan.partition.count);
    } else if (SendsLargest* const largest = plan.codec.sends_largest()) {
      selection_ = std::make_unique<DeviceSelection>(work, *largest, plan.partition.count);
    }
    const auto make = [&](Slots& slots) {
      Codec& codec = plan.codec;
      if (digits_)
        return make_device_digit_reducer(work, *codec.sends_digits(), digits_->digits(), plan.reducer, slots);
      if (selection_) return make_device_merge_reducer(work, *codec.mergeable(), plan.reducer, slots);
      if (plan.element_bytes == 2) return make_device_halves_reducer(work, *codec.in_place(), plan.dtype, plan.longest);
      return make_device_reducer(work, *codec.device_format(), plan.longest, plan.framed);
    };
    all_reduce_ = std::make_unique<AllReduce>(work.engine, plan, &slots_, make);
  }

  Task run(Call& call, cuda::Values values, float mean, StepContext context) override {
    Operands operands;
    operands.data = reinterpret_cast<std::byte*>(values.data);
    operands.residual = values.residual;
    operands.feedback = context.feedback;
    if (divides_first_) {
      operands.input_scale = mean;
    } else {
      operands.result_scale = mean;
    }
    operands.check_finite = !exact_ || nonfinite_is_error_;
    if (digits_) co_await digits_->run(call, values, mean, context);
    if (selection_) co_await selection_->run(call, values, mean);
    co_await all_reduce_->run(call, operands);
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override { return messages_.bytes().size(); }

 private:
  bool exact_;               // the codec sends the values themselves
  bool divides_first_;       // since sums of few bits may overflow
  bool nonfinite_is_error_;  // in exact sums; lossy codecs know no other way
  MessageBuffer messages_;
  Slots slots_;
  // The next two fields are both null if every step encodes values on the device.
  std::unique_ptr<DeviceDigits> digits_;
  std::unique_ptr<DeviceSelection> selection_;
  std::unique_ptr<AllReduce> all_reduce_;
};

}  // namespace

std::unique_ptr<DeviceMethod> make_device_steps(const SumRanks& ranks, const Shape& shape, Codec& codec,
                                                const DeviceWork& work) {
  const AllReducePlan plan(ranks.dimensions_for(codec, shape.count()), codec, shape,
                           {.message_bytes = ranks.message_bytes_for(codec),
                            .on_device = true,
                            .saves_memory = ranks.team.shortcuts.are_far()});
  return std::make_unique<DeviceSteps>(ranks, plan, work);
}

}  // namespace gossamer
