#include "transport/mpi/channel.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

#include "base/error.hpp"

namespace gossamer::mpi {

Clock::duration pause_after(Clock::duration idle) noexcept {
  constexpr Clock::duration kPolling = std::chrono::microseconds(500);
  constexpr Clock::duration kLongestPause = std::chrono::milliseconds(1);
  constexpr int kShare = 32;  // A pause makes a wait longer by this part at most.
  return idle < kPolling ? Clock::duration() : std::min(idle / kShare, kLongestPause);
}

std::shared_ptr<Channel> Channel::open(const goss_messages& messages, double timeout_seconds) {
  std::shared_ptr<Channel> channel(new Channel(messages, timeout_seconds));
  if (const int code = messages.open(messages.context, end, channel.get(), &channel->handle_); code != 0) {
    fail(Status::system, "transport mpi: MPI could not make a communicator, and returned the error ", code);
  }
  channel->self_ = channel;
  return channel;
}

std::string_view Channel::obstacle() const noexcept {
  if (is_closed_) {
    return "MPI_Finalize has been called, and the communicator's messages go by MPI: make all calls before "
           "MPI_Finalize, or take transport=tcp";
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
  if (!packets_.empty() || !obstacle().empty()) return;
  close();
  self_.reset();  // The caller has a reference of its own.
}

void Channel::end(void* library) noexcept {
  const std::shared_ptr<Channel> channel = static_cast<Channel*>(library)->self_;
  const std::unique_lock lock = channel->lock();
  // A peer may wait for the farewell of any endpoint. So all farewells go out before this rank waits for any.
  for (Packets& packets : channel->packets_) channel->drain(packets, Deadline::in(0));
  const Deadline deadline = Deadline::in(channel->timeout_seconds_);
  for (Packets& packets : channel->packets_) {
    channel->drain(packets, deadline);
    packets.give_up();
  }
  channel->close();
  if (std::ranges::all_of(channel->packets_, &Packets::is_drained)) channel->self_.reset();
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
