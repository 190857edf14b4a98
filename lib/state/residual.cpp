#include "lib/state/residual.hpp"

#include <cmath>

#include "compress/kernels/kernels.hpp"

namespace gossamer {

std::span<float> Residual::whole() {
  const std::span<float> kept = state_.residual;
  if (!share_ && !kept.empty()) {
    state_.carried.add_into(kept, 0);
    state_.carried.clear();
    return kept;
  }
  const std::span<float> all = state_.carried.values(shape_.count());
  if (!kept.empty()) kernels::add(all.subspan(first_kept(), kept.size()), kept);
  std::ranges::fill(kept, 0.0F);
  return all;
}

void Residual::divide() {
  if (!share_ || state_.residual.empty()) return;
  state_.carried.add_into(state_.residual, share_->offset);
  state_.carried.forget(*share_);
}

void Residual::place(Bytes floats, std::size_t first, bool adds) {
  const auto floats_between = [&](std::uint64_t begin, std::uint64_t end) {
    return floats.subspan((begin - first) * sizeof(float), (end - begin) * sizeof(float));
  };
  // `kept` is the residual of the elements from number `kept_first` on, and may be empty.
  const auto put = [&](ElementRange part, std::span<float> kept, std::uint64_t kept_first) {
    const ElementRange own = ElementRange{kept_first, kept.size()}.within(part);
    if (own.count > 0) {
      const std::span<float> out = kept.subspan(own.offset - kept_first, own.count);
      if (adds) {
        add_floats(floats_between(own.offset, own.end()), out);
      } else {
        kernels::copy(floats_between(own.offset, own.end()), std::as_writable_bytes(out).data());  // That keeps −0.
      }
    }
    state_.carried.add(shape_.count(), part.offset, floats_between(part.offset, own.offset));
    state_.carried.add(shape_.count(), own.end(), floats_between(own.end(), part.end()));
  };
  const ElementRange given{first, floats.size() / sizeof(float)};
  if (shards_ == nullptr) put(given, state_.residual, first_kept());
  for (int rank = 0; shards_ != nullptr && rank < shards_->ranks(); ++rank) {
    const ElementRange shard = shards_->of(rank);
    if (const ElementRange part = shard.within(given); part.count > 0) put(part, kept_for_(rank), shard.offset);
  }
  if (!state_.carried.empty() && gpu_ != nullptr) state_.carried.reserve(shape_.bytes(), *gpu_);
}

void Residual::copy_to(std::span<float> out) const {
  std::ranges::fill(out, 0.0F);
  if (shards_ == nullptr) std::ranges::copy(state_.residual, out.subspan(first_kept()).begin());
  for (int rank = 0; shards_ != nullptr && !state_.residual.empty() && rank < shards_->ranks(); ++rank)
    std::ranges::copy(kept_for_(rank), out.subspan(shards_->of(rank).offset).begin());
  state_.carried.add_into(out, 0);
}

double Residual::norm() const {
  if (state_.carried.empty()) return std::sqrt(kernels::sum_of_squares(state_.residual));
  std::vector<float> all(shape_.count());
  copy_to(all);
  return std::sqrt(kernels::sum_of_squares(all));
}

}  // namespace gossamer
