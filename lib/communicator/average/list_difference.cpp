#include "lib/communicator/average/list_difference.hpp"

namespace gossamer {
namespace {

struct RankPlace {
  int rank;
  ListPlace place;

  [[nodiscard]] bool is_missing() const noexcept { return place.id == ListPlace().id; }
  [[nodiscard]] bool is_array() const noexcept { return place.array.dtype >= 0; }
  [[nodiscard]] std::string array_in_words() const {
    if (!is_array()) return is_missing() ? "missing" : "a tensor of goss_average";
    const ListPlace::Array& array = place.array;
    return sentence(array.rows == 1 ? "" : sentence(array.rows, " x "), array.columns, " ",
                    name_of(static_cast<DType>(array.dtype & 3)), array.is_exact != 0 ? " (exact)" : "");
  }
  [[nodiscard]] std::string tensor_in_words(const TensorTable& tensors) const {
    if (is_missing()) return "missing";
    const std::string name = tensors.name_of(place.id);
    return name.empty() ? "a tensor that this rank has destroyed" : "'" + name + "'";
  }
};

std::string difference_of_arrays(std::size_t position, const RankPlace& a, const RankPlace& b) {
  if (a.is_array() && b.is_array() && a.place.array.model != b.place.array.model) {
    return sentence("rank ", a.rank, " passes model ", a.place.array.model, " and rank ", b.rank, " model ",
                    b.place.array.model, "; all ranks must pass the same number");
  }
  return sentence("arrays[", position, "] is ", a.array_in_words(), " on rank ", a.rank, " and ", b.array_in_words(),
                  " on rank ", b.rank, "; all ranks must list the same types and shapes in the same order");
}

std::string difference_of_tensors(std::size_t position, const RankPlace& a, const RankPlace& b,
                                  const TensorTable& tensors) {
  if (a.place.id == b.place.id && std::max(a.place.step, b.place.step) == ListPlace::kAnnounced) {
    const bool is_first = a.place.step == ListPlace::kAnnounced;
    return sentence("rank ", is_first ? a.rank : b.rank, " has freed this list of model ", a.place.array.model,
                    ", and rank ", is_first ? b.rank : a.rank, " has not: call goss_free_lists on all ranks");
  }
  if (a.place.id == b.place.id) {
    return sentence("on ", a.tensor_in_words(tensors), " rank ", a.rank, " is at call ", a.place.step, ", rank ",
                    b.rank, " at ", b.place.step, ": load states of one step");
  }
  return sentence("tensors[", position, "] is ", a.tensor_in_words(tensors), " on rank ", a.rank, " and ",
                  b.tensor_in_words(tensors), " on rank ", b.rank,
                  "; all ranks must list the same tensors in the same order");
}

}  // namespace

ListPlace ListPlace::of(const Shape& shape, const std::optional<ArrayPlace>& array) noexcept {
  if (!array) return {};
  return {.array = {shape.dims.size() > 1 ? shape.dims.front() : 1, shape.dims.back(),
                    static_cast<std::int16_t>(shape.dtype), array->is_exact, array->model}};
}

/// The arrays come first, since a single array of another shape gives all tensors of the list other names.
std::string first_difference(std::span<const ListPlace> all, std::span<const int> ranks, const TensorTable& tensors) {
  const std::size_t length = all.size() / ranks.size();
  for (const bool of_arrays : {true, false}) {
    for (std::size_t i = length; i < all.size(); ++i) {
      const std::size_t position = i % length;
      if (of_arrays ? all[i].array == all[position].array : all[i] == all[position]) continue;
      const RankPlace first{ranks.front(), all[position]};
      const RankPlace second{ranks[i / length], all[i]};
      return of_arrays ? difference_of_arrays(position, first, second)
                       : difference_of_tensors(position, first, second, tensors);
    }
  }
  return {};
}

}  // namespace gossamer
