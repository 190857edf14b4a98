#pragma once

#include <optional>
#include <span>

#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// The part of a TensorState that belongs to one tensor. A tensor that travels alone has all of its plan's state. A
/// tensor in a bucket has the residual of its own elements, and the bucket's first tensor also has the memory of the
/// codec.
struct StatePart {
  /// Seals the tensor's bucket, and moves the residual to host memory. The part is valid until the next call.
  explicit StatePart(Tensor& tensor);

  /// The tensor's elements have no residual afterwards.
  void forget_residual() const;
  /// Like forget_residual(), for a caller that overwrites all of `residual` next.
  void forget_carried() const;
  /// See Residual::place(). The floats begin at the tensor's element `first`.
  void place_residual(Bytes floats, std::size_t first, bool adds) const {
    state.is_edited = true;
    summed.plan().residual().place(floats, elements.offset + first, adds);
  }

  Tensor& summed;  ///< The tensor itself, or its bucket's vector.
  TensorState& state;
  ElementRange elements;              ///< The tensor's elements in `summed`.
  std::optional<ElementRange> share;  ///< The tensor's elements to which `residual` belongs; empty for all of them.
  std::span<float> residual;
  bool owns_codec = true;
  Tensor* mixed;  ///< Its gossip is saved with the tensor. A bucket's first tensor has the gossip of the vector.
};

/// Forgets what the tensor's all-reduces remember of past gradients: the residual, and on all ranks the codec's memory.
/// One rank alone may call this function.
void forget_gradients(Tensor& tensor);

// The next functions do not seal a bucket, which has no residual before its first call.

/// Writes a value for each element: what the tensor's all-reduces have kept or carry.
void copy_residual(Tensor& tensor, std::span<float> out);
double residual_norm(Tensor& tensor);

}  // namespace gossamer
