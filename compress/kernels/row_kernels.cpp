#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/row_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <array>

#include "compress/kernels/row_kernels.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE::rows {

namespace hn = hwy::HWY_NAMESPACE;

constexpr std::size_t kMaxLanes = 8;

template <class D>
HWY_INLINE hn::Vec<D> load(D d, const double* from) {
  return hn::LoadU(d, from);
}
template <class D>
HWY_INLINE hn::Vec<D> load(D d, const float* from) {
  return hn::PromoteTo(d, hn::LoadU(hn::Rebind<float, D>(), from));
}

template <class D>
HWY_INLINE void store(D d, hn::Vec<D> values, double* to) {
  hn::StoreU(values, d, to);
}
template <class D>
HWY_INLINE void store(D, hn::Vec<D> values, float* to) {
  const hn::Rebind<float, D> narrow;
  hn::StoreU(hn::DemoteTo(narrow, values), narrow, to);
}

template <class D>
HWY_INLINE void add_to(D d, hn::Vec<D> values, double* sums) {
  store(d, hn::Add(load(d, sums), values), sums);
}

/// Calls work(d, column, column mod 8) for the vectors of eight columns at a time, and then for single columns. Where
/// vectors have a fixed length the inner loop unrolls, and what the third argument selects stays in registers.
template <typename Work>
HWY_INLINE void for_columns(std::size_t count, Work work) {
  const hn::CappedTag<double, kMaxLanes> d;
  std::size_t j = 0;
  for (; j + kMaxLanes <= count; j += kMaxLanes) {
    for (std::size_t k = 0; k < kMaxLanes; k += hn::Lanes(d)) work(d, j + k, k);
  }
  for (; j < count; ++j) work(hn::CappedTag<double, 1>(), j, j % kMaxLanes);
}

/// Σ term(d, column). Column j goes to the partial sum j mod 8, whatever the width of the vectors.
template <typename Term>
HWY_INLINE double sum_over(std::size_t count, Term term) {
  std::array<double, kMaxLanes> sums{};
  for_columns(count, [&](auto d, std::size_t j, std::size_t k) HWY_ATTR { add_to(d, term(d, j), &sums[k]); });
  return ((sums[0] + sums[4]) + (sums[2] + sums[6])) + ((sums[1] + sums[5]) + (sums[3] + sums[7]));
}

template <typename Real>
HWY_INLINE double add(const Real* row, std::span<double> column_sums) {
  return sum_over(column_sums.size(), [=](auto d, std::size_t j) HWY_ATTR {
    const auto values = load(d, row + j);
    add_to(d, values, &column_sums[j]);
    return values;
  });
}

template <typename Real>
HWY_INLINE double weighted_sum(const Real* row, std::span<const double> factors) {
  return sum_over(factors.size(),
                  [=](auto d, std::size_t j) HWY_ATTR { return hn::Mul(load(d, row + j), load(d, &factors[j])); });
}

template <typename Real>
HWY_INLINE void scale(Real* row, RowScaling by) {
  for_columns(by.factors.size(), [=](auto d, std::size_t j, std::size_t) HWY_ATTR {
    const auto values = load(d, row + j);
    const auto scaled = hn::Mul(hn::Mul(values, load(d, &by.factors[j])), hn::Set(d, by.scale));
    const auto filled = hn::Add(scaled, hn::Mul(load(d, &by.fillings[j]), hn::Set(d, by.filling_scale)));
    store(d, hn::Max(filled, hn::Mul(values, hn::Set(d, by.least_factor))), row + j);
  });
}

}  // namespace gossamer::kernels::HWY_NAMESPACE::rows

namespace gossamer::kernels::HWY_NAMESPACE {

double add_row(DType type, const void* row, std::span<double> column_sums) {
  return type == DType::float64 ? rows::add(static_cast<const double*>(row), column_sums)
                                : rows::add(static_cast<const float*>(row), column_sums);
}

double weighted_row_sum(DType type, const void* row, std::span<const double> factors) {
  return type == DType::float64 ? rows::weighted_sum(static_cast<const double*>(row), factors)
                                : rows::weighted_sum(static_cast<const float*>(row), factors);
}

void scale_row(DType type, void* row, const RowScaling& scaling) {
  if (type == DType::float64) return rows::scale(static_cast<double*>(row), scaling);
  rows::scale(static_cast<float*>(row), scaling);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(add_row);
HWY_EXPORT(weighted_row_sum);
HWY_EXPORT(scale_row);

double add_row(DType type, const void* row, std::span<double> column_sums) noexcept {
  return HWY_DYNAMIC_DISPATCH(add_row)(type, row, column_sums);
}

double weighted_row_sum(DType type, const void* row, std::span<const double> factors) noexcept {
  return HWY_DYNAMIC_DISPATCH(weighted_row_sum)(type, row, factors);
}

void scale_row(DType type, void* row, const RowScaling& scaling) noexcept {
  HWY_DYNAMIC_DISPATCH(scale_row)(type, row, scaling);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
