#pragma once

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/function_ref.hpp"
#include "tests/members/simulator/timeline.hpp"
#include "tools/simulate/fiber.hpp"

namespace gossamer::faults {

class Process;
struct Host;

/// What a descriptor refers to.
class File {
 public:
  virtual ~File() = default;
  /// Returns the bits of poll() that hold now.
  [[nodiscard]] virtual unsigned events() const = 0;
  /// Grows with each event that an edge-triggered epoll reports.
  [[nodiscard]] virtual std::uint64_t edges() const noexcept { return 0; }
  /// The descriptor has been closed.
  virtual void close() {}
};

/// A thread of a simulated process. It runs until it waits, and no virtual time passes meanwhile.
class Thread {
 public:
  explicit Thread(Process& owner);

  /// Null outside the simulated processes.
  [[nodiscard]] static Thread* running() noexcept { return running_thread; }

  /// The thread must be new, or have ended.
  void start(std::function<void()> work);
  /// Lets other threads run until `is_ready`, or for `longest`. Returns the last answer. Whoever changes the answer
  /// calls Process::stir().
  bool wait(FunctionRef<bool()> is_ready, std::optional<Time> longest = std::nullopt);
  void sleep(Time time);
  /// Lets time pass now and then for a thread that polls in a loop.
  void note_poll();
  /// Plans the next turn of a thread whose wait is over.
  void wake_if_ready();
  void run();

  Process& process;
  bool has_ended = false;
  bool is_joinable = true;
  int locks = 0;        ///< The thread holds so many mutexes.
  int idle_sleeps = 0;  ///< So many calls of epoll_wait() in a row have ended by their timeout.

 private:
  void wake();
  void set_alarm();

  static inline Thread* running_thread = nullptr;

  std::function<void()> work_;
  simulation::Fiber fiber_;
  FunctionRef<bool()> is_ready_;  // It is empty unless the thread waits.
  std::optional<Time> wait_end_;
  Time alarm_ = Time::max();  // An event looks at wait_end_ then.
  int polls_ = 0;             // since the thread has last waited
};

/// A process on a simulated host, with its threads, descriptors and environment.
class Process {
 public:
  static constexpr int kFirstDescriptor = 1000;  ///< Lower numbers belong to the real process.

  Process(Timeline& events, Host& its_host, int its_number) : timeline(events), host(its_host), number(its_number) {}

  Thread& start_thread(std::function<void()> work);
  /// Wakes the threads whose waits are over.
  void stir();

  /// Returns the lowest free descriptor.
  int open(std::shared_ptr<File> file);
  /// Null if the descriptor is not open.
  [[nodiscard]] const std::shared_ptr<File>& file(int descriptor) const noexcept;
  bool close(int descriptor);

  /// These three functions do what SIGSTOP, SIGCONT and SIGKILL do. A process may be stopped several times over.
  void stop() noexcept { ++stops_; }
  void resume();
  void kill();
  [[nodiscard]] bool lives() const noexcept { return lives_; }
  /// Whether the thread may have its turn now. Otherwise it gets that turn after resume().
  bool lets_run(Thread& thread);

  Timeline& timeline;
  Host& host;
  const int number;
  std::map<std::string, std::string, std::less<>> environment;
  std::function<void(std::string_view)> on_stderr;
  Time longest_wake = 20us;  ///< The host's scheduler takes up to so long to give a thread its turn.

 private:
  std::deque<Thread> threads_;
  std::vector<Thread*> stopped_;
  std::vector<std::shared_ptr<File>> files_;
  int stops_ = 0;
  bool lives_ = true;
};

}  // namespace gossamer::faults
