#include "lib/tensor/state_part.hpp"

#include <algorithm>
#include <cmath>

#include "compress/kernels/kernels.hpp"

namespace gossamer {

StatePart::StatePart(Tensor& tensor)
    : summed(tensor.summed()),
      state(summed.plan().state()),
      elements{0, tensor.shape().count()},
      share(summed.plan().share()),
      residual(state.residual),
      mixed(&summed) {
  if (&summed == &tensor) return;
  elements.offset = tensor.role().member->offset;
  owns_codec = tensor.role().bucket->is_first(*tensor.role().member);
  if (!owns_codec) mixed = &tensor;
  // Where the ranks of a host sum first, this rank has only the elements that lie in its share of the vector.
  const ElementRange kept = share.value_or(ElementRange{0, summed.shape().count()});
  const ElementRange own = kept.within(elements);
  residual =
      own.count > 0 && !residual.empty() ? residual.subspan(own.offset - kept.offset, own.count) : std::span<float>();
  if (share) share = {own.offset - elements.offset, own.count};
}

void StatePart::forget_residual() const {
  std::ranges::fill(residual, 0.0F);
  forget_carried();
}

void StatePart::forget_carried() const {
  state.carried.forget(elements);
  state.residual_owner.reset();
  if (elements.count == summed.shape().count()) state.residual_ranks = 0;  // Otherwise other tensors have residuals.
  state.is_edited = true;
}

void forget_gradients(Tensor& tensor) {
  const StatePart part(tensor);
  part.forget_residual();
  if (part.state.codec().state().empty()) return;
  part.state.reset_codec();
  part.state.resets_codec = true;
}

void copy_residual(Tensor& tensor, std::span<float> out) {
  if (!tensor.role().bucket) return tensor.plan().residual_to_read().copy_to(out);
  std::ranges::fill(out, 0.0F);
  if (!tensor.role().bucket->is_sealed()) return;
  const StatePart part(tensor);
  std::ranges::copy(part.residual, out.subspan(part.share.value_or(ElementRange()).offset).begin());
  part.state.carried.add_into(out, part.elements.offset);
}

double residual_norm(Tensor& tensor) {
  if (!tensor.role().bucket) return tensor.plan().residual_to_read().norm();
  if (!tensor.role().bucket->is_sealed()) return 0;
  const StatePart part(tensor);
  if (part.state.carried.empty()) return std::sqrt(kernels::sum_of_squares(part.residual));
  std::vector<float> all(part.elements.count);
  copy_residual(tensor, all);
  return std::sqrt(kernels::sum_of_squares(all));
}

}  // namespace gossamer
