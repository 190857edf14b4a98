// Arithmetic is that of the codecs on the processor, operation by operation, so that payloads and sums have equal bits.
#pragma once

#include "compress/cuda/entries.hpp"
#include "compress/kernels/half.hpp"
#include "compress/kernels/int8_scale.hpp"

namespace gossamer::cuda {

static_assert(kPerThread * kWarp == kInt8Block);

__device__ bool is_finite(float value) {
  return (__float_as_uint(value) & 0x7f800000U) != 0x7f800000U;
}

/// A warp works on kInt8Block consecutive values. The thread of lane l has the values l, l + 32, …, so that the threads
/// of a warp read and write neighbours.
struct Share {
  std::size_t first;  ///< of this thread's values
  std::size_t count;  ///< of all values
  float values[kPerThread];

  __device__ explicit Share(std::size_t all) : count(all) {
    const std::size_t warp = std::size_t{blockIdx.x} * kWarps + threadIdx.x / kWarp;
    first = warp * kInt8Block + threadIdx.x % kWarp;
  }
  /// Calls visit(index, value) for each value of this thread.
  template <class Visit>
  __device__ void each(const Visit& visit) {
    for (std::size_t j = 0; j < kPerThread; ++j) {
      if (first + j * kWarp < count) visit(first + j * kWarp, values[j]);
    }
  }
};

/// A format's decode() returns the value at an index of a payload, result() the same at the end of an all-reduce. Its
/// encode() writes the codes of the values of a warp and subtracts their decoded values, if it is lossy.
struct Float32 {
  __device__ static float decode(const std::byte* payload, std::size_t, std::size_t i) {
    return reinterpret_cast<const float*>(payload)[i];
  }
  __device__ static float result(const std::byte* payload, std::size_t count, std::size_t i) {
    return decode(payload, count, i);
  }
  __device__ static void encode(Share& share, std::byte* payload) {
    share.each([&](std::size_t i, float value) { reinterpret_cast<float*>(payload)[i] = value; });
  }
};

/// What lossy codecs decode is added to 0 on the processor, so that no result is −0.
template <class Codec>
struct AddedToZero {
  __device__ static float result(const std::byte* payload, std::size_t count, std::size_t i) {
    return __fadd_rn(0.0F, Codec::decode(payload, count, i));
  }
};

__device__ float widened(Format half, std::uint16_t code) {
  return half == Format::float16 ? float16_to_float(code) : bfloat16_to_float(code);
}

__device__ std::uint16_t rounded(Format half, float value) {
  return half == Format::float16 ? float_to_float16(value) : float_to_bfloat16(value);
}

/// A finite value stays finite.
__device__ std::uint16_t narrowed(Format half, float value) {
  const float largest = half == Format::float16 ? kFloat16Max : kBFloat16Max;
  return rounded(half, is_finite(value) ? fminf(fmaxf(value, -largest), largest) : value);
}

template <Format kFormat>
struct Half : AddedToZero<Half<kFormat>> {
  __device__ static float decode(const std::byte* payload, std::size_t, std::size_t i) {
    return widened(kFormat, reinterpret_cast<const std::uint16_t*>(payload)[i]);
  }
  __device__ static void encode(Share& share, std::byte* payload) {
    share.each([&](std::size_t i, float& value) {
      reinterpret_cast<std::uint16_t*>(payload)[i] = narrowed(kFormat, value);
      value = __fadd_rn(value, -decode(payload, share.count, i));
    });
  }
};

/// Finds the scale of a warp's values, whose largest code is `levels`, and writes it into the payload.
__device__ Int8Scale write_scale(Share& share, float levels, std::byte* payload) {
  unsigned largest = 0;  // the bits of the largest magnitude
  const auto raise = [&](unsigned bits) { largest = bits > largest ? bits : largest; };
  share.each([&](std::size_t, float value) { raise(__float_as_uint(value) & 0x7fffffffU); });
  for (int lanes = kWarp / 2; lanes > 0; lanes /= 2) raise(__shfl_xor_sync(kAllLanes, largest, lanes));
  const Int8Scale steps = int8_scale(__uint_as_float(largest), levels);
  if (share.first % kInt8Block == 0 && share.first < share.count) {
    reinterpret_cast<float*>(payload)[share.first / kInt8Block] = steps.scale;
  }
  return steps;
}

struct Int8 : AddedToZero<Int8> {
  __device__ static float decode(const std::byte* payload, std::size_t count, std::size_t i) {
    const auto code = static_cast<std::int8_t>(payload[scale_bytes(count) + i]);
    return __fmul_rn(static_cast<float>(code), reinterpret_cast<const float*>(payload)[i / kInt8Block]);
  }
  __device__ static void encode(Share& share, std::byte* payload) {
    const Int8Scale steps = write_scale(share, 127.0F, payload);
    std::byte* const codes = payload + scale_bytes(share.count);
    share.each([&](std::size_t i, float& value) {
      const float exact = __fmul_rn(__fmul_rn(value, steps.lift), steps.inverse);
      const auto code = steps.inverse == 0.0F ? std::int8_t{0}
                                              : static_cast<std::int8_t>(rintf(fminf(fmaxf(exact, -127.0F), 127.0F)));
      codes[i] = static_cast<std::byte>(code);
      value = __fadd_rn(value, -__fmul_rn(static_cast<float>(code), steps.scale));
    });
  }
};

/// Both halves of a byte belong to one thread.
struct Int4 : AddedToZero<Int4> {
  static_assert(kInt4Half == kWarp);
  __device__ static float decode(const std::byte* payload, std::size_t count, std::size_t i) {
    const int code = int4_code(payload + scale_bytes(count), i);
    return __fmul_rn(static_cast<float>(code), reinterpret_cast<const float*>(payload)[i / kInt8Block]);
  }
  __device__ static void encode(Share& share, std::byte* payload) {
    const Int8Scale steps = write_scale(share, kInt4Levels, payload);
    std::byte* const codes = payload + scale_bytes(share.count);
    int both = 0;
    share.each([&](std::size_t i, float& value) {
      const float exact = __fmul_rn(__fmul_rn(value, steps.lift), steps.inverse);
      const int code = steps.inverse == 0.0F ? 0 : static_cast<int>(rintf(exact));
      const bool is_high = int4_shift(i) > 0;
      both = is_high ? both | (code & 15) << 4 : code & 15;
      if (is_high || i + kInt4Half >= share.count) codes[int4_byte(i)] = static_cast<std::byte>(both);
      value = __fadd_rn(value, -__fmul_rn(static_cast<float>(code), steps.scale));
    });
  }
};

template <class Codec>
__device__ void hop_by(const Hop& hop) {
  const Values& tensor = hop.values;
  Share share(tensor.count);
  share.each([&](std::size_t i, float& value) {
    value = tensor.data[i];
    if (hop.fresh && tensor.residual != nullptr) value = __fadd_rn(value, tensor.residual[i]);
    if (hop.fresh) value = __fmul_rn(value, hop.scale);
    if (hop.incoming != nullptr) value = __fadd_rn(value, Codec::decode(hop.incoming, tensor.count, i));
    if (hop.outgoing != nullptr && !is_finite(value)) *hop.not_finite = 1;
  });
  if (hop.outgoing != nullptr) Codec::encode(share, hop.outgoing);
  share.each([&](std::size_t i, float value) { tensor.data[i] = value; });
}

template <class Codec>
__device__ void place_by(const Place& place, std::uint32_t* not_finite) {
  const Values& tensor = place.values;
  Share(tensor.count).each([&](std::size_t i, float) {
    if (tensor.residual != nullptr) tensor.residual[i] = __fmul_rn(place.back, tensor.data[i]);
    const float value = Codec::result(place.payload, tensor.count, i);
    tensor.data[i] = value;
    if (!is_finite(value)) *not_finite = 1;
  });
}

/// Calls use(codec). All threads of a kernel take the same branch.
template <class Use>
__device__ void with_codec(Format format, const Use& use) {
  switch (format) {
    case Format::float32:
      return use(Float32());
    case Format::float16:
      return use(Half<Format::float16>());
    case Format::bfloat16:
      return use(Half<Format::bfloat16>());
    case Format::int8:
      return use(Int8());
    case Format::int4:
      return use(Int4());
  }
}

GOSSAMER_KERNEL gossamer_hop(Format format, Hop work) {
  with_codec(format, [&](auto codec) { hop_by<decltype(codec)>(work); });
}

GOSSAMER_KERNEL gossamer_place(Format format, Place work, std::uint32_t* not_finite) {
  with_codec(format, [&](auto codec) { place_by<decltype(codec)>(work, not_finite); });
}

GOSSAMER_KERNEL gossamer_look(const float* values, std::size_t count, std::uint32_t* not_finite) {
  Share(count).each([&](std::size_t i, float) {
    if (!is_finite(values[i])) *not_finite = 1;
  });
}

GOSSAMER_KERNEL gossamer_largest_heads(const std::uint16_t* words, std::size_t count, std::size_t stride,
                                       std::uint16_t* largest) {
  __shared__ unsigned of_block;
  if (threadIdx.x == 0) of_block = 0;
  __syncthreads();
  unsigned own = 0;
  const std::size_t threads = std::size_t{gridDim.x} * kThreads;
  for (std::size_t i = (std::size_t{blockIdx.x} * kThreads + threadIdx.x) * stride; i < count; i += threads * stride) {
    const unsigned head = words[i] & 0x7fffU;
    if (head > own) own = head;
  }
  atomicMax(&of_block, own);
  __syncthreads();
  if (threadIdx.x == 0) largest[blockIdx.x] = static_cast<std::uint16_t>(of_block);
}

GOSSAMER_KERNEL gossamer_widen(Halves from, float* to, std::uint32_t* not_finite) {
  Share(from.count).each([&](std::size_t i, float) {
    const float value = widened(from.format, from.data[i]);
    to[i] = __fadd_rn(0.0F, value);
    if (!is_finite(value)) *not_finite = 1;
  });
}

GOSSAMER_KERNEL gossamer_narrow(const float* from, Halves to) {
  Share(to.count).each([&](std::size_t i, float) { to.data[i] = narrowed(to.format, from[i]); });
}

GOSSAMER_KERNEL gossamer_add_halves(AddHalves work) {
  const Format half = work.values.format;
  Share(work.values.count).each([&](std::size_t i, float) {
    std::uint16_t code = work.values.data[i];
    if (work.scale != 1) code = rounded(half, __fmul_rn(widened(half, code), work.scale));
    if (work.incoming != nullptr) code = rounded(half, __fadd_rn(widened(half, code), widened(half, work.incoming[i])));
    work.values.data[i] = code;
    if (work.not_finite != nullptr && !is_finite(widened(half, code))) *work.not_finite = 1;
  });
}

}  // namespace gossamer::cuda
