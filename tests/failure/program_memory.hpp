#pragma once

#include <sys/mman.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <stdexcept>
#include <utility>

#include "base/sentence.hpp"

namespace gossamer::failure {

/// Floats in pages of their own. After free() whoever reads or writes them ends the process, and nobody else gets their
/// addresses.
class ProgramMemory {
 public:
  ProgramMemory(std::size_t count, float value) : bytes_(std::max<std::size_t>(count, 1) * sizeof(float)) {
    void* const pages = mmap(nullptr, bytes_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (pages == MAP_FAILED)
      throw std::runtime_error(sentence("cannot map ", bytes_, " bytes: ", std::strerror(errno)));
    data_ = static_cast<float*>(pages);
    std::fill_n(data_, count, value);
  }
  ProgramMemory(ProgramMemory&& other) noexcept
      : data_(std::exchange(other.data_, nullptr)), bytes_(std::exchange(other.bytes_, 0)) {}
  ProgramMemory& operator=(ProgramMemory&&) = delete;
  ~ProgramMemory() { free(); }

  [[nodiscard]] float* data() const noexcept { return data_; }
  void free() const noexcept {
    if (data_ != nullptr) mprotect(data_, bytes_, PROT_NONE);
  }

 private:
  float* data_ = nullptr;
  std::size_t bytes_ = 0;
};

}  // namespace gossamer::failure
