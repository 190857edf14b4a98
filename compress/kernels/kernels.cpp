#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>
#include <cmath>
#include <functional>

#include "base/threads.hpp"
#include "compress/kernels/finite-inl.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/lanes-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

constexpr std::size_t kPrefetchBytes = kPrefetchFloats * sizeof(float);

/// out ← op(out, in), vector by vector. Returns whether every result is finite.
template <class Lanes, class Op>
HWY_INLINE bool transform(MutableBytes out, Bytes in, const Op& op) {
  const typename Lanes::D d;
  const std::size_t step = hn::Lanes(d) * Lanes::kBytes;
  auto found = nothing_found(d);
  const auto transform_vector = [&](std::size_t first) HWY_ATTR {
    const auto result = op(d, Lanes::load(d, out.data() + first), Lanes::load(d, in.data() + first));
    found = look_at(d, Lanes::store(d, result, out.data() + first), found);
  };
  constexpr std::size_t kVectors = 4;
  constexpr std::size_t kLineBytes = 64;
  std::size_t at = 0;
  for (; at + kVectors * step <= out.size(); at += kVectors * step) {
    for (std::size_t line = 0; line < kVectors * step; line += kLineBytes) {
      hwy::Prefetch(out.data() + at + line + kPrefetchBytes);
      hwy::Prefetch(in.data() + at + line + kPrefetchBytes);
    }
    for (std::size_t i = 0; i < kVectors; ++i) transform_vector(at + i * step);
  }
  for (; at + step <= out.size(); at += step) transform_vector(at);
  if (at < out.size()) {
    HWY_ALIGN std::byte tail_out[hn::MaxLanes(d) * Lanes::kBytes] = {};
    HWY_ALIGN std::byte tail_in[hn::MaxLanes(d) * Lanes::kBytes] = {};
    std::memcpy(tail_out, out.data() + at, out.size() - at);
    std::memcpy(tail_in, in.data() + at, out.size() - at);
    const auto result = op(d, Lanes::load(d, tail_out), Lanes::load(d, tail_in));
    found = look_at(d, Lanes::store(d, result, tail_out), found);
    std::memcpy(out.data() + at, tail_out, out.size() - at);
  }
  return nothing_in(d, found);
}

template <class Value>
struct AddScaled {
  Value scale;
  template <class D, class V>
  HWY_INLINE V operator()(D d, V out, V in) const {
    return hn::MulAdd(in, hn::Set(d, scale), out);
  }
};

struct Add {
  template <class D, class V>
  HWY_INLINE V operator()(D, V out, V in) const {
    return hn::Add(out, in);
  }
};

struct AddThereAndBack {
  float scale;
  template <class D, class V>
  HWY_INLINE V operator()(D d, V out, V in) const {
    return hn::Mul(hn::Mul(hn::Add(out, in), hn::Set(d, scale)), hn::Set(d, 1 / scale));
  }
};

struct AddAndScale {
  float scale;
  template <class D, class V>
  HWY_INLINE V operator()(D d, V out, V in) const {
    return hn::Mul(hn::Add(out, in), hn::Set(d, scale));
  }
};

template <class Value>
struct Rescale {
  Value scale;
  template <class D, class V>
  HWY_INLINE V operator()(D d, V out, V) const {
    return hn::Mul(out, hn::Set(d, scale));
  }
};

template <template <class> class Op, class Lanes>
HWY_INLINE bool scaled(MutableBytes out, Bytes in, double scale) {
  using Value = typename Lanes::Value;
  return transform<Lanes>(out, in, Op<Value>{static_cast<Value>(scale)});
}

template <template <class> class Op>
HWY_INLINE bool for_type(DType type, MutableBytes out, Bytes in, double scale) {
  switch (type) {
    case DType::float64:
      return scaled<Op, Float64Lanes>(out, in, scale);
    case DType::float16:
      return scaled<Op, Float16Lanes>(out, in, scale);
    case DType::bfloat16:
      return scaled<Op, BFloat16Lanes>(out, in, scale);
    case DType::float32:
      break;
  }
  return scaled<Op, Float32Lanes>(out, in, scale);
}

void add_scaled(DType type, MutableBytes out, Bytes in, double scale) {
  if (type == DType::float32 && scale == 1.0) {
    transform<Float32Lanes>(out, in, Add{});
  } else {
    for_type<AddScaled>(type, out, in, scale);
  }
}

void add_and_scale(MutableBytes out, Bytes in, float scale) {
  transform<Float32Lanes>(out, in, AddAndScale{scale});
}

bool rescale(DType type, MutableBytes values, double scale) {
  return for_type<Rescale>(type, values, values, scale);
}

