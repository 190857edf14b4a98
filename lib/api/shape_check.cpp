// Compares the shape of a binding's array with its tensor.

#include "lib/api/guard.hpp"

using namespace gossamer;

namespace {

using Dims = std::span<const std::size_t>;

/// Returns SIZE_MAX if the product is larger.
std::size_t product_of(Dims dims) noexcept {
  std::size_t product = 1;
  for (const std::size_t dim : dims) {
    if (__builtin_mul_overflow(product, dim, &product)) product = SIZE_MAX;
  }
  return product;
}

/// The elements of a row, if dims of 1 are left out. A vector has 1.
std::size_t row_length(Dims dims) noexcept {
  while (!dims.empty() && dims.front() == 1) dims = dims.subspan(1);
  return dims.empty() ? 1 : product_of(dims.subspan(1));
}

/// A shard may be a single row.
bool have_same_rows(Dims array, Dims tensor) noexcept {
  const std::size_t given = row_length(array);
  const std::size_t wanted = row_length(tensor);
  return given == wanted || given == 1 || wanted == 1 || product_of(array) == wanted;
}

}  // namespace

goss_status goss_tensor_check_shape(goss_tensor* tensor, int ndim, const size_t* dims) {
  return guard([&] {
    TensorSlot& slot = slot_of(tensor);
    if (ndim < 0) fail(Status::argument, "ndim is ", ndim);
    if (ndim > 0) required(dims, "dims");
    const Dims given(dims, static_cast<std::size_t>(ndim));
    const Dims wanted = slot.tensor->shape().dims;
    const std::size_t count = product_of(given);
    const Shards* const shards = slot.tensor->plan().shards();
    const bool is_shard = shards != nullptr && count == shards->of(slot.tensor->team().rank).count;
    if ((is_shard || count == product_of(wanted)) && (count == 0 || have_same_rows(given, wanted))) return;
    fail(Status::argument, "'", slot.tensor->name(), "' has ", product_of(wanted),
         " elements with the row-major dims (", join(wanted), "), but the array has ", count, " with (", join(given),
         "): pass the array for which the tensor was registered");
  });
}
