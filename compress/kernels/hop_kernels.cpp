#include "compress/kernels/hop_kernels.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/hop_kernels.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/cache_control.h>
#include <hwy/highway.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstring>

#include "base/dtype.hpp"
#include "base/threads.hpp"
#include "compress/kernels/int4.hpp"
#include "compress/kernels/int8_scale.hpp"
#include "compress/kernels/lanes-inl.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE::hops {

// All loops take a *pair* of vectors at a time, which lie 32 values apart in a group of 64: int4 packs them together.
using Floats = hn::CappedTag<float, 16>;
using Ints = hn::Rebind<std::int32_t, Floats>;
using Words = hn::Rebind<std::uint32_t, Floats>;
using Halves = hn::Rebind<std::uint16_t, Floats>;
using Octets = hn::Rebind<std::uint8_t, Floats>;
using SignedOctets = hn::Rebind<std::int8_t, Floats>;
using Vector = hn::Vec<Floats>;

constexpr std::size_t kGroup = kInt4Group;
constexpr std::size_t kApart = kInt4Half;
constexpr std::size_t kAhead = 320;  // floats that are prefetched; a sweep has up to four streams

/// Calls visit(index of the first vector) for the pairs of `count` values, a multiple of kGroup.
template <class Visit>
HWY_INLINE void for_pairs(std::size_t count, const Visit& visit) {
  for (std::size_t group = 0; group < count; group += kGroup) {
    for (std::size_t i = 0; i < kApart; i += hn::Lanes(Floats())) visit(group + i);
  }
}

// ---- The formats. decode() and encode() work on the pair at value `i` of a block. encode() replaces the values by ---
// ---- those that the receiver will decode. ---------------------------------------------------------------------------

HWY_INLINE hn::Vec<Ints> load_signed(const std::byte* codes) {
  return hn::PromoteTo(Ints(), hn::LoadU(SignedOctets(), reinterpret_cast<const std::int8_t*>(codes)));
}
HWY_INLINE void store_low_bytes(hn::Vec<Words> words, std::byte* codes) {
  hn::StoreU(hn::TruncateTo(Octets(), words), Octets(), reinterpret_cast<std::uint8_t*>(codes));
}
HWY_INLINE Vector times(hn::Vec<Ints> codes, float scale) {
  return hn::Mul(hn::ConvertTo(Floats(), codes), hn::Set(Floats(), scale));
}

HWY_INLINE Vector clamped(Vector values, float limit) {
  return hn::Min(hn::Max(values, hn::Set(Floats(), -limit)), hn::Set(Floats(), limit));
}

/// Returns the codes. Adding 1.5 · 2^23 rounds to the nearest integer, ties to even. Codes leave their range only if
/// the program has changed the mode of rounding or of denormals.
HWY_INLINE hn::Vec<Words> round_to_scale(Vector& values, const Int8Scale& scale, float levels) {
  const Floats d;
  const Vector shift = hn::Set(d, 0x1.8p23F);
  const Vector steps = clamped(hn::Mul(hn::Mul(values, hn::Set(d, scale.lift)), hn::Set(d, scale.inverse)), levels);
  const auto codes = hn::Sub(hn::BitCast(Ints(), hn::Add(steps, shift)), hn::BitCast(Ints(), shift));
  values = times(codes, scale.scale);
  return hn::BitCast(Words(), codes);
}

struct Int8Format {
  static constexpr float kLevels = 127;
  static constexpr std::size_t bytes(std::size_t values) noexcept { return values; }
  static HWY_INLINE void decode(const std::byte* codes, std::size_t i, float scale, Vector& low, Vector& high) {
    low = times(load_signed(codes + i), scale);
    high = times(load_signed(codes + i + kApart), scale);
  }
  static HWY_INLINE void encode(Vector& low, Vector& high, const Int8Scale& scale, std::byte* codes, std::size_t i) {
    store_low_bytes(round_to_scale(low, scale, kLevels), codes + i);
    store_low_bytes(round_to_scale(high, scale, kLevels), codes + i + kApart);
  }
};

