#include "tests/members/simulator/process.hpp"

#include <cerrno>
#include <utility>

namespace gossamer::faults {

// The fiber outlasts the work, since a new stack costs more than most threads do.
Thread::Thread(Process& owner)
    : process(owner), fiber_([this] {
        for (;; fiber_.suspend()) {
          std::exchange(work_, nullptr)();
          has_ended = true;
          process.stir();
        }
      }) {}

void Thread::start(std::function<void()> work) {
  work_ = std::move(work);
  has_ended = false;
  is_joinable = true;
  wake();
}

bool Thread::wait(FunctionRef<bool()> is_ready, std::optional<Time> longest) {
  const int own_errno = errno;
  wait_end_ = longest ? std::optional(process.timeline.now() + *longest) : std::nullopt;
  while (!is_ready()) {
    if (wait_end_ && process.timeline.now() >= *wait_end_) return false;
    is_ready_ = is_ready;
    polls_ = 0;
    set_alarm();
    fiber_.suspend();
    errno = own_errno;
  }
  return true;
}

void Thread::sleep(Time time) {
  wait([] { return false; }, time);
}

void Thread::note_poll() {
  constexpr int kMostPolls = 500;
  if (++polls_ > kMostPolls && locks == 0) sleep(1ms);
}

/// Most waits end early. So the alarm of an earlier wait serves again, or alarms would fill the timeline.
void Thread::set_alarm() {
  if (!wait_end_ || alarm_ <= *wait_end_) return;
  process.timeline.at(alarm_ = *wait_end_, [this] {
    if (alarm_ != process.timeline.now()) return;
    alarm_ = Time::max();
    if (!is_ready_) return;
    if (wait_end_ == process.timeline.now()) return wake();
    set_alarm();
  });
}

void Thread::wake_if_ready() {
  if (is_ready_ && is_ready_()) wake();
}

void Thread::wake() {
  is_ready_ = {};
  process.timeline.after(process.timeline.random.up_to(process.longest_wake), [this] { run(); });
}

void Thread::run() {
  if (!process.lets_run(*this)) return;
  running_thread = this;
  fiber_.resume();
  running_thread = nullptr;
}

Thread& Process::start_thread(std::function<void()> work) {
  const auto free =
      std::ranges::find_if(threads_, [](const Thread& each) { return each.has_ended && !each.is_joinable; });
  Thread& thread = free != threads_.end() ? *free : threads_.emplace_back(*this);
  thread.start(std::move(work));
  return thread;
}

void Process::stir() {
  if (!lives_) return;
  for (Thread& thread : threads_) thread.wake_if_ready();
}

int Process::open(std::shared_ptr<File> file) {
  auto free = std::ranges::find(files_, nullptr);
  if (free == files_.end()) free = files_.emplace(free);
  *free = std::move(file);
  return kFirstDescriptor + static_cast<int>(free - files_.begin());
}

const std::shared_ptr<File>& Process::file(int descriptor) const noexcept {
  static const std::shared_ptr<File> kNone;
  const auto index = static_cast<std::size_t>(descriptor - kFirstDescriptor);
  return index < files_.size() ? files_[index] : kNone;
}

bool Process::close(int descriptor) {
  if (!file(descriptor)) return false;
  std::exchange(files_[static_cast<std::size_t>(descriptor - kFirstDescriptor)], nullptr)->close();
  return true;
}

void Process::resume() {
  if (--stops_ > 0) return;
  for (Thread* const thread : std::exchange(stopped_, {})) {
    timeline.after(timeline.random.between(1us, 5ms), [thread] { thread->run(); });
  }
}

/// The threads never run again, and their memory is lost.
void Process::kill() {
  lives_ = false;
  for (std::size_t i = 0; i < files_.size(); ++i) close(kFirstDescriptor + static_cast<int>(i));
}

bool Process::lets_run(Thread& thread) {
  if (stops_ > 0) stopped_.push_back(&thread);
  return lives_ && stops_ == 0;
}

}  // namespace gossamer::faults
