// Functions on tensors in which no other rank takes part.
#include <algorithm>
#include <cmath>

#include "lib/api/guard.hpp"
#include "lib/checkpoint/format.hpp"
#include "lib/checkpoint/load.hpp"
#include "lib/checkpoint/save.hpp"
#include "lib/outer/fragments.hpp"

using namespace gossamer;

namespace {

void set_residual(Tensor& tensor, std::span<const float> values) {
  tensor.expect_allowed(Refused::set_residual);
  const auto wrong = std::ranges::find_if_not(values, [](float value) { return std::isfinite(value); });
  if (wrong != values.end()) {
    fail(Status::argument, "element ", wrong - values.begin(), " of the residual for '", tensor.name(), "' is ",
         *wrong);
  }
  const StatePart part(tensor);
  part.forget_residual();
  part.place_residual(std::as_bytes(values), 0, false);
}

/// Returns the slot of a tensor whose state is whole.
TensorSlot& committed_slot(goss_tensor* tensor) {
  TensorSlot& slot = slot_of(tensor);
  slot.comm->tensors().expect_idle(slot);
  if (slot.awaits_commit && slot.comm->is_in_step())
    fail(Status::argument, "the mix in place of '", slot.tensor->name(),
         "' ends with the step: call goss_step_end first");
  return slot;
}

}  // namespace

goss_status goss_tensor_residual(goss_tensor* tensor, float* out) {
  return guard([&] {
    Tensor& idle = idle_tensor(tensor);
    const std::size_t count = idle.shape().count();
    if (count == 0) return;
    HostView view;
    const std::span<float> residual(floats_at(view, &required(out, "out"), count), count);
    idle.wait_for_exchange();
    copy_residual(idle, residual);
    if (const Fragments* const parts = idle.fragments()) parts->add_residual(residual, StatePart(idle).elements.offset);
    view.write_back();
  });
}

goss_status goss_tensor_set_residual(goss_tensor* tensor, const float* residual) {
  return guard([&] {
    Tensor& idle = idle_tensor(tensor);
    const std::size_t count = idle.shape().count();
    if (count == 0) return;
    HostView view;
    set_residual(idle, {floats_at(view, &required(residual, "residual"), count), count});
  });
}

goss_status goss_tensor_save(goss_tensor* tensor, void* buffer, size_t capacity, size_t* bytes) {
  return guard([&] {
    TensorSlot& slot = committed_slot(tensor);
    required(bytes, "bytes");
    const SavedState state = state_of(*slot.tensor);
    const StateWriter writer(state);
    const std::size_t needed = writer.size();
    if (buffer != nullptr) {
      if (capacity < needed)
        fail(Status::argument, "capacity is ", capacity, " bytes; the state of '", slot.tensor->name(), "' has ",
             needed);
      HostView view;
      writer.write({view.open(buffer, needed), needed});
      view.write_back();
    }
    *bytes = needed;
  });
}

goss_status goss_tensor_load(goss_tensor* tensor, const void* buffer, size_t bytes) {
  return guard([&] {
    TensorSlot& slot = committed_slot(tensor);
    required(static_cast<const std::byte*>(buffer), "buffer");
    HostView view;
    slot.comm->load(slot, {view.open(const_cast<void*>(buffer), bytes), bytes});
  });
}

goss_status goss_tensor_reset(goss_tensor* tensor) {
  return guard([&] { reset_state(*committed_slot(tensor).tensor); });
}

goss_status goss_tensor_second_moments(goss_tensor* tensor, const float* moments) {
  return guard([&] {
    Tensor& idle = idle_tensor(tensor);
    const std::size_t count = idle.shape().count();
    if (count > 0) required(moments, "moments");
    HostView view;
    idle.expect_allowed(Refused::second_moments);
    idle.plan().take_second_moments({floats_at(view, moments, count), count});
  });
}