struct Int4Format {
  static constexpr float kLevels = kInt4Levels;
  static constexpr std::size_t bytes(std::size_t values) noexcept { return int4_bytes(values); }
  static HWY_INLINE void decode(const std::byte* codes, std::size_t i, float scale, Vector& low, Vector& high) {
    const auto both = load_signed(codes + int4_byte(i));
    low = times(hn::ShiftRight<28>(hn::ShiftLeft<28>(both)), scale);
    high = times(hn::ShiftRight<4>(both), scale);
  }
  static HWY_INLINE void encode(Vector& low, Vector& high, const Int8Scale& scale, std::byte* codes, std::size_t i) {
    const auto low_bits = hn::And(round_to_scale(low, scale, kLevels), hn::Set(Words(), 15));
    store_low_bytes(hn::Or(low_bits, hn::ShiftLeft<4>(round_to_scale(high, scale, kLevels))), codes + int4_byte(i));
  }
};

template <class Rounding, DType kType>
struct HalfFormat {
  static constexpr float kLevels = 0;  // Blocks have no scale.
  static constexpr std::size_t bytes(std::size_t values) noexcept { return 2 * values; }
  static HWY_INLINE void decode(const std::byte* codes, std::size_t i, float /*scale*/, Vector& low, Vector& high) {
    const auto* const halves = reinterpret_cast<const std::uint16_t*>(codes);
    low = Rounding::widen(Floats(), hn::LoadU(Halves(), halves + i));
    high = Rounding::widen(Floats(), hn::LoadU(Halves(), halves + i + kApart));
  }
  static HWY_INLINE void encode(Vector& low, Vector& high, const Int8Scale&, std::byte* codes, std::size_t i) {
    low = round(low, codes + 2 * i);
    high = round(high, codes + 2 * (i + kApart));
  }
  static HWY_INLINE Vector round(Vector values, std::byte* codes) {
    const Floats d;
    const auto bits = Rounding::narrow_finite(d, clamped(values, kType == DType::float16 ? kFloat16Max : kBFloat16Max));
    hn::StoreU(bits, Halves(), reinterpret_cast<std::uint16_t*>(codes));
    return Rounding::widen(d, bits);
  }
};

// ---- One block ------------------------------------------------------------------------------------------------------

/// Without the sign, bit patterns order as the values do, with infinity and NaN on top. So an integer maximum finds
/// both the scale and anything that is not finite, and does no arithmetic on NaN, which programs may trap.
HWY_INLINE hn::Vec<Ints> with_magnitudes(hn::Vec<Ints> largest, Vector low, Vector high) {
  return hn::Max(largest, hn::Max(hn::BitCast(Ints(), hn::Abs(low)), hn::BitCast(Ints(), hn::Abs(high))));
}
HWY_INLINE float largest_lane(hn::Vec<Ints> largest) {
  return std::bit_cast<float>(hn::GetLane(hn::MaxOfLanes(Ints(), largest)));
}

HWY_INLINE Vector load_ahead(const float* from) {
  hwy::Prefetch(from + kAhead);
  return hn::LoadU(Floats(), from);
}

template <class Format>
HWY_INLINE float incoming_scale(const Hop& block) {
  float scale = 0;
  if (Format::kLevels > 0 && block.in.codes != nullptr) std::memcpy(&scale, block.in.scales, sizeof scale);
  return scale;
}

/// Stores the block's sums, and returns their largest magnitude.
template <class Format>
HWY_INLINE float add_up(const Hop& block, float* sums) {
  const Floats d;
  const float* const residual = block.is_raw ? block.residual : nullptr;
  const Vector input_scale = hn::Set(d, block.is_raw ? block.input_scale : 1.0F);
  const float scale = incoming_scale<Format>(block);
  auto largest = hn::Zero(Ints());
  for_pairs(block.values.size(), [&](std::size_t i) HWY_ATTR {
    Vector low = load_ahead(block.values.data() + i);
    Vector high = load_ahead(block.values.data() + i + kApart);
    if (residual != nullptr) {
      low = hn::Add(low, load_ahead(residual + i));
      high = hn::Add(high, load_ahead(residual + i + kApart));
    }
    low = hn::Mul(low, input_scale);
    high = hn::Mul(high, input_scale);
    if (block.in.codes != nullptr) {
      Vector their_low = low;
      Vector their_high = high;
      Format::decode(block.in.codes, i, scale, their_low, their_high);
      low = hn::Add(low, their_low);
      high = hn::Add(high, their_high);
    }
    hn::StoreU(low, d, sums + i);
    hn::StoreU(high, d, sums + i + kApart);
    largest = with_magnitudes(largest, low, high);
  });
  return largest_lane(largest);
}

