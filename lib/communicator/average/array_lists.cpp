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

std::span<TensorSlot* const> ArrayLists::find(const Description& list) {
  const std::lock_guard lock(mutex_);
  const auto found = lists_.find({list.model, hash_of_shapes(list.shapes)});
  return found == lists_.end() ? std::span<TensorSlot* const>() : found->second;
}

/// Other ranks may be in an average of a list that they know. So the ranks first compare the new list in an average.
std::span<TensorSlot* const> ArrayLists::add(Communicator& comm, const Description& list) {
  const std::uint64_t hash = hash_of_shapes(list.shapes);
  std::vector<Registration> wanted;
  for (const auto& [dtype, is_exact, rows, columns] : list.shapes) {
    const ArrayPlace place{list.model, hash, is_exact != 0};
    Shape shape{static_cast<DType>(dtype), {rows, columns}};
    if (rows == 1) shape.dims = {columns};
    wanted.push_back({.name = sentence("array ", wanted.size(), " of ", place.name()),
                      .shape = shape,
                      .codec = place.is_exact ? "identity" : "",
                      .array = place});
  }
  Average(comm).make_without_tensors({.entries = {}, .of_arrays = true, .announced = wanted, .places = list.places});
  std::vector<TensorSlot*> slots = comm.create_tensors(wanted);
  const std::lock_guard lock(mutex_);
  const std::vector<TensorSlot*>& kept = lists_[{list.model, hash}] = std::move(slots);
  if (comm.team().rank == 0 && !has_warned_) warn_of_growth(comm.team().log, list.model);
  return kept;
}

void ArrayLists::free(int model) {
  std::vector<TensorSlot*> slots;
  {
    const std::lock_guard lock(mutex_);
    const auto first = lists_.lower_bound({model, 0});
    const auto end = lists_.upper_bound({model, UINT64_MAX});
    for (auto list = first; list != end; ++list) slots.insert(slots.end(), list->second.begin(), list->second.end());
    for (const TensorSlot* const slot : slots) slot->comm->tensors().expect_idle(*slot);
    for (const TensorSlot* const slot : slots) first_calls_.erase(slot);
    lists_.erase(first, end);
  }
  for (TensorSlot* const slot : slots) slot->comm->destroy_tensor(*slot);
}

/// Two lists take turns if a list of model 0 returns to its first address after another address.
void ArrayLists::watch_sharing(std::span<TensorSlot* const> slots, const Description& list, const void* address) {
  if (std::ranges::all_of(slots, [](const TensorSlot* slot) { return slot->tensor->exact(); })) return;
  const std::lock_guard lock(mutex_);
  FirstCall& first = first_calls_.try_emplace(slots.front(), FirstCall{address, list.places}).first->second;
  first.has_left_address |= address != first.address;
  const bool takes_turns = list.model == 0 && first.has_left_address && address == first.address;
  if ((!takes_turns && list.places == first.places) || std::exchange(has_warned_of_sharing_, true)) return;
  const Log& log = slots.front()->comm->team().log;
  if (takes_turns) {
    log.warn("goss_allreduce_arrays gets lists of the same shapes from several addresses in turn, all as model 0. ",
             "Different layers or models would get each other's residuals: give each list its own `model`. If one ",
             "list only moves, any other number than 0 spares this warning");
  } else {
    log.warn("goss_allreduce_arrays gets arrays of the same shapes at other places in the list of model ", list.model,
             ", since other arrays are absent or not allocated. Different arrays would get each other's residuals: ",
             "give each choice of arrays its own `model`");
  }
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
           ". Each list keeps its own memory and residuals. Give each model one number and lasting shapes, or call ",
           "goss_free_lists when a model's shapes change");
}

}  // namespace gossamer
