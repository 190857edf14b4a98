// Functions on tensors and codecs in which no other rank takes part.
#include "lib/api/codec_apply.hpp"
#include "lib/api/guard.hpp"
#include "lib/tensor/fragments.hpp"

using namespace gossamer;

namespace {

/// Host memory with the `count` floats at `data`.
float* floats_at(HostView& view, const float* data, std::size_t count) {
  return reinterpret_cast<float*>(view.open(const_cast<float*>(data), count * sizeof(float)));
}

}  // namespace

goss_status goss_tensor_residual(goss_tensor* tensor, float* out) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->expect_idle(slot);
    const std::size_t count = slot.tensor->shape().count();
    if (count == 0) return;
    HostView view;
    const std::span<float> residual(floats_at(view, &required(out, "out"), count), count);
    slot.tensor->wait_for_exchange();
    slot.tensor->copy_residual(residual);
    if (const Fragments* const parts = slot.tensor->fragments())
      parts->add_residual(residual, slot.tensor->saved().first);
    view.write_back();
  });
}

goss_status goss_tensor_set_residual(goss_tensor* tensor, const float* residual) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->expect_idle(slot);
    const std::size_t count = slot.tensor->shape().count();
    if (count == 0) return;
    HostView view;
    slot.tensor->set_residual({floats_at(view, &required(residual, "residual"), count), count});
  });
}

goss_status goss_tensor_save(goss_tensor* tensor, void* buffer, size_t capacity, size_t* bytes) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    required(bytes, "bytes");
    slot.comm->expect_idle(slot);
    const std::size_t needed = slot.tensor->saved_bytes();
    if (buffer != nullptr) {
      if (capacity < needed)
        fail(Status::argument, "capacity is ", capacity, " bytes; the state of '", slot.tensor->name(), "' has ",
             needed);
      HostView view;
      slot.tensor->save({view.open(buffer, needed), needed});
      view.write_back();
    }
    *bytes = needed;
  });
}

goss_status goss_tensor_load(goss_tensor* tensor, const void* buffer, size_t bytes) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    required(static_cast<const std::byte*>(buffer), "buffer");
    HostView view;
    slot.comm->load(slot, {view.open(const_cast<void*>(buffer), bytes), bytes});
  });
}

goss_status goss_tensor_reset(goss_tensor* tensor) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->expect_idle(slot);
    slot.tensor->reset();
  });
}

goss_status goss_tensor_second_moments(goss_tensor* tensor, const float* moments) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    slot.comm->expect_idle(slot);
    const std::size_t count = slot.tensor->shape().count();
    if (count > 0) required(moments, "moments");
    HostView view;
    slot.tensor->take_second_moments({floats_at(view, moments, count), count});
  });
}

goss_status goss_codec_apply(const char* codec, const float* in, float* out, int ndim, const size_t* dims,
                             uint64_t seed, size_t* payload_bytes) {
  return guard([&] {
    const Shape shape = shape_of(GOSS_FLOAT32, ndim, dims);
    const std::size_t count = shape.count();
    if (count > 0) {
      required(in, "in");
      required(out, "out");
    }
    HostView input;
    HostView output;
    const std::span<const float> values(floats_at(input, in, count), count);
    const std::span<float> result(floats_at(output, out, count), count);
    const std::size_t bytes = apply_codec(&required(codec, "codec"), values, result, shape, seed);
    output.write_back();
    required(payload_bytes, "payload_bytes") = bytes;
  });
}
