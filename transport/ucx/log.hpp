#pragma once

namespace gossamer::ucx {

/// Makes UCX in this process log to stderr from the first call on. By itself it logs to stdout, among the program's
/// results. Does nothing without UCX, or if the user has set UCX_LOG_FILE. Thread-safe.
void log_to_stderr();

/// While it lives, UCX's errors and warnings on this thread are dropped: the caller expects them, and has better words.
class Silence {
 public:
  explicit Silence(bool is_wanted) noexcept;
  ~Silence();
  Silence(Silence&&) = delete;

 private:
  bool is_wanted_;
};

}  // namespace gossamer::ucx
