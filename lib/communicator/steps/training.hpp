#pragma once

#include <memory>
#include <set>

#include "lib/communicator/average/array_lists.hpp"
#include "lib/communicator/steps/kept_memory.hpp"
#include "lib/communicator/steps/news.hpp"
#include "lib/communicator/steps/step_log.hpp"

namespace gossamer {

/// What the program has given to the library. It outlasts the process's times as a Newcomer and as a Member.
struct Training {
  std::unique_ptr<Communicator>& comm;  ///< It is null until the process has founded or found a group.
  ArrayLists& lists;
  Config config;
  KeptMemory kept{};
  StepLog log{};
  GroupNews news{config.log};
  std::set<const TensorSlot*> exchanged_between_steps{};  ///< See Steps::note_exchange_between_steps().
  bool can_be_followed = true;                            ///< No journal records gossip with neighbours.
};

}  // namespace gossamer
