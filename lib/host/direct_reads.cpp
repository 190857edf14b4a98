#include "lib/host/direct_reads.hpp"

#include <sys/uio.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>

namespace gossamer {
namespace {

/// A rank writes this into its slot.
struct MemoryOffer {
  // Order of memory: the end of stage 0 publishes the offer and its bytes. The end of stage 1 publishes has_read, and
  // lets the owner change the bytes. An owner that fails does not wait for that stage: it sets is_withdrawn, and a
  // release fence keeps its later writes behind that store. A reader has an acquire fence between its copy and its load
  // of is_withdrawn. So a reader that has copied a changed byte sees the flag.
  const std::byte* address;
  pid_t process;
  bool has_read;      ///< The rank has been able to read the offers of all others.
  bool is_withdrawn;  ///< The rank's call has failed, so its program may have changed the memory.
};

bool read_offer(MemoryOffer& offer, MutableBytes out) noexcept {
  for (std::size_t done = 0; done < out.size();) {
    const iovec local{&out[done], out.size() - done};
    const iovec remote{const_cast<std::byte*>(offer.address) + done, local.iov_len};
    const ssize_t bytes = ::process_vm_readv(offer.process, &local, 1, &remote, 1, 0);
    if (bytes <= 0) return false;
    done += static_cast<std::size_t>(bytes);
  }
  std::atomic_thread_fence(std::memory_order_acquire);
  return !std::atomic_ref(offer.is_withdrawn).load();
}

}  // namespace

Task DirectReads::exchange(Call& call, const std::byte* mine, std::span<const MutableBytes> wanted) {
  const std::size_t own = board_.group().ranks.digit;
  const auto offer_of = [this](std::size_t place) { return reinterpret_cast<MemoryOffer*>(board_.slot(place, 0)); };
  call.at("all-gather within the host", 0, 1);
  board_.begin_call();
  co_await board_.begin_step(call, 0, board_.all());
  *offer_of(own) = {mine, ::getpid(), false, false};
  board_.end_stage(0, 0);
  if (mine != wanted[own].data()) std::copy_n(mine, wanted[own].size(), wanted[own].data());
  const auto is_read = [&](std::size_t place) { return place == own || read_offer(*offer_of(place), wanted[place]); };
  try {
    co_await board_.reach(call, 0, 0, board_.all());
    offer_of(own)->has_read = std::ranges::all_of(board_.all(), is_read);
    board_.end_stage(1, 0);
    co_await board_.reach(call, 1, 0, board_.all());
  } catch (...) {
    std::atomic_ref(offer_of(own)->is_withdrawn).store(true);
    std::atomic_thread_fence(std::memory_order_release);
    throw;
  }
  works_ = std::ranges::all_of(board_.all(), [&](std::size_t place) { return offer_of(place)->has_read; });
  board_.end_stage(HostBoard::kLast, 0);
  board_.end_call(1);
}

}  // namespace gossamer
