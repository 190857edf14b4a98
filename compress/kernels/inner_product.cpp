#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/inner_product.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <array>
#include <cstring>
#include <numeric>
#include <type_traits>

#include "compress/kernels/inner_product.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;

/// Element i goes to sum i mod 16, whatever the width of the vectors.
using PartialSums = std::array<double, 16>;

template <typename Real>
HWY_INLINE void add_to_partial_sums(const std::byte* left, const std::byte* right, PartialSums& sums) {
  const hn::CappedTag<double, 8> d;
  const auto load = [d](const std::byte* from) HWY_ATTR {
    if constexpr (std::is_same_v<Real, double>) {
      return hn::LoadU(d, reinterpret_cast<const double*>(from));
    } else {
      return hn::PromoteTo(d, hn::LoadU(hn::Rebind<float, decltype(d)>(), reinterpret_cast<const float*>(from)));
    }
  };
  for (std::size_t i = 0; i < sums.size(); i += hn::Lanes(d)) {
    const auto product = hn::Mul(load(left + i * sizeof(Real)), load(right + i * sizeof(Real)));
    hn::StoreU(hn::Add(hn::LoadU(d, &sums[i]), product), d, &sums[i]);
  }
}

template <typename Real>
HWY_INLINE double inner_product_of(Bytes left, Bytes right) {
  constexpr std::size_t kBytesAhead = 4096;
  constexpr std::size_t kStep = std::tuple_size_v<PartialSums> * sizeof(Real);
  PartialSums sums{};
  std::size_t at = 0;
  for (; at + kStep <= left.size(); at += kStep) {
    hwy::Prefetch(&right[at] + kBytesAhead);
    add_to_partial_sums<Real>(&left[at], &right[at], sums);
  }
  if (at < left.size()) {
    alignas(Real) std::byte tails[2][kStep] = {};
    std::memcpy(tails[0], &left[at], left.size() - at);
    std::memcpy(tails[1], &right[at], left.size() - at);
    add_to_partial_sums<Real>(tails[0], tails[1], sums);
  }
  return std::accumulate(sums.begin(), sums.end(), 0.0);
}

double inner_product(DType type, Bytes left, Bytes right) {
  return type == DType::float64 ? inner_product_of<double>(left, right) : inner_product_of<float>(left, right);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(inner_product);

double inner_product(DType type, Bytes left, Bytes right) noexcept {
  return HWY_DYNAMIC_DISPATCH(inner_product)(type, left, right);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
