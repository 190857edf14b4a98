#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "lib/engine/sleeper.hpp"
#include "lib/host/host_bell.hpp"
#include "lib/host/host_group.hpp"
#include "lib/host/host_tree.hpp"
#include "lib/host/shared_arrays.hpp"
#include "lib/host/shared_region.hpp"

namespace gossamer {

/// The ranks of a HostGroup, who wake each other when they have written into memory that they share.
class HostRanks {
 public:
  /// What the ranks must tell each other before join(). Only the first rank's counts.
  struct Contact {
    OpenFile memory;
    OpenFile bell;
  };

  /// `arrays`: the program's memory that these ranks see; must outlive this object.
  HostRanks(HostGroup group, std::shared_ptr<Sleeper> sleeper, const SharedArrays& arrays);
  [[nodiscard]] Contact contact() const noexcept;
  /// `contacts`: by rank of the communicator. Throws `unsupported` if this process may not open the others' files.
  void join(const std::vector<Contact>& contacts);
  /// When all ranks have joined: no other process can open the memory any more.
  void hide() noexcept { region_->hide(); }

  [[nodiscard]] const HostGroup& group() const noexcept { return group_; }
  [[nodiscard]] const HostTree& tree() const noexcept { return tree_; }
  [[nodiscard]] const SharedArrays& arrays() const noexcept { return arrays_; }
  /// To be called after each store that others may wait for.
  void wake_sleepers() noexcept;
  /// To be called after a store that only this rank waits for, and a seq_cst fence.
  [[nodiscard]] bool is_asleep(std::size_t place) const noexcept {
    return asleep(place).load(std::memory_order_relaxed);
  }

  /// Says that this rank's calls fail. Its program may then change the arrays, and its later calls the slots, which a
  /// slower rank has yet to read.
  void withdraw() noexcept;
  /// The place of a rank that has withdrawn. If there is none, all that this rank has read of the others is valid.
  [[nodiscard]] std::optional<std::size_t> withdrawn() const noexcept {
    std::atomic_thread_fence(std::memory_order_acquire);
    const std::size_t number = withdrawn_number().load(std::memory_order_relaxed);
    return number == 0 ? std::nullopt : std::optional(number - 1);
  }

 private:
  // Order of memory: Sleeper has the argument for this flag. Where HostBoard::wake_for() leaves the waking to the last
  // rank, every rank has a seq_cst fence after its store. The rank whose fence is last sees all stores. It also sees
  // the flag of each sleeper that has missed one of them.
  // The flags share cache lines, since a waker reads them all, and only a rank that sleeps writes its flag.
  struct Asleep {
    std::atomic<bool> flag;
  };
  // Order of memory: a release fence keeps a rank's later writes behind its store to `number`. A reader has an acquire
  // fence between its reads and its load of `number`. So a reader that has read a changed byte sees the store.
  struct alignas(64) Withdrawn {
    std::atomic<std::size_t> number;  ///< the place plus 1; 0: no rank has withdrawn
  };
  [[nodiscard]] std::size_t region_bytes() const noexcept;
  [[nodiscard]] std::atomic<bool>& asleep(std::size_t place) const noexcept;
  [[nodiscard]] std::atomic<std::size_t>& withdrawn_number() const noexcept {
    return reinterpret_cast<Withdrawn*>(region_->data())->number;
  }

  HostGroup group_;
  HostTree tree_{group_};
  std::shared_ptr<Sleeper> sleeper_;
  const SharedArrays& arrays_;
  std::unique_ptr<SharedRegion> region_;  // a Withdrawn, and then an Asleep for each rank
  std::optional<HostBell> bell_;
};

}  // namespace gossamer
