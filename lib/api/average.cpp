// The weighted mean of a list of tensors.
#include "lib/api/calls.hpp"

using namespace gossamer;

namespace {

/// Returns the slot that has the call's job. Throws for mistakes of which the other ranks hear nothing.
TensorSlot& start_average(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                          goss_samples* all, Communicator::Form form) {
  if (count < 1) fail(Status::argument, "count is ", count, ", but only a tensor tells which communicator is meant");
  required(tensors, "tensors");
  required(data, "data");
  AverageList list = list_with(mine, all);
  list.entries.reserve(static_cast<std::size_t>(count));
  for (int i = 0; i < count; ++i) {
    if (tensors[i] == nullptr) fail(Status::argument, "tensors[", i, "] is NULL");
    TensorSlot& slot = slot_of(tensors[i]);
    list.entries.push_back({&slot, static_cast<std::byte*>(data[i])});
    const TensorSlot& first = *list.entries.front().slot;
    if (slot.comm != first.comm) {
      fail(Status::argument, "'", first.tensor->name(), "' and '", slot.tensor->name(),
           "' belong to different communicators; average them in two calls");
    }
    slot.tensor->expect_allowed(Refused::all_reduce);
    note_call(slot, Use::all_reduce);
  }
  TensorSlot& leader = *list.entries.front().slot;
  leader.comm->post(list, form);
  return leader;
}

}  // namespace

goss_status goss_average(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                         goss_samples* all) {
  return guard([&] {
    TensorSlot& leader = start_average(count, tensors, data, mine, all, Communicator::Form::blocking);
    leader.comm->wait(leader);
  });
}

goss_status goss_iaverage(int count, goss_tensor* const* tensors, void* const* data, const goss_samples* mine,
                          goss_samples* all, goss_request** request) {
  return guard([&] {
    required(request, "request");
    start_average(count, tensors, data, mine, all, Communicator::Form::non_blocking);
    *request = request_of(tensors[0]);
  });
}
