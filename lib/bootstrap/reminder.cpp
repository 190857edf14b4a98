#include "lib/bootstrap/reminder.hpp"

#include "base/long_wait.hpp"
#include "base/start_thread.hpp"
#include "base/virtual_time.hpp"

namespace gossamer {

Reminder::Reminder(const Log& log, double timeout_seconds, std::string whom) {
  if (!log.on(LogLevel::warn) || VirtualTime::active() != nullptr) return;
  auto remind = [this, wait = LongWait(log, timeout_seconds), text = std::move(whom)]() mutable {
    std::unique_lock lock(mutex_);
    while (!ended_.wait_for(lock, std::chrono::seconds(1), [this] { return has_ended_; })) {
      wait.remind([&] { return text; });
    }
  };
  try {
    thread_ = start_thread("to tell of a long wait", std::move(remind));
  } catch (const Error& error) {
    log.debug(error.what());
  }
}

Reminder::~Reminder() {
  const std::lock_guard lock(mutex_);
  has_ended_ = true;
  ended_.notify_one();
}

}  // namespace gossamer