template <class Lanes>
HWY_INLINE bool finite(Bytes values) {
  const typename Lanes::D d;
  const std::size_t step = hn::Lanes(d) * Lanes::kBytes;
  auto found = nothing_found(d);
  // A core reads several distant parts at once faster than a single part, since the hardware prefetches each part.
  constexpr std::size_t kParts = 4;
  const std::size_t part = values.size() / (kParts * step) * step;
  for (std::size_t at = 0; at < part; at += step) {
    for (std::size_t i = 0; i < kParts; ++i) found = look_at(d, Lanes::load(d, values.data() + i * part + at), found);
  }
  std::size_t at = kParts * part;
  for (; at + step <= values.size(); at += step) found = look_at(d, Lanes::load(d, values.data() + at), found);
  HWY_ALIGN std::byte tail[hn::MaxLanes(d) * Lanes::kBytes] = {};
  if (at < values.size()) std::memcpy(tail, values.data() + at, values.size() - at);
  return nothing_in(d, look_at(d, Lanes::load(d, tail), found));
}

bool all_finite(DType type, Bytes values) {
  switch (type) {
    case DType::float64:
      return finite<Float64Lanes>(values);
    case DType::float16:
      return finite<Float16Lanes>(values);
    case DType::bfloat16:
      return finite<BFloat16Lanes>(values);
    case DType::float32:
      break;
  }
  return finite<Float32Lanes>(values);
}

/// out ← op(out, in), then in ← 0.
template <class Op>
HWY_INLINE void move(std::span<float> in, std::span<float> out, const Op& op) {
  const hn::ScalableTag<float> d;
  const std::size_t step = hn::Lanes(d);
  std::size_t i = 0;
  for (; i + step <= in.size(); i += step) {
    hwy::Prefetch(in.data() + i + kPrefetchFloats);
    hwy::Prefetch(out.data() + i + kPrefetchFloats);
    hn::StoreU(op(d, hn::LoadU(d, out.data() + i), hn::LoadU(d, in.data() + i)), d, out.data() + i);
    hn::StoreU(hn::Zero(d), d, in.data() + i);
  }
  const hn::CappedTag<float, 1> one;
  for (; i < in.size(); ++i) {
    hn::Store(op(one, hn::Load(one, out.data() + i), hn::Load(one, in.data() + i)), one, out.data() + i);
    in[i] = 0;
  }
}

struct Scale {
  float scale;
  template <class D, class V>
  HWY_INLINE V operator()(D d, V, V in) const {
    return hn::Mul(in, hn::Set(d, scale));
  }
};

void move_scaled(std::span<float> in, float scale, std::span<float> out) {
  move(in, out, Scale{scale});
}

void move_added(std::span<float> in, float scale, std::span<float> out) {
  move(in, out, AddThereAndBack{scale});
}

double sum_of_squares(const float* values, std::size_t count) {
  const hn::ScalableTag<double> d;
  const hn::Rebind<float, decltype(d)> d32;
  const std::size_t step = hn::Lanes(d);
  auto sum0 = hn::Zero(d);
  auto sum1 = hn::Zero(d);
  std::size_t i = 0;
  for (; i + 2 * step <= count; i += 2 * step) {
    hwy::Prefetch(values + i + kPrefetchFloats);
    const auto value0 = hn::PromoteTo(d, hn::LoadU(d32, values + i));
    const auto value1 = hn::PromoteTo(d, hn::LoadU(d32, values + i + step));
    sum0 = hn::MulAdd(value0, value0, sum0);
    sum1 = hn::MulAdd(value1, value1, sum1);
  }
  double sum = hn::GetLane(hn::SumOfLanes(d, hn::Add(sum0, sum1)));
  for (; i < count; ++i) sum += static_cast<double>(values[i]) * static_cast<double>(values[i]);
  return sum;
}

/// Moments, summed up in each lane separately.
struct LaneMoments {
  using D = hn::ScalableTag<double>;
  using D32 = hn::Rebind<float, D>;
  hn::Vec<D>& sum;
  hn::Vec<D>& squares;
  hn::Vec<D32>& largest;

  HWY_INLINE void add(const float* from, hn::Vec<D> centre) const {
    const auto value = hn::LoadU(D32(), from);
    const auto centred = hn::Sub(hn::PromoteTo(D(), value), centre);
    sum = hn::Add(sum, centred);
    squares = hn::MulAdd(centred, centred, squares);
    largest = hn::Max(largest, hn::Abs(value));
  }
};

