#include "transport/mpi/channel.hpp"

#include <dlfcn.h>

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>
#include <vector>

#include "base/error.hpp"

namespace gossamer::mpi {
namespace {

/// Keeps the channels alive for which MPI may call end(), or into whose Packets MPI may write. A process has one MPI,
/// so this list belongs to the process.
class LivingChannels {
 public:
  static LivingChannels& of_process() {
    static auto& channels = *new LivingChannels;  // MPI may end while the program exits.
    return channels;
  }
  void add(std::shared_ptr<Channel> channel) {
    const std::lock_guard lock(mutex_);
    channels_.push_back(std::move(channel));
  }
  /// The caller must have a reference of its own.
  void remove(const Channel* channel) noexcept {
    const std::lock_guard lock(mutex_);
    std::erase_if(channels_, [&](const auto& each) { return each.get() == channel; });
  }
  [[nodiscard]] std::vector<std::shared_ptr<Channel>> all() {
    const std::lock_guard lock(mutex_);
    return channels_;
  }

 private:
  std::mutex mutex_;
  std::vector<std::shared_ptr<Channel>> channels_;
};

/// The caller's callback for the end of MPI stays registered, and may lie in a plugin that the program unloads.
void keep_loaded(void* function) noexcept {
  Dl_info object{};
  if (::dladdr(function, &object) == 0) return;
  if (::dlopen(object.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE) == nullptr) ::dlerror();
}

}  // namespace

Clock::duration pause_after(Clock::duration idle) noexcept {
  constexpr Clock::duration kPolling = std::chrono::microseconds(500);
  constexpr Clock::duration kLongestPause = std::chrono::milliseconds(1);
  constexpr int kShare = 32;  // A pause makes a wait longer by this part at most.
  return idle < kPolling ? Clock::duration() : std::min(idle / kShare, kLongestPause);
}

std::shared_ptr<Channel> Channel::open(const goss_messages& messages, double timeout_seconds) {
  const std::shared_ptr<Channel> channel(new Channel(messages, timeout_seconds));
  if (const int code = messages.open(messages.context, end, channel.get(), &channel->handle_); code != 0) {
    fail(Status::system, "transport mpi: MPI could not make a communicator: ", error_text(messages, code));
  }
  keep_loaded(reinterpret_cast<void*>(messages.open));
  LivingChannels::of_process().add(channel);
  return {channel.get(), [channel](Channel*) { channel->release(); }};
}

/// A poll that takes long is followed by a pause as long: it may have waited for a lock that the program needs.
void Channel::make_progress() noexcept {
  constexpr Clock::duration kShortestPause = std::chrono::microseconds(20);
  const std::unique_lock lock(mutex_, std::try_to_lock);
  const Clock::time_point start = Clock::now();
  if (!lock || start < next_progress_ || !obstacle().empty()) return;
  const bool works = messages_.progress(handle_) == 0;
  const Clock::time_point now = Clock::now();
  next_progress_ = works ? now + std::max(now - start, kShortestPause) : Clock::time_point::max();
}

std::string_view Channel::obstacle() const noexcept {
  if (is_closed_ || (finalizer_ != std::thread::id() && finalizer_ != std::this_thread::get_id())) {
    return "MPI_Finalize has been called, and the communicator's messages go by MPI: make all calls before "
           "MPI_Finalize, or in the callback of an attribute that is younger than the communicator, or take "
           "transport=tcp";
  }
  if (messages_.threads == GOSS_THREAD_FUNNELED && std::this_thread::get_id() != maker_) {
    return "the communicator's messages go by MPI, whose thread level allows only the thread that has made the "
           "communicator: ask MPI_Init_thread for MPI_THREAD_MULTIPLE, or take transport=tcp";
  }
  return {};
}

Packets& Channel::add() {
  constexpr int kLargestTag = 32767;  // MPI guarantees no more.
  if (next_tag_ + Packets::kTags - 1 > kLargestTag) fail(Status::unsupported, "transport mpi has run out of tags");
  return packets_.emplace_back(messages_, handle_, std::exchange(next_tag_, next_tag_ + Packets::kTags));
}

void Channel::remove(Packets& packets, double seconds) noexcept {
  if (!obstacle().empty()) return;
  drain(packets, Deadline::in(seconds));
  if (packets.is_drained()) packets_.remove_if([&](const Packets& each) { return &each == &packets; });
}

void Channel::release() noexcept {
  const std::lock_guard lock(mutex_);
  if (!packets_.empty() || !obstacle().empty()) return;
  close();
  LivingChannels::of_process().remove(this);
}

/// MPICH turns its locks off before it calls this function. So the other threads leave all channels first.
void Channel::end(void* library) noexcept {
  std::shared_ptr<Channel> channel;
  for (const std::shared_ptr<Channel>& each : LivingChannels::of_process().all()) {
    if (each.get() == library) channel = each;
    if (each->messages_.is_simulated != 0) continue;  // Each simulated rank has an MPI of its own.
    const std::unique_lock lock = each->lock();
    each->finalizer_ = std::this_thread::get_id();
  }
  if (!channel) return;  // Another thread has just closed the channel.
  const std::unique_lock lock = channel->lock();
  if (channel->is_closed_) return;
  // A peer may wait for the farewell of any endpoint. So all farewells go out before this rank waits for any.
  for (Packets& packets : channel->packets_) channel->drain(packets, Deadline::in(0));
  const Deadline deadline = Deadline::in(channel->timeout_seconds_);
  for (Packets& packets : channel->packets_) {
    channel->drain(packets, deadline);
    packets.give_up();
  }
  channel->close();
  if (std::ranges::all_of(channel->packets_, &Packets::is_drained)) LivingChannels::of_process().remove(channel.get());
}

void Channel::drain(Packets& packets, const Deadline& deadline) const noexcept {
  if (packets.is_broken()) return;
  try {
    packets.say_farewell();
    Clock::time_point idle_since = Clock::now();
    while (!packets.is_drained() && !deadline.expired()) {
      if (packets.poll(nullptr, messages_.is_simulated != 0)) idle_since = Clock::now();
      std::this_thread::yield();
      std::this_thread::sleep_for(pause_after(Clock::now() - idle_since));
    }
  } catch (const std::exception&) {
    // No call is left that could report the error. The memory stays with MPI, since the packets are not drained.
  }
}

void Channel::close() noexcept {
  is_closed_ = true;
  messages_.close(handle_);
}

}  // namespace gossamer::mpi
