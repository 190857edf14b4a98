#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "lib/engine/sleeper.hpp"
#include "lib/host/host_bell.hpp"
#include "lib/host/host_group.hpp"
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
  [[nodiscard]] const SharedArrays& arrays() const noexcept { return arrays_; }
  /// To be called after each store that others may wait for.
  void wake_sleepers() noexcept;

 private:
  // Order of memory: Sleeper has the argument for this flag. Where HostBoard::wake_for() leaves the waking to the last
  // rank, every rank has a seq_cst fence after its store. The rank whose fence is last sees all stores. It also sees
  // the flag of each sleeper that has missed one of them.
  struct alignas(64) Asleep {
    std::atomic<bool> flag;
  };
  [[nodiscard]] std::atomic<bool>& asleep(std::size_t place) const noexcept;

  HostGroup group_;
  std::shared_ptr<Sleeper> sleeper_;
  const SharedArrays& arrays_;
  std::unique_ptr<SharedRegion> region_;  // an Asleep for each rank
  std::optional<HostBell> bell_;
};

}  // namespace gossamer
