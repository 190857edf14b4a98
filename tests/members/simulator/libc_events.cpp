// poll(), epoll and event descriptors.
#include <poll.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>

#include <span>

#include "tests/members/simulator/libc.hpp"

namespace gossamer::faults {
namespace {

constexpr unsigned kAlwaysReported = POLLERR | POLLHUP;

class EventFile final : public File {
 public:
  [[nodiscard]] unsigned events() const override { return count > 0 ? POLLIN : 0; }
  [[nodiscard]] std::uint64_t edges() const noexcept override { return writes; }

  eventfd_t count = 0;
  std::uint64_t writes = 0;
};

class Epoll final : public File {
 public:
  explicit Epoll(Process& process) noexcept : process_(process) {}

  [[nodiscard]] unsigned events() const override {
    return std::ranges::any_of(watches_, [this](const Watch& each) { return ready(each) != 0; }) ? POLLIN : 0;
  }

  int control(int operation, int descriptor, const epoll_event* event) {
    if (!process_.file(descriptor)) return -EBADF;
    std::erase_if(watches_, [this](const Watch& each) { return is_closed(each); });
    const auto known = std::ranges::find(watches_, descriptor, &Watch::descriptor);
    if ((known == watches_.end()) != (operation == EPOLL_CTL_ADD)) return known == watches_.end() ? -ENOENT : -EEXIST;
    if (operation != EPOLL_CTL_ADD) watches_.erase(known);
    if (operation == EPOLL_CTL_DEL) return 0;
    watches_.push_back({descriptor, process_.file(descriptor), event->events | kAlwaysReported, event->data});
    process_.stir();
    return 0;
  }

  int take(std::span<epoll_event> events) {
    std::size_t count = 0;
    for (Watch& watch : watches_) {
      const unsigned found = ready(watch);
      if (found == 0 || count == events.size()) continue;
      events[count++] = {found, watch.data};
      watch.edges = watch.file->edges();
      if ((watch.wanted & EPOLLONESHOT) != 0) watch.wanted = 0;
    }
    return static_cast<int>(count);
  }

 private:
  struct Watch {
    int descriptor;
    std::shared_ptr<File> file;
    unsigned wanted;
    epoll_data_t data;
    std::uint64_t edges = 0;  // So many have been reported.
  };

  [[nodiscard]] bool is_closed(const Watch& watch) const noexcept {
    return process_.file(watch.descriptor) != watch.file;
  }
  [[nodiscard]] unsigned ready(const Watch& watch) const {
    const unsigned found = watch.file->events() & watch.wanted;
    if (found == 0 || is_closed(watch)) return 0;
    return (watch.wanted & EPOLLET) != 0 && watch.edges == watch.file->edges() ? 0 : found;
  }

  Process& process_;
  std::vector<Watch> watches_;
};

bool await(FunctionRef<bool()> is_ready, Time longest) {
  if (longest == 0ms) Thread::running()->note_poll();
  return Thread::running()->wait(is_ready, longest < 0ms ? std::nullopt : std::optional(longest));
}

}  // namespace

SIMULATED int poll(pollfd* descriptors, nfds_t count, int milliseconds) {
  int ready = 0;
  const auto look = [&, &process = this_process()] {
    ready = 0;
    for (pollfd& each : std::span(descriptors, count)) {
      const File* const file = process.file(each.fd).get();
      const unsigned wanted = static_cast<unsigned>(each.events) | kAlwaysReported;
      each.revents = static_cast<short>(file != nullptr ? file->events() & wanted : each.fd < 0 ? 0 : POLLNVAL);
      ready += each.revents != 0 ? 1 : 0;
    }
    return ready > 0;
  };
  await(look, std::chrono::milliseconds(milliseconds));
  return ready;
}

SIMULATED int epoll_create1(int /*flags*/) noexcept {
  return this_process().open(std::make_shared<Epoll>(this_process()));
}

SIMULATED int epoll_ctl(int epoll, int operation, int descriptor, epoll_event* event) noexcept {
  return result_of(file_at<Epoll>(epoll)->control(operation, descriptor, event));
}

/// A timeout may end late. Those of an idle engine do, since they would be most events of a run.
SIMULATED int epoll_wait(int descriptor, epoll_event* events, int most, int milliseconds) {
  constexpr int kLongestDelay = 16;
  Epoll& epoll = *file_at<Epoll>(descriptor);
  int& idle_sleeps = Thread::running()->idle_sleeps;
  const bool is_ready = await([&] { return epoll.events() != 0; }, 1ms * milliseconds * (1 + idle_sleeps));
  if (milliseconds > 0) idle_sleeps = is_ready ? 0 : std::min(idle_sleeps + 1, kLongestDelay);
  return is_ready ? epoll.take({events, static_cast<std::size_t>(most)}) : 0;
}

SIMULATED int eventfd(unsigned /*count*/, int /*flags*/) noexcept {
  return this_process().open(std::make_shared<EventFile>());
}

SIMULATED int eventfd_write(int descriptor, eventfd_t count) {
  EventFile& file = *file_at<EventFile>(descriptor);
  file.count += count;
  ++file.writes;
  this_process().stir();
  return 0;
}

SIMULATED int eventfd_read(int descriptor, eventfd_t* count) {
  *count = std::exchange(file_at<EventFile>(descriptor)->count, 0);
  return result_of(*count > 0 ? 0 : -EAGAIN);
}

SIMULATED int close(int descriptor) {
  if (Thread::running() == nullptr) return static_cast<int>(syscall(SYS_close, descriptor));
  if (!this_process().close(descriptor)) std::abort();  // The library has closed a descriptor twice.
  return 0;
}

}  // namespace gossamer::faults
