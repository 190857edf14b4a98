#pragma once

#include <deque>
#include <utility>

namespace gossamer {

/// Objects that are used again, so that nothing is allocated once their number stops growing. It grows by kGrowth
/// objects at a time. The objects never move, and their field `next` links the unused ones.
template <typename Object, int kGrowth = 1>
class FreeList {
 public:
  Object& take() {
    if (unused_ == nullptr) {
      for (int i = 0; i < kGrowth; ++i) give_back(all_.emplace_back());
    }
    Object& object = *unused_;
    unused_ = std::exchange(object.next, nullptr);
    return object;
  }
  /// The object keeps its other fields.
  void give_back(Object& object) noexcept { object.next = std::exchange(unused_, &object); }
  /// The objects in use and the unused ones.
  [[nodiscard]] std::deque<Object>& all() noexcept { return all_; }

 private:
  std::deque<Object> all_;
  Object* unused_ = nullptr;
};

}  // namespace gossamer
