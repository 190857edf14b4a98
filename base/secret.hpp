#pragma once

#include <array>
#include <cstddef>

namespace gossamer {

/// What the processes of a job know, and others do not: the key of their connections by TLS. See secret_from().
class Secret {
 public:
  using Key = std::array<std::byte, 32>;

  /// No secret: connections are plain TCP.
  Secret() = default;
  explicit Secret(const Key& key) noexcept : is_set_(true), key_(key) {}

  [[nodiscard]] bool is_set() const noexcept { return is_set_; }
  [[nodiscard]] const Key& key() const noexcept { return key_; }

 private:
  bool is_set_ = false;
  Key key_{};
};

}  // namespace gossamer
