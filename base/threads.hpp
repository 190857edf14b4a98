#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <numeric>

#include "base/function_ref.hpp"

namespace gossamer {

/// Threads of this process that share the work on large arrays. They exist as long as an object of this class does.
class Threads {
 public:
  /// Has `count` threads work from now on, the caller's included, unless another object wants more.
  explicit Threads(std::size_t count);
  ~Threads();
  Threads(Threads&&) = delete;

 private:
  std::size_t count_;
};

/// Calls work(i) for all i below `count`, on several threads if there are any free, and returns when all have ended.
/// What `work` computes must not depend on who calls it, and in which order. When a call throws, those that
/// have not begun are left out, and the exception is thrown here. `work` may share out work itself. A caller that waits
/// may help with later work of other callers, so work must not wait for a lock.
void share_work(std::size_t count, FunctionRef<void(std::size_t i)> work);

/// Calls work(first, size) for ranges that together are [0, total). All but the last have `piece` elements, whatever
/// the number of threads.
template <typename Work>
void in_pieces(std::size_t total, std::size_t piece, const Work& work) {
  if (total <= piece) return work(std::size_t{0}, total);
  share_work((total + piece - 1) / piece, [&](std::size_t i) {
    const std::size_t first = i * piece;
    work(first, total - first < piece ? total - first : piece);
  });
}

/// Like in_pieces(), and returns whether all calls have returned true.
template <typename Work>
bool all_pieces(std::size_t total, std::size_t piece, const Work& work) {
  // Order of memory: share_work() puts all stores to this flag before its return.
  std::atomic<bool> all{true};
  in_pieces(total, piece, [&](std::size_t first, std::size_t size) {
    if (!work(first, size)) all = false;
  });
  return all;
}

/// Calls look(first, size) for ranges that together are [0, total), and returns the results combined in their order.
/// The ranges begin at multiples of `piece` and depend on `total` alone: the number of threads changes no bit of a sum.
template <typename Look, typename Combine>
auto fold_pieces(std::size_t total, std::size_t piece, const Look& look, const Combine& combine) {
  if (total <= piece) return look(std::size_t{0}, total);
  constexpr std::size_t kMost = 64;
  const std::size_t size = ((total - 1) / (kMost * piece) + 1) * piece;
  std::array<decltype(look(total, total)), kMost> found{};
  in_pieces(total, size, [&](std::size_t first, std::size_t count) { found[first / size] = look(first, count); });
  const auto end = found.begin() + static_cast<std::ptrdiff_t>((total - 1) / size + 1);
  return std::accumulate(found.begin() + 1, end, found[0], combine);
}

}  // namespace gossamer