/// Stores a vector of the result, and the values that encoding has dropped there. Adding zero turns −0 into 0.
HWY_INLINE void store_result(const Hop& block, std::size_t i, Vector result, Vector dropped, Vector unscale) {
  const Floats d;
  if (block.residual != nullptr) hn::StoreU(hn::Mul(dropped, unscale), d, block.residual + i);
  hn::StoreU(hn::Add(result, hn::Zero(d)), d, block.values.data() + i);
}

template <class Format, Sweep kKind>
HWY_INLINE bool encode_block(const Hop& block, Vector unscale) {
  const Floats d;
  HWY_ALIGN float sums[kMaxHopBlock];
  const float largest = add_up<Format>(block, sums);
  if (!std::isfinite(largest)) return false;
  Int8Scale scale;
  if constexpr (Format::kLevels > 0) {
    scale = int8_scale(largest, Format::kLevels);
    std::memcpy(block.out.scales, &scale.scale, sizeof scale.scale);
  }
  const auto settle = [&](std::size_t i, Vector sent) HWY_ATTR {
    const Vector dropped = hn::Sub(hn::Load(d, sums + i), sent);
    if constexpr (kKind == Sweep::finish) {
      store_result(block, i, sent, dropped, unscale);
    } else if (block.residual != nullptr) {
      hn::StoreU(dropped, d, block.values.data() + i);
    }
  };
  for_pairs(block.values.size(), [&](std::size_t i) HWY_ATTR {
    Vector low = hn::Load(d, sums + i);
    Vector high = hn::Load(d, sums + i + kApart);
    Format::encode(low, high, scale, block.out.codes, i);
    settle(i, low);
    settle(i + kApart, high);
  });
  return true;
}

template <class Format>
HWY_INLINE bool place_block(const Hop& block, Vector unscale) {
  const float scale = incoming_scale<Format>(block);
  auto largest = hn::Zero(Ints());
  const auto place = [&](std::size_t i, Vector result) HWY_ATTR {
    if (block.residual != nullptr) hwy::Prefetch(block.residual + i + kAhead);
    store_result(block, i, result, load_ahead(block.values.data() + i), unscale);
  };
  for_pairs(block.values.size(), [&](std::size_t i) HWY_ATTR {
    Vector low = unscale;
    Vector high = unscale;
    Format::decode(block.in.codes, i, scale, low, high);
    place(i, low);
    place(i + kApart, high);
    largest = with_magnitudes(largest, low, high);
  });
  return std::isfinite(largest_lane(largest));
}

// ---- A chunk --------------------------------------------------------------------------------------------------------

/// The operands of `count` values from value `first` on, which begins block number `index`.
template <class Format>
HWY_INLINE Hop part_of(Hop hop, std::size_t index, std::size_t first, std::size_t count) {
  const auto skip = [&](auto& payload) {
    if (payload.codes == nullptr) return;
    payload.codes += Format::bytes(first);
    if (Format::kLevels > 0) payload.scales += index * sizeof(float);
  };
  skip(hop.in);
  skip(hop.out);
  hop.values = hop.values.subspan(first, count);
  if (hop.residual != nullptr) hop.residual += first;
  return hop;
}

