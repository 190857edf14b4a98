#pragma once

#include <array>
#include <coroutine>
#include <cstddef>
#include <exception>
#include <type_traits>
#include <utility>

namespace gossamer {

/// Keeps the memory of finished coroutine frames for later ones, so that repeating a call allocates nothing. For one
/// thread at a time; a pool must outlive its frames.
class FramePool {
 public:
  FramePool() = default;
  FramePool(FramePool&&) = delete;
  ~FramePool();

  void* allocate(std::size_t bytes);
  static void release(void* frame, std::size_t bytes) noexcept;

 private:
  static constexpr std::size_t kGranule = 128;  // frames are recycled by size class
  static constexpr std::size_t kClasses = 16;
  struct Header {
    FramePool* pool;
    Header* next;
  };
  static std::size_t class_of(std::size_t bytes) noexcept { return bytes / kGranule; }
  std::array<Header*, kClasses> free_{};
};

/// Base class of objects that own the memory of coroutine frames.
struct CoroutineHome {
  FramePool frames;
};

/// Where a coroutine's frame lives: in the first argument that is a CoroutineHome or whose home() returns one. Of a
/// member function the object itself is the first argument.
template <typename First, typename... Rest>
CoroutineHome& home_of(First& first, Rest&... rest) noexcept {
  if constexpr (std::is_base_of_v<CoroutineHome, First>) {
    return first;
  } else if constexpr (requires { first.home(); }) {
    return first.home();
  } else {
    return home_of(rest...);
  }
}

/// A coroutine that starts when awaited (or by start()) and resumes its awaiter when it ends. Move-only; destroying it
/// destroys the frame, which lives where home_of() finds a home among the coroutine's arguments. An empty task has
/// ended: functions return it when there is nothing to wait for.
class [[nodiscard]] Task {
 public:
  struct promise_type {
    std::coroutine_handle<> continuation = std::noop_coroutine();
    std::exception_ptr error;

    template <typename... Arguments>
    static void* operator new(std::size_t bytes, Arguments&... arguments) {
      return home_of(arguments...).frames.allocate(bytes);
    }
    // NOLINTNEXTLINE(misc-new-delete-overloads): the template above is the matching operator new
    static void operator delete(void* frame, std::size_t bytes) noexcept { FramePool::release(frame, bytes); }

    Task get_return_object() noexcept { return Task(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    struct FinalAwaiter {
      bool await_ready() noexcept { return false; }
      std::coroutine_handle<> await_suspend(std::coroutine_handle<promise_type> self) noexcept {
        return self.promise().continuation;
      }
      void await_resume() noexcept {}
    };
    FinalAwaiter final_suspend() noexcept { return {}; }
    void return_void() noexcept {}
    void unhandled_exception() noexcept { error = std::current_exception(); }
  };

  Task() noexcept = default;
  Task(Task&& other) noexcept : frame_(std::exchange(other.frame_, nullptr)) {}
  Task& operator=(Task&& other) noexcept {
    std::swap(frame_, other.frame_);
    return *this;
  }
  ~Task() {
    if (frame_) frame_.destroy();
  }

  bool await_ready() const noexcept { return !frame_; }
  std::coroutine_handle<> await_suspend(std::coroutine_handle<> awaiter) noexcept {
    frame_.promise().continuation = awaiter;
    return frame_;
  }
  void await_resume() const {
    if (frame_ && frame_.promise().error) std::rethrow_exception(frame_.promise().error);
  }

  /// Runs the task up to its first suspension, so that several tasks can be in progress; joined() waits for its end.
  void start() {
    if (frame_) frame_.resume();
  }
  /// Runs a task that never suspends to its end, and throws its error.
  void run() {
    start();
    await_resume();
  }
  /// `co_await task.joined()` waits for a started task and rethrows its error.
  [[nodiscard]] auto joined() noexcept {
    struct Join {
      std::coroutine_handle<promise_type> task;
      bool await_ready() const noexcept { return !task || task.done(); }
      void await_suspend(std::coroutine_handle<> awaiter) const noexcept { task.promise().continuation = awaiter; }
      void await_resume() const {
        if (task && task.promise().error) std::rethrow_exception(task.promise().error);
      }
    };
    return Join{frame_};
  }

 private:
  explicit Task(std::coroutine_handle<promise_type> frame) noexcept : frame_(frame) {}
  std::coroutine_handle<promise_type> frame_;
};

}  // namespace gossamer
