#include "lib/host/host_ranks.hpp"

#include <utility>

namespace gossamer {

HostRanks::HostRanks(HostGroup group, std::shared_ptr<Sleeper> sleeper, const SharedArrays& arrays)
    : group_(std::move(group)), sleeper_(std::move(sleeper)), arrays_(arrays) {
  if (group_.ranks.digit != 0) return;
  region_ = std::make_unique<SharedRegion>(region_bytes());
  bell_.emplace();
}

HostRanks::Contact HostRanks::contact() const noexcept {
  return region_ ? Contact{region_->file(), bell_->file()} : Contact{};
}

void HostRanks::join(const std::vector<Contact>& contacts) {
  if (!region_) {
    const Contact& first = contacts[static_cast<std::size_t>(group_.ranks.peers.front())];
    region_ = std::make_unique<SharedRegion>(first.memory, region_bytes());
    bell_.emplace(first.bell);
  }
  sleeper_->show_in(asleep(group_.ranks.digit), bell_->descriptor());
}

std::size_t HostRanks::region_bytes() const noexcept {
  return sizeof(Withdrawn) + group_.ranks.size * sizeof(Asleep);
}

std::atomic<bool>& HostRanks::asleep(std::size_t place) const noexcept {
  return reinterpret_cast<Asleep*>(region_->data() + sizeof(Withdrawn))[place].flag;
}

void HostRanks::wake_sleepers() noexcept {
  std::atomic_thread_fence(std::memory_order_seq_cst);  // a rank sets its flag, and then looks at what is stored here
  bool any = false;
  for (std::size_t place = 0; place < group_.ranks.size; ++place) {
    if (place != group_.ranks.digit) any |= Sleeper::claim(asleep(place));
  }
  if (any) bell_->ring();
}

void HostRanks::withdraw() noexcept {
  withdrawn_number().store(group_.ranks.digit + 1, std::memory_order_relaxed);
  std::atomic_thread_fence(std::memory_order_release);
}

}  // namespace gossamer
