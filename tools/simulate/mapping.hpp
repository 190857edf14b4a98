#pragma once

#include <cstddef>

#include "base/bytes.hpp"

namespace gossamer::simulation {

/// Owns a range of addresses. Only the pages that are used take memory.
class Mapping {
 public:
  /// Throws `memory`.
  explicit Mapping(std::size_t bytes);
  ~Mapping();
  Mapping(Mapping&&) = delete;

  [[nodiscard]] MutableBytes bytes() const noexcept { return bytes_; }

 private:
  MutableBytes bytes_;
};

/// The memory that this process uses now. Returns 0 if the system does not tell.
double resident_bytes();

}  // namespace gossamer::simulation
