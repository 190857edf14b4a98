#pragma once

#include <cstdint>
#include <map>

#include "lib/engine/call.hpp"

namespace gossamer {

/// Lets calls go one after the other, by their numbers from 0 on. For the driving thread.
class Turns {
 public:
  /// Returns when pass() has been called for all numbers before.
  Task take(Call& call, std::uint64_t number);
  void pass();
  [[nodiscard]] std::uint64_t now() const noexcept { return now_; }

 private:
  std::uint64_t now_ = 0;
  std::map<std::uint64_t, Signal*> waiting_;
};

}  // namespace gossamer
