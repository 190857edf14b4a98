// Means and sums of a list of plain arrays.
#include <algorithm>
#include <cstring>

#include "lib/api/calls.hpp"
#include "lib/communicator/average/average.hpp"

using namespace gossamer;

namespace {

/// A single column is a vector, too.
ArrayLists::ArrayShape shape_of_array(const goss_array& array) {
  std::underlying_type_t<goss_dtype> number{};  // Callers may have put any number there.
  std::memcpy(&number, &array.dtype, sizeof number);
  const auto dtype = static_cast<std::uint64_t>(dtype_of(static_cast<goss_dtype>(number)));
  if (array.rows > 0 && array.columns > kMostElements / array.rows) {
    fail(Status::argument, array.rows, " rows of ", array.columns, " elements are too many");
  }
  if (array.rows <= 1 || array.columns <= 1) return {dtype, 1, array.rows * array.columns};
  return {dtype, array.rows, array.columns};
}

/// Registers the tensors if the list is new.
std::span<TensorSlot* const> slots_of_arrays(goss_comm& comm, int model, int count, const goss_array* arrays) {
  if (count < 0) fail(Status::argument, "count is ", count);
  if (count == 0) return {};
  required(arrays, "arrays");
  std::vector<ArrayLists::ArrayShape> shapes(static_cast<std::size_t>(count));
  for (std::size_t i = 0; i < shapes.size(); ++i) {
    if (const std::optional<Error> error = error_of([&] { shapes[i] = shape_of_array(arrays[i]); })) {
      fail(error->status(), "arrays[", i, "]: ", error->what());
    }
  }
  std::span<TensorSlot* const> slots = comm.array_lists.find(model, shapes);
  if (!slots.empty()) return slots;
  comm.communicator->expect_not_begun("goss_tensors_of_arrays for each list of arrays");
  slots = comm.array_lists.add(*comm.communicator, model, shapes);
  for (TensorSlot* const slot : slots) handle_of(*slot, comm);
  return slots;
}

/// Returns null if no two entries share memory.
const TensorSlot* find_overlap(std::vector<AverageList::Entry> entries) {
  const auto address = [](const AverageList::Entry& entry) { return reinterpret_cast<std::uintptr_t>(entry.data); };
  std::ranges::sort(entries, {}, address);
  std::uintptr_t end = 0;
  for (const AverageList::Entry& entry : entries) {
    const std::size_t bytes = entry.slot->tensor->shape().bytes();
    if (bytes == 0 || entry.data == nullptr) continue;
    if (address(entry) < end) return entry.slot;
    end = address(entry) + bytes;
  }
  return nullptr;
}

}  // namespace

goss_status goss_allreduce_arrays(goss_comm* comm, int model, int count, const goss_array* arrays, goss_op op,
                                  const goss_samples* mine, goss_samples* all) {
  return guard([&] {
    Communicator& communicator = comm_of(comm);
    if (communicator.is_in_step()) {
      fail(Status::unsupported, "goss_allreduce_arrays cannot be part of a step: get the tensors by ",
           "goss_tensors_of_arrays before the first goss_step_begin, and pass them to goss_average");
    }
    AverageList list{.entries = {},
                     .mine = mine == nullptr ? Samples() : Samples{mine->weight, mine->loss},
                     .total = all == nullptr ? nullptr : &all->weight,
                     .of_arrays = true,
                     .op = op_of(op),
                     .loss = all == nullptr ? nullptr : &all->loss};
    const std::span<TensorSlot* const> slots = slots_of_arrays(*comm, model, count, arrays);
    if (slots.empty()) return Average(communicator).make_without_tensors(list);
    list.entries.reserve(slots.size());
    for (TensorSlot* const slot : slots) {
      slot->tensor->expect_allowed(Refused::all_reduce);
      note_call(*slot, Use::all_reduce);
      list.entries.push_back({slot, static_cast<std::byte*>(arrays[list.entries.size()].data)});
    }
    if (model == 0 && communicator.team().rank == 0) comm->array_lists.note_address(slots, arrays->data);
    list.overlapping = find_overlap(list.entries);
    communicator.post(list, Communicator::Form::blocking);
    communicator.wait(*slots.front());
  });
}

goss_status goss_tensors_of_arrays(goss_comm* comm, int model, int count, const goss_array* arrays,
                                   goss_tensor** tensors) {
  return guard([&] {
    comm_of(comm);
    if (count > 0) required(tensors, "tensors");
    for (TensorSlot* const slot : slots_of_arrays(*comm, model, count, arrays)) {
      *tensors++ = reinterpret_cast<goss_tensor*>(slot);
    }
  });
}