Moments moments(const float* values, std::size_t count, float shift) {
  const LaneMoments::D d;
  const LaneMoments::D32 d32;
  const std::size_t step = hn::Lanes(d);
  const auto centre = hn::Set(d, static_cast<double>(shift));
  // An addition to a sum waits for the one before, so two sums take turns.
  auto sum0 = hn::Zero(d);
  auto sum1 = sum0;
  auto squares0 = sum0;
  auto squares1 = sum0;
  auto largest0 = hn::Zero(d32);
  auto largest1 = largest0;
  const LaneMoments even{sum0, squares0, largest0};
  const LaneMoments odd{sum1, squares1, largest1};
  std::size_t i = 0;
  for (; i + 2 * step <= count; i += 2 * step) {
    hwy::Prefetch(values + i + kPrefetchFloats);
    even.add(values + i, centre);
    odd.add(values + i + step, centre);
  }
  Moments result{hn::GetLane(hn::SumOfLanes(d, hn::Add(even.sum, odd.sum))),
                 hn::GetLane(hn::SumOfLanes(d, hn::Add(even.squares, odd.squares))),
                 hn::GetLane(hn::MaxOfLanes(d32, hn::Max(even.largest, odd.largest)))};
  for (; i < count; ++i) {
    const double centred = static_cast<double>(values[i]) - static_cast<double>(shift);
    result.sum += centred;
    result.sum_of_squares += centred * centred;
    result.max_abs = std::max(result.max_abs, std::abs(values[i]));
  }
  return result;
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

namespace {

constexpr std::size_t kPieceBytes = kPieceFloats * sizeof(float);

}  // namespace

HWY_EXPORT(add_scaled);
HWY_EXPORT(add_and_scale);
HWY_EXPORT(rescale);
HWY_EXPORT(all_finite);
HWY_EXPORT(move_scaled);
HWY_EXPORT(move_added);
HWY_EXPORT(sum_of_squares);
HWY_EXPORT(moments);

void add(std::span<float> out, std::span<const float> in) noexcept {
  add_scaled(DType::float32, std::as_writable_bytes(out), std::as_bytes(in), 1.0);
}

void add_and_scale(std::span<float> out, std::span<const float> in, float scale) noexcept {
  in_pieces(out.size(), kPieceFloats, [&](std::size_t first, std::size_t size) {
    HWY_DYNAMIC_DISPATCH(add_and_scale)
    (std::as_writable_bytes(out.subspan(first, size)), std::as_bytes(in.subspan(first, size)), scale);
  });
}

void add_scaled(DType type, MutableBytes out, Bytes in, double scale) noexcept {
  in_pieces(out.size(), kPieceBytes, [&](std::size_t first, std::size_t size) {
    HWY_DYNAMIC_DISPATCH(add_scaled)(type, out.subspan(first, size), in.subspan(first, size), scale);
  });
}

bool rescale(DType type, MutableBytes values, double scale) noexcept {
  return HWY_DYNAMIC_DISPATCH(rescale)(type, values, scale);
}

bool all_finite(DType type, Bytes values) noexcept {
  return all_pieces(values.size(), kPieceBytes, [&](std::size_t first, std::size_t size) {
    return HWY_DYNAMIC_DISPATCH(all_finite)(type, values.subspan(first, size));
  });
}

void move_scaled(std::span<float> in, float scale, std::span<float> out) noexcept {
  in_pieces(in.size(), kPieceFloats, [&](std::size_t first, std::size_t size) {
    HWY_DYNAMIC_DISPATCH(move_scaled)(in.subspan(first, size), scale, out.subspan(first, size));
  });
}

void move_added(std::span<float> in, float scale, std::span<float> out) noexcept {
  in_pieces(in.size(), kPieceFloats, [&](std::size_t first, std::size_t size) {
    HWY_DYNAMIC_DISPATCH(move_added)(in.subspan(first, size), scale, out.subspan(first, size));
  });
}

double sum_of_squares(std::span<const float> values) noexcept {
  return fold_pieces(
      values.size(), kPieceFloats,
      [&](std::size_t first, std::size_t size) {
        return HWY_DYNAMIC_DISPATCH(sum_of_squares)(values.data() + first, size);
      },
      std::plus<>());
}

Moments moments(std::span<const float> values, float shift) noexcept {
  return fold_pieces(
      values.size(), kPieceFloats,
      [&](std::size_t first, std::size_t size) {
        return HWY_DYNAMIC_DISPATCH(moments)(values.data() + first, size, shift);
      },
      [](const Moments& a, const Moments& b) {
        return Moments{a.sum + b.sum, a.sum_of_squares + b.sum_of_squares, std::max(a.max_abs, b.max_abs)};
      });
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
