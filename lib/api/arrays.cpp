// Means and sums of a list of plain arrays.
#include <algorithm>
#include <cmath>
#include <cstring>

#include "lib/api/calls.hpp"
#include "lib/communicator/average/average.hpp"
#include "lib/communicator/steps/steps.hpp"

using namespace gossamer;

namespace {

/// Callers may have put any number into an enum.
template <typename Enum>
std::underlying_type_t<Enum> number_in(const Enum& field) noexcept {
  std::underlying_type_t<Enum> number{};
  std::memcpy(&number, &field, sizeof number);
  return number;
}

/// A single column is a vector, too.
ArrayLists::ArrayShape shape_of_array(const goss_array& array, bool is_exact) {
  const auto dtype = static_cast<std::uint32_t>(dtype_of(static_cast<goss_dtype>(number_in(array.dtype))));
  if (array.rows > 0 && array.columns > kMostElements / array.rows) {
    fail(Status::argument, array.rows, " rows of ", array.columns, " elements are too many");
  }
  if (array.rows <= 1 || array.columns <= 1) return {dtype, is_exact, 1, array.rows * array.columns};
  return {dtype, is_exact, array.rows, array.columns};
}

goss_array_mode mode_in(const goss_array& array) {
  const auto number = number_in(array.mode);
  if (number != GOSS_ARRAY_BY_CODEC && number != GOSS_ARRAY_EXACT && number != GOSS_ARRAY_ABSENT) {
    fail(Status::argument, "mode ", static_cast<int>(number),
         " is unknown: set it to GOSS_ARRAY_BY_CODEC, GOSS_ARRAY_EXACT or GOSS_ARRAY_ABSENT");
  }
  return array.mode;
}

ArrayLists::Description description_of(int model, int count, const goss_array* arrays) {
  if (count < 0) fail(Status::argument, "count is ", count);
  if (count > 0) required(arrays, "arrays");
  const bool has_absent = std::any_of(arrays, arrays + count,
                                      [](const goss_array& each) { return number_in(each.mode) == GOSS_ARRAY_ABSENT; });
  ArrayLists::Description found{.model = model};
  found.shapes.reserve(static_cast<std::size_t>(count));
  for (int place = 0; place < count; ++place) {
    const std::optional<Error> error = error_of([&] {
      const goss_array_mode mode = mode_in(arrays[place]);
      if (mode == GOSS_ARRAY_ABSENT) return;
      found.shapes.push_back(shape_of_array(arrays[place], mode == GOSS_ARRAY_EXACT));
      if (has_absent) found.places.push_back(place);
    });
    if (error) fail(error->status(), "arrays[", place, "]: ", error->what());
  }
  if (!found.places.empty() && found.places.back() + 1 == std::ssize(found.places)) found.places.clear();
  return found;
}

/// Registers the tensors if the list is new.
std::span<TensorSlot* const> slots_of_list(goss_comm& comm, const ArrayLists::Description& list) {
  if (list.shapes.empty()) return {};
  std::span<TensorSlot* const> slots = comm.array_lists.find(list);
  if (slots.empty() && comm.communicator->is_in_step()) {
    slots = comm.steps->add_list(list);
  } else if (slots.empty()) {
    comm.communicator->expect_not_begun("outside of steps, the first call with a list of arrays");
    slots = comm.array_lists.add(*comm.communicator, list);
  }
  if (slots.front()->idle_keys != nullptr) return slots;
  for (TensorSlot* const slot : slots) handle_of(*slot, comm);
  return slots;
}

/// Returns null if no two entries share memory.
const TensorSlot* find_overlap(std::vector<AverageList::Entry> entries) {
  const auto address = [](const AverageList::Entry& entry) { return reinterpret_cast<std::uintptr_t>(entry.data); };
  if (!std::ranges::is_sorted(entries, {}, address)) std::ranges::sort(entries, {}, address);
  std::uintptr_t end = 0;
  for (const AverageList::Entry& entry : entries) {
    const std::size_t bytes = entry.slot->tensor->shape().bytes();
    if (bytes == 0 || entry.data == nullptr) continue;
    if (address(entry) < end) return entry.slot;
    end = address(entry) + bytes;
  }
  return nullptr;
}

void reduce_arrays(goss_comm& comm, const ArrayLists::Description& description, const goss_array* arrays,
                   AverageList call) {
  Communicator& communicator = *comm.communicator;
  const std::span<TensorSlot* const> slots = slots_of_list(comm, description);
  if (slots.empty()) {
    communicator.expect_no_step("goss_allreduce_arrays without arrays");
    return Average(communicator).make_without_tensors(call);
  }
  call.entries.reserve(slots.size());
  for (TensorSlot* const slot : slots) {
    slot->tensor->expect_allowed(Refused::all_reduce);
    note_call(*slot, Use::all_reduce);
    const goss_array& array = arrays[description.place_of(call.entries.size())];
    call.entries.push_back({slot, static_cast<std::byte*>(array.data)});
  }
  call.places = description.places;
  call.overlapping = find_overlap(call.entries);
  comm.array_lists.begin_call(description, call);
  communicator.post(call, Communicator::Form::blocking);
  communicator.wait(*slots.front());
  comm.array_lists.count_call(*slots.front());
}

}  // namespace

goss_status goss_allreduce_arrays(goss_comm* comm, int model, int count, const goss_array* arrays, goss_op op,
                                  const goss_samples* mine, goss_samples* all) {
  return guard([&] {
    const bool is_in_step = comm_of(comm).is_in_step();
    const ArrayLists::Description description = description_of(model, count, arrays);
    AverageList call = list_with(mine, all);
    call.of_arrays = true;
    call.op = op_of(op);
    reduce_arrays(*comm, description, arrays, std::move(call));
    // A wrapper that returns these sums by value must not return those of a call that is yet to be repeated.
    if (is_in_step && all != nullptr) *all = {NAN, NAN};
  });
}

goss_status goss_tensors_of_arrays(goss_comm* comm, int model, int count, const goss_array* arrays,
                                   goss_tensor** tensors) {
  return guard([&] {
    comm_of(comm);
    const ArrayLists::Description description = description_of(model, count, arrays);
    if (count > 0) required(tensors, "tensors");
    const std::span<TensorSlot* const> slots = slots_of_list(*comm, description);
    if (!slots.empty()) comm->array_lists.keep(description);
    std::fill_n(tensors, count, nullptr);
    for (std::size_t i = 0; i < slots.size(); ++i) {
      tensors[description.place_of(i)] = reinterpret_cast<goss_tensor*>(slots[i]);
    }
  });
}

goss_status goss_free_lists(goss_comm* comm, int model) {
  return guard([&] {
    comm_of(comm).expect_not_begun("goss_free_lists");
    comm->array_lists.free(model);
  });
}
