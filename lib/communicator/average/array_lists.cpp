#include "lib/communicator/average/array_lists.hpp"

#include "lib/communicator/average/average.hpp"

namespace gossamer {
namespace {

// A program that has so many lists is likely to make new lists for as long as it runs.
constexpr std::ptrdiff_t kManyListsOfModel = 16;
constexpr std::size_t kManyLists = 1000;

std::uint64_t hash_of_shapes(std::span<const ArrayLists::ArrayShape> shapes) noexcept {
  return fnv1a(reinterpret_cast<const char*>(shapes.data()), shapes.size_bytes());
}

}  // namespace

ArrayLists::~ArrayLists() {
  for (const auto& [key, slots] : lists_) {
    for (TensorSlot* const slot : slots) slot->comm->destroy_tensor(*slot);
  }
}

std::span<TensorSlot* const> ArrayLists::find(int model, std::span<const ArrayShape> shapes) {
  const std::lock_guard lock(mutex_);
  const auto found = lists_.find({model, hash_of_shapes(shapes)});
  return found == lists_.end() ? std::span<TensorSlot* const>() : found->second;
}

/// Other ranks may be in an average of a list that they know. So the ranks first compare the new list in an average.
std::span<TensorSlot* const> ArrayLists::add(Communicator& comm, int model, std::span<const ArrayShape> shapes) {
  const ArrayPlace place{model, hash_of_shapes(shapes)};
  std::vector<Registration> wanted;
  for (const auto& [dtype, rows, columns] : shapes) {
    Shape shape{static_cast<DType>(dtype), {rows, columns}};
    if (rows == 1) shape.dims = {columns};
    wanted.push_back({.name = sentence("array ", wanted.size(), " of ", place.name()), .shape = shape, .array = place});
  }
  Average(comm).make_without_tensors({.entries = {}, .of_arrays = true, .announced = wanted});
  std::vector<TensorSlot*> slots = comm.create_tensors(wanted);
  const std::lock_guard lock(mutex_);
  const std::vector<TensorSlot*>& kept = lists_[{model, place.shapes}] = std::move(slots);
  if (comm.team().rank == 0 && !has_warned_) warn_of_growth(comm.team().log, model);
  return kept;
}

void ArrayLists::note_address(std::span<TensorSlot* const> list, const void* address) {
  if (std::ranges::all_of(list, [](const TensorSlot* slot) { return slot->tensor->exact(); })) return;
  const std::lock_guard lock(mutex_);
  Addresses& known = addresses_.try_emplace(list.front(), Addresses{address}).first->second;
  known.has_left |= address != known.first;
  if (!known.has_left || address != known.first || std::exchange(has_warned_of_sharing_, true)) return;
  list.front()->comm->team().log.warn(
      "goss_allreduce_arrays gets lists of the same shapes from several addresses in turn, all as model 0. Different ",
      "layers or models would get each other's residuals: give each list its own `model`. If one list only moves, any ",
      "other number than 0 spares this warning");
}

/// The caller has locked mutex_.
void ArrayLists::warn_of_growth(const Log& log, int model) {
  const std::ptrdiff_t of_model =
      std::distance(lists_.lower_bound({model, 0}), lists_.upper_bound({model, UINT64_MAX}));
  has_warned_ = of_model >= kManyListsOfModel || lists_.size() >= kManyLists;
  if (!has_warned_) return;
  log.warn("goss_allreduce_arrays has met ",
           of_model >= kManyListsOfModel ? sentence(of_model, " different lists of model ", model)
                                         : sentence(lists_.size(), " different lists"),
           ". Each list keeps its own memory and residuals until goss_comm_destroy. Give each model one number and ",
           "lasting shapes, and pass arrays of changing sizes to goss_comm_allreduce");
}

}  // namespace gossamer
