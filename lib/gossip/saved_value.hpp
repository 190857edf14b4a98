#pragma once

#include <cstring>
#include <span>
#include <type_traits>

namespace gossamer {

/// A value of any plain type that is stored in floats.
template <typename T>
class SavedValue {
 public:
  static_assert(std::is_trivially_copyable_v<T>);
  /// How many floats the value takes.
  static constexpr std::size_t kFloats = (sizeof(T) + sizeof(float) - 1) / sizeof(float);

  /// `memory`: kFloats floats that outlive this object and stay where they are.
  explicit SavedValue(std::span<float> memory) noexcept : memory_(memory) {}
  [[nodiscard]] T get() const noexcept {
    T value;
    std::memcpy(static_cast<void*>(&value), memory_.data(), sizeof(T));
    return value;
  }
  void set(const T& value) noexcept { std::memcpy(memory_.data(), &value, sizeof(T)); }

 private:
  std::span<float> memory_;
};

}  // namespace gossamer