/// For whole groups only.
template <class Format, Sweep kKind>
HWY_NOINLINE bool sweep_blocks(const Hop hop) {
  const Vector unscale = hn::Set(Floats(), 1 / hop.input_scale);
  const std::size_t count = hop.values.size();
  for (std::size_t index = 0, first = 0; first < count; ++index, first += hop.block) {
    const Hop block = part_of<Format>(hop, index, first, std::min(hop.block, count - first));
    if constexpr (kKind == Sweep::keep) {
      add_up<Format>(block, block.values.data());
    } else if constexpr (kKind == Sweep::place) {
      if (!place_block<Format>(block, unscale)) return false;
    } else {
      if (!encode_block<Format, kKind>(block, unscale)) return false;
    }
  }
  return true;
}

template <class Format>
bool sweep_groups(Sweep kind, const Hop& hop) {
  switch (kind) {
    case Sweep::keep:
      return sweep_blocks<Format, Sweep::keep>(hop);
    case Sweep::pass:
      return sweep_blocks<Format, Sweep::pass>(hop);
    case Sweep::finish:
      return sweep_blocks<Format, Sweep::finish>(hop);
    case Sweep::place:
      break;
  }
  return sweep_blocks<Format, Sweep::place>(hop);
}

/// A last block that ends within a group goes through copies, which zeros fill up.
template <class Format>
HWY_NOINLINE bool sweep_padded(Sweep kind, const Hop& block) {
  const std::size_t count = block.values.size();
  std::array<float, kMaxHopBlock> values{};
  std::array<float, kMaxHopBlock> residual{};
  std::array<std::byte, Format::bytes(kMaxHopBlock)> codes{};  // A block's codes are read before any is written.
  Hop padded = block;
  padded.values = std::span(values).first((count + kGroup - 1) / kGroup * kGroup);
  std::ranges::copy(block.values, values.begin());
  if (block.residual != nullptr) std::copy_n(block.residual, count, padded.residual = residual.data());
  if (block.in.codes != nullptr) {
    std::copy_n(block.in.codes, Format::bytes(count), codes.data());
    padded.in.codes = codes.data();
  }
  padded.out.codes = codes.data();
  const bool is_finite = sweep_groups<Format>(kind, padded);
  std::copy_n(values.data(), count, block.values.data());
  if (block.residual != nullptr) std::copy_n(residual.data(), count, block.residual);
  if (block.out.codes != nullptr) std::copy_n(codes.data(), Format::bytes(count), block.out.codes);
  return is_finite;
}

template <class Format>
bool sweep_range(Sweep kind, const Hop& hop, std::size_t first, std::size_t count) {
  const std::size_t ragged = count % kGroup == 0 ? 0 : count % hop.block;
  const auto part = [&](std::size_t from, std::size_t values)
                        HWY_ATTR { return part_of<Format>(hop, from / hop.block, from, values); };
  return sweep_groups<Format>(kind, part(first, count - ragged)) &&
         (ragged == 0 || sweep_padded<Format>(kind, part(first + count - ragged, ragged)));
}

}  // namespace gossamer::kernels::HWY_NAMESPACE::hops

namespace gossamer::kernels::HWY_NAMESPACE {

/// `first` begins a block.
bool sweep_hop(Sweep kind, const Hop& hop, std::size_t first, std::size_t count) {
  switch (hop.format) {
    case CodeFormat::int8:
      return hops::sweep_range<hops::Int8Format>(kind, hop, first, count);
    case CodeFormat::int4:
      return hops::sweep_range<hops::Int4Format>(kind, hop, first, count);
    case CodeFormat::float16:
      return hops::sweep_range<hops::HalfFormat<Float16Rounding, DType::float16>>(kind, hop, first, count);
    case CodeFormat::bfloat16:
      break;
  }
  return hops::sweep_range<hops::HalfFormat<BFloat16Rounding, DType::bfloat16>>(kind, hop, first, count);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(sweep_hop);

bool sweep(Sweep kind, const Hop& hop) noexcept {
  constexpr std::size_t kValuesOfThread = std::size_t{1} << 15;
  return all_pieces(
      hop.values.size(), kValuesOfThread / hop.block * hop.block,
      [&](std::size_t first, std::size_t count) { return HWY_DYNAMIC_DISPATCH(sweep_hop)(kind, hop, first, count); });
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
