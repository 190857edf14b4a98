#pragma once

#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>

#include "base/log.hpp"

namespace gossamer {

/// Writes the lines of a LongWait as long as the object lives, for a thread that waits in code of others. The lines
/// come from a thread of their own. They are left out if no thread can start.
class Reminder {
 public:
  Reminder(const Log& log, double timeout_seconds, std::string whom);
  ~Reminder();
  Reminder(Reminder&&) = delete;

 private:
  std::mutex mutex_;
  std::condition_variable ended_;
  bool has_ended_ = false;
  std::jthread thread_;  // It is the last member, since it uses the others.
};

}  // namespace gossamer
