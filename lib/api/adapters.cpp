// What adapters to other languages need: their arrays have a type, which they compare with the tensor's.
#include "base/interruption.hpp"
#include "lib/api/guard.hpp"
#include "transport/ucx/loader.hpp"

using namespace gossamer;

int goss_tensor_dtype(const goss_tensor* tensor) {
  if (tensor == nullptr) return -1;
  return static_cast<int>(reinterpret_cast<const TensorSlot*>(tensor)->tensor->shape().dtype);
}

size_t goss_tensor_count(const goss_tensor* tensor) {
  return tensor == nullptr ? 0 : reinterpret_cast<const TensorSlot*>(tensor)->tensor->shape().count();
}

void goss_set_interrupt(goss_interrupt is_asked) {
  set_interruption(is_asked);
}

goss_status goss_set_ucx_fallback(const char* folder) {
  return guard([&] { ucx::set_fallback_folder(&required(folder, "folder")); });
}

goss_status goss_refuse(const char* words) {
  return report(Status::argument, words == nullptr ? "" : words);
}
