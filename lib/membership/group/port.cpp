#include "lib/membership/group/port.hpp"

#include <csignal>

#include "base/start_thread.hpp"
#include "base/token.hpp"

namespace gossamer::group {
namespace {

Identity with_new_name(Identity self) {
  self.name = random_token() | 1;  // No name is 0.
  return self;
}

}  // namespace

Port::Port(Identity self, Fd listener, std::string_view interface, double patience_seconds)
    : lines_(std::in_place, with_new_name(std::move(self)), std::move(listener), interface, patience_seconds),
      streams_(lines_->data().pool()),
      thread_(start_thread("for heartbeats", [this] { run(); })) {}

void Port::close() noexcept {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_closed_, true)) return;
    lines_.reset();
    inboxes_.end_all();
  }
  wake();
  thread_.join();
}

Lines& Port::lines() {
  if (failure_) std::rethrow_exception(failure_);
  if (!lines_) fail(Status::peer, "this process has left the others");
  return *lines_;
}

Line* Port::line_to(Name other) noexcept {
  return lines_ && lines_->all().contains(other) ? &lines_->to(other) : nullptr;
}

void Port::run() noexcept {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_BLOCK, &all, nullptr);  // Signals are for the program's threads.
  std::unique_lock lock(mutex_);
  try {
    serve(lock);
  } catch (...) {
    if (!lock) lock.lock();  // No other thread may see what the exception has left half changed.
    failure_ = std::current_exception();
    lines_.reset();  // The others need not wait for a process that will never answer.
    inboxes_.end_all();
    served_.notify_all();
  }
}

void Port::serve(std::unique_lock<std::mutex>& lock) {
  while (lines_) {
    std::vector<pollfd> ready = lines_->waits_for();
    ready.push_back({wake_.fd(), POLLIN, 0});
    const Clock::time_point due = protocol_ ? std::min(lines_->due(), protocol_->due()) : lines_->due();
    lock.unlock();
    wait_for(ready, Seconds(due - Clock::now()).count());
    if (ready.back().revents != 0) wake_.clear();
    lock.lock();
    if (!lines_) return;
    const std::vector<Lines::Event> events = lines_->serve(ready);
    for (const auto& [from, what] : events) {
      if (const Frame* const frame = std::get_if<Frame>(&what)) {
        inboxes_.take(from, *frame);
      } else {
        const Line* const line = line_to(from);
        inboxes_.notice(from, std::get<Reach>(what), line == nullptr || line->is_silent());
      }
    }
    if (protocol_) protocol_->take(events);
    served_.notify_all();
  }
}

bool Port::wait(double seconds, FunctionRef<bool()> is_over, const IdleHook& idle_hook) {
  constexpr double kSliceSeconds = 0.25;
  const auto has_answer = [&] {
    lines();
    return is_over();
  };
  std::unique_lock lock(mutex_);
  for (double left = seconds; left > 0; left -= kSliceSeconds) {
    if (idle_hook.wait_for(served_, lock, Seconds(std::min(left, kSliceSeconds)), has_answer)) return true;
  }
  return has_answer();
}

void Port::announce_fork(bool is_forking) noexcept {
  try {
    const std::lock_guard lock(mutex_);
    lines().announce_fork(is_forking);
  } catch (const std::exception&) {
    // A long fork then counts as silence.
  }
}

}  // namespace gossamer::group
