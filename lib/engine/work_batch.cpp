#include "lib/engine/work_batch.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/threads.hpp"

namespace gossamer {

bool WorkBatch::has_enough() const noexcept {
  constexpr std::size_t kCallsOfAThread = 4;
  return calls_ >= std::min(kCallsOfAThread * threads_, lists_.size());
}

void WorkBatch::add(Work& work) noexcept {
  for (List& list : std::span(lists_).first(calls_)) {
    if (&list.first->call_ != &work.call_) continue;
    std::exchange(list.last, &work)->next_ = &work;
    list.values += work.values_;
    return;
  }
  lists_[calls_++] = {&work, &work, work.values_};
}

void WorkBatch::run() {
  auto taken = lists_;
  const std::span<List> lists = std::span(taken).first(std::exchange(calls_, 0));
  // The longest work begins first, so that the threads end together.
  std::ranges::sort(lists, std::greater(), &List::values);
  share_work(lists.size(), [&](std::size_t i) {
    for (Work* work = lists[i].first; work != nullptr; work = work->next_) {
      try {
        work->work_();
      } catch (...) {
        work->error_ = std::current_exception();
      }
    }
  });
  for (const List& list : lists) {
    for (Work* work = list.first; work != nullptr;) std::exchange(work, work->next_)->waiter_.resume();
  }
}

}  // namespace gossamer
