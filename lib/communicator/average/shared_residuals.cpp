#include "lib/communicator/average/shared_residuals.hpp"

#include "lib/tensor/state_part.hpp"

namespace gossamer {

void SharedResiduals::hand_to(const AverageList& call, bool is_named) {
  Owner next{fnv1a(reinterpret_cast<const char*>(call.places.data()), std::span(call.places).size_bytes()), 0};
  for (const AverageList::Entry& entry : call.entries) {
    if (is_named || entry.slot->tensor->exact()) continue;
    next.second = fnv1a(reinterpret_cast<const char*>(&entry.data), sizeof entry.data, next.second);
  }
  if (!owner_) owner_ = next;
  if (next == *owner_) return;
  for (const AverageList::Entry& entry : call.entries) entry.slot->comm->tensors().expect_idle(*entry.slot);

  auto returned = aside_.extract(next);
  const bool inherits = returned.empty() && next.first == owner_->first;
  if (aside_.size() >= kMaxOwners) aside_.clear();
  Residuals& of_last = aside_[*owner_];
  of_last.resize(call.entries.size());
  for (std::size_t i = 0; i < call.entries.size() && !inherits; ++i) {
    Tensor& tensor = *call.entries[i].slot->tensor;
    tensor.wait_for_exchange();
    if (!is_inherited_ && residual_norm(tensor) > 0) {
      of_last[i].resize(tensor.shape().count());
      copy_residual(tensor, of_last[i]);
    }
    forget_gradients(tensor);
    if (!returned.empty() && !returned.mapped()[i].empty())
      StatePart(tensor).place_residual(std::as_bytes(std::span(returned.mapped()[i])), 0, false);
  }
  owner_ = next;
  is_inherited_ = inherits;
}

}  // namespace gossamer
