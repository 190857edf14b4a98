#include "lib/tensor/state_part.hpp"

#include <algorithm>
#include <cmath>

#include "compress/kernels/kernels.hpp"

namespace gossamer {

StatePart::StatePart(Tensor& tensor)
    : summed(tensor.role().bucket ? tensor.role().bucket->vector() : tensor),
      state(summed.plan().state()),
      elements{0, tensor.shape().count()},
      share(summed.plan().share()),
      residual(state.residual) {
  if (&summed == &tensor) return;
  elements.offset = tensor.role().member->offset;
  owns_codec = tensor.role().bucket->is_first(*tensor.role().member);
  // Where the ranks of a host sum first, this rank has only the elements that lie in its share of the vector.
  const ElementRange kept = share.value_or(ElementRange{0, summed.shape().count()});
  const ElementRange own = kept.within(elements);
  residual =
      own.count > 0 && !residual.empty() ? residual.subspan(own.offset - kept.offset, own.count) : std::span<float>();
  if (share) share = {own.offset - elements.offset, own.count};
}

void StatePart::forget_residual() const {
  std::ranges::fill(residual, 0.0F);
  state.carried.forget(elements);
  state.residual_owner.reset();
}

void StatePart::place_residual(Bytes floats, ElementRange range, bool adds) const {
  const Shards* const shards = summed.plan().shards();
  if (shards == nullptr)
    return place_in(residual, share.value_or(ElementRange{0, elements.count}), floats, range, adds);
  for (int rank = 0; rank < shards->ranks(); ++rank) {
    const ElementRange shard = shards->of(rank);
    const ElementRange part = shard.within(range);
    if (part.count == 0) continue;
    place_in(summed.plan().residual_of_shard(rank), shard, floats.subspan((part.offset - range.offset) * sizeof(float)),
             part, adds);
  }
}

/// `kept_residual` belongs to the elements `kept`, unless it is empty.
void StatePart::place_in(std::span<float> kept_residual, ElementRange kept, Bytes floats, ElementRange range,
                         bool adds) const {
  if (kept_residual.empty()) kept = {range.offset, 0};
  const ElementRange own = kept.within(range);
  const auto floats_between = [&](std::uint64_t begin, std::uint64_t end) {
    return floats.subspan((begin - range.offset) * sizeof(float), (end - begin) * sizeof(float));
  };
  if (own.count > 0) {
    const std::span<float> place = kept_residual.subspan(own.offset - kept.offset, own.count);
    if (adds) {
      add_floats(floats_between(own.offset, own.end()), place);
    } else {
      // A copy keeps −0.
      std::ranges::copy(floats_between(own.offset, own.end()), std::as_writable_bytes(place).begin());
    }
  }
  const std::size_t all = summed.shape().count();
  state.carried.add(all, elements.offset + range.offset, floats_between(range.offset, own.offset));
  state.carried.add(all, elements.offset + own.end(), floats_between(own.end(), range.end()));
  if (!state.carried.empty()) summed.plan().prepare_to_carry();
}

void copy_residual(Tensor& tensor, std::span<float> out) {
  if (!tensor.role().bucket) return tensor.plan().copy_residual(out);
  std::ranges::fill(out, 0.0F);
  if (!tensor.role().bucket->is_sealed()) return;
  const StatePart part(tensor);
  std::ranges::copy(part.residual, out.subspan(part.share.value_or(ElementRange()).offset).begin());
  part.state.carried.add_into(out, part.elements.offset);
}

double residual_norm(Tensor& tensor) {
  if (!tensor.role().bucket) return tensor.plan().residual_norm();
  if (!tensor.role().bucket->is_sealed()) return 0;
  const StatePart part(tensor);
  if (part.state.carried.empty()) return std::sqrt(kernels::sum_of_squares(part.residual));
  std::vector<float> all(part.elements.count);
  copy_residual(tensor, all);
  return std::sqrt(kernels::sum_of_squares(all));
}

}  // namespace gossamer
