#include "lib/engine/work_batch.hpp"

#include <algorithm>
#include <utility>

#include "base/threads.hpp"

namespace gossamer {

WorkBatch::WorkBatch(std::size_t threads) : threads_(threads) {
  constexpr std::size_t kUsualCalls = 1024;  // Up to so many calls, a batch allocates nothing.
  if (threads == 1) return;
  lists_.reserve(kUsualCalls);
  running_.reserve(kUsualCalls);
}

bool WorkBatch::has_enough() const noexcept {
  constexpr std::size_t kCallsOfAThread = 4;
  return lists_.size() >= kCallsOfAThread * threads_;
}

void WorkBatch::add(Work& work) {
  for (List& list : lists_) {
    if (&list.first->call_ != &work.call_) continue;
    std::exchange(list.last, &work)->next_ = &work;
    list.values += work.values_;
    return;
  }
  lists_.push_back({&work, &work, work.values_});
}

void WorkBatch::run() {
  running_.clear();
  running_.swap(lists_);
  // The longest work begins first, so that the threads end together.
  std::ranges::sort(running_, std::greater(), &List::values);
  share_work(running_.size(), [&](std::size_t i) {
    for (Work* work = running_[i].first; work != nullptr; work = work->next_) {
      try {
        work->work_();
      } catch (...) {
        work->error_ = std::current_exception();
      }
    }
  });
  for (const List& list : running_) {
    for (Work* work = list.first; work != nullptr;) std::exchange(work, work->next_)->waiter_.resume();
  }
}

}  // namespace gossamer
