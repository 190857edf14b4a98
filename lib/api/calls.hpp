#pragma once

#include "lib/api/guard.hpp"

/// What the functions that start a call on a tensor have in common.
namespace gossamer {

inline Op op_of(goss_op op) {
  if (op != GOSS_SUM && op != GOSS_MEAN) {
    fail(Status::argument, "op ", static_cast<int>(op), " is neither GOSS_SUM nor GOSS_MEAN",
         op == GOSS_MIN || op == GOSS_MAX ? "; only goss_comm_allreduce takes GOSS_MIN and GOSS_MAX" : "");
  }
  return static_cast<Op>(op);
}

/// An empty list for a call with these samples, which may be null.
inline AverageList list_with(const goss_samples* mine, goss_samples* all) noexcept {
  return {.entries = {},
          .mine = mine == nullptr ? Samples() : Samples{mine->weight, mine->loss},
          .total = all == nullptr ? nullptr : &all->weight,
          .loss = all == nullptr ? nullptr : &all->loss};
}

inline void note_call(TensorSlot& slot, Use use) {
  if (slot.idle_keys != nullptr) slot.idle_keys->note(use, ++slot.calls);
}

// A goss_request points to its tensor, which has one call at a time.
inline goss_request* request_of(goss_tensor* tensor) noexcept {
  return reinterpret_cast<goss_request*>(tensor);
}

}  // namespace gossamer
