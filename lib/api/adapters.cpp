// What adapters to other languages need: their arrays have a type, which they compare with the tensor's.
#include "base/interruption.hpp"
#include "compress/kernels/fingerprint.hpp"
#include "lib/api/guard.hpp"
#include "lib/outer/rounding.hpp"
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

goss_status goss_fingerprint(const void* words, size_t count, size_t word_bytes, int64_t* fingerprint) {
  return guard([&] {
    if (word_bytes != 1 && word_bytes != 2 && word_bytes != 4)
      fail(Status::argument, "word_bytes is ", word_bytes, ", and must be 1, 2 or 4");
    const auto* const bytes = static_cast<const std::byte*>(words);
    if (count > 0) required(bytes, "words");
    required(fingerprint, "fingerprint") =
        static_cast<std::int64_t>(kernels::fingerprint({bytes, count * word_bytes}, word_bytes));
  });
}

goss_status goss_are_rounded(const float* values, const void* halves, size_t count, goss_dtype dtype, int* are) {
  return guard([&] {
    const DType half = dtype_of(dtype);
    if (size_of(half) != 2) fail(Status::argument, "dtype is ", name_of(half), ", and must be float16 or bfloat16");
    const auto* const bytes = static_cast<const std::byte*>(halves);
    if (count > 0) {
      required(values, "values");
      required(bytes, "halves");
    }
    required(are, "are") = are_rounded(half, {values, count}, {bytes, 2 * count}) ? 1 : 0;
  });
}

goss_status goss_refuse(const char* words) {
  return report(Status::argument, words == nullptr ? "" : words);
}
