#pragma once

#include "lib/checkpoint/state.hpp"

/// The bytes of goss_tensor_save: a safetensors file, in the format GOSSTSR5 of docs/reference/methods/states.md. They
/// are released data, which every later version opens.
namespace gossamer {

class Tensor;

class StateWriter {
 public:
  /// The state must outlive the writer.
  explicit StateWriter(const SavedState& state);

  /// The size does not depend on the state's counters.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  void write(MutableBytes out) const;

 private:
  std::vector<const SavedState::Array*> arrays_;
  std::string header_;
  std::size_t size_ = 0;
};

/// As errors name a shape: "16 x 20 float32".
[[nodiscard]] std::string in_words(const Shape& shape);

/// Reads a state that is meant for the tensor. The result refers to the bytes. Throws `corrupt` if they are not a whole
/// state, and `mismatch` if that state has another name or shape.
[[nodiscard]] SavedState read_state(Bytes bytes, Tensor& tensor);

}  // namespace gossamer
