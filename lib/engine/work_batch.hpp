#pragma once

#include <coroutine>
#include <cstddef>
#include <exception>
#include <vector>

#include "base/function_ref.hpp"

namespace gossamer {

class Call;

/// Collects the codec work of several calls, so that threads can do that work side by side. The work of one call stays
/// on one thread at a time, and so a codec needs no locks. Only the driving thread uses the batch.
class WorkBatch {
 public:
  /// `co_await` returns when the work is done, and throws the work's error. The work may touch only what belongs to its
  /// call.
  class [[nodiscard]] Work {
   public:
    /// Without a batch the work is done at once. `values` says how long the work takes.
    Work(WorkBatch* batch, const Call& call, std::size_t values, FunctionRef<void()> work) noexcept
        : batch_(batch), call_(call), values_(values), work_(work) {}

    [[nodiscard]] bool await_ready() const noexcept { return batch_ == nullptr; }
    void await_suspend(std::coroutine_handle<> waiter) {
      waiter_ = waiter;
      batch_->add(*this);
    }
    void await_resume() const {
      if (batch_ == nullptr) return work_();
      if (error_) std::rethrow_exception(error_);
    }

   private:
    friend class WorkBatch;

    WorkBatch* batch_;
    const Call& call_;
    std::size_t values_;
    FunctionRef<void()> work_;
    std::coroutine_handle<> waiter_;
    std::exception_ptr error_;
    Work* next_ = nullptr;  // The next work has the same call.
  };

  explicit WorkBatch(std::size_t threads);

  /// Whether work on so many values is worth another thread.
  [[nodiscard]] bool takes(std::size_t values) const noexcept { return values >= kFewestValues && threads_ > 1; }
  [[nodiscard]] bool empty() const noexcept { return lists_.empty(); }
  /// Whether all threads have work. Further calls would only push the data of these calls out of the cache.
  [[nodiscard]] bool has_enough() const noexcept;
  /// Does all work, and then resumes its coroutines. These may add work for the next run().
  void run();

 private:
  static constexpr std::size_t kFewestValues = 8192;

  /// The work of one call, in the order in which it came.
  struct List {
    Work* first;
    Work* last;
    std::size_t values;
  };

  void add(Work& work);

  std::size_t threads_;
  std::vector<List> lists_;
  std::vector<List> running_;
};

}  // namespace gossamer
