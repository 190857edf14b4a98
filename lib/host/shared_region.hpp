#pragma once

#include <cstddef>

#include "base/open_file.hpp"

namespace gossamer {

/// Memory that ranks of one host share. Its file has no name, so that nothing is left when the ranks have ended.
class SharedRegion {
 public:
  /// Makes memory that is zero. Throws `memory`. Other ranks cannot open it where the system forbids memfd_create.
  explicit SharedRegion(std::size_t bytes);
  /// The memory that another rank has made. Throws `unsupported` if this process may not open it.
  SharedRegion(const OpenFile& file, std::size_t bytes);
  ~SharedRegion();
  SharedRegion(SharedRegion&&) = delete;

  /// By which other ranks open the memory, until hide().
  [[nodiscard]] OpenFile file() const noexcept { return OpenFile::of(file_.get()); }
  /// When all ranks have opened the memory. It stays as long as one of them has it.
  void hide() noexcept { file_.reset(); }
  /// This process keeps the memory until it ends.
  void leave() noexcept;
  [[nodiscard]] std::byte* data() const noexcept { return memory_; }

 private:
  void map();

  Fd file_;
  std::size_t bytes_;
  std::byte* memory_ = nullptr;
};

}  // namespace gossamer
