#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/random_words.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <algorithm>
#include <cstring>

#include "compress/kernels/kernels.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

namespace hn = hwy::HWY_NAMESPACE;

#if HWY_TARGET == HWY_SCALAR
HWY_INLINE std::size_t batch_size() {
  return 4;
}

HWY_INLINE void batch(const RandomStream& stream, std::uint64_t index, std::uint32_t* out) {
  const auto words = stream.words(index);
  std::copy(words.begin(), words.end(), out);
}
#else
using Lanes64 = hn::CappedTag<std::uint64_t, 8>;
using Halves32 = hn::Repartition<std::uint32_t, Lanes64>;

constexpr std::size_t kVectors = 2;  // at a time, since each multiplication waits for the one of the round before

HWY_INLINE std::size_t batch_size() {
  return kVectors * 4 * hn::Lanes(Lanes64());
}

/// The four counters of philox(), one call in every lane of 64 bits. A counter is the lower half of its lane. The upper
/// half does not matter, since multiplications do not read it. A product's halves are where the next round needs them.
struct Counters {
  hn::Vec<Halves32>& c0;
  hn::Vec<Halves32>& c1;
  hn::Vec<Halves32>& c2;
  hn::Vec<Halves32>& c3;
};

HWY_INLINE void start(const Counters& counters, const RandomStream& stream, std::uint64_t index) {
  const Halves32 d;
  counters.c0 = hn::BitCast(d, hn::Add(hn::Set(Lanes64(), index), hn::Iota(Lanes64(), 0)));
  counters.c1 = hn::DupOdd(counters.c0);
  counters.c2 = hn::Set(d, stream.call);
  counters.c3 = hn::Set(d, stream.stream);
}

HWY_INLINE void advance(const Counters& counters, std::uint32_t key0, std::uint32_t key1) {
  const Halves32 d;
  const auto product0 = hn::BitCast(d, hn::MulEven(counters.c0, hn::Set(d, 0xD2511F53)));
  const auto product1 = hn::BitCast(d, hn::MulEven(counters.c2, hn::Set(d, 0xCD9E8D57)));
  counters.c0 = hn::Xor3(hn::DupOdd(product1), counters.c1, hn::Set(d, key0));
  counters.c1 = product1;
  counters.c2 = hn::Xor3(hn::DupOdd(product0), counters.c3, hn::Set(d, key1));
  counters.c3 = product0;
}

HWY_INLINE void store(const Counters& counters, std::uint32_t* out) {
  const Lanes64 d;
  const auto first = hn::OddEven(hn::DupEven(counters.c1), counters.c0);
  const auto second = hn::OddEven(hn::DupEven(counters.c3), counters.c2);
  hn::StoreInterleaved2(hn::BitCast(d, first), hn::BitCast(d, second), d, reinterpret_cast<std::uint64_t*>(out));
}

/// gossamer::philox (base/philox.hpp), lane by lane.
HWY_INLINE void batch(const RandomStream& stream, std::uint64_t index, std::uint32_t* out) {
  const std::size_t lanes = hn::Lanes(Lanes64());
  hn::Vec<Halves32> a0, a1, a2, a3, b0, b1, b2,
      b3;  // NOLINT(readability-isolate-declaration): SVE has no arrays of vectors.
  const Counters counters0{a0, a1, a2, a3};
  const Counters counters1{b0, b1, b2, b3};
  start(counters0, stream, index);
  start(counters1, stream, index + lanes);
  auto key0 = static_cast<std::uint32_t>(stream.seed);
  auto key1 = static_cast<std::uint32_t>(stream.seed >> 32);
  for (int round = 0; round < 10; ++round) {
    advance(counters0, key0, key1);
    advance(counters1, key0, key1);
    key0 += 0x9E3779B9;
    key1 += 0xBB67AE85;
  }
  store(counters0, out);
  store(counters1, out + 4 * lanes);
}
#endif

void random_words(const RandomStream& stream, std::uint64_t first, std::span<std::uint32_t> out) {
  const std::size_t size = batch_size();
  std::uint64_t index = first / 4;
  std::size_t skip = first % 4;
  HWY_ALIGN std::uint32_t words[64];
  for (std::size_t at = 0; at < out.size(); index += size / 4) {
    if (skip == 0 && out.size() - at >= size) {
      batch(stream, index, out.data() + at);
      at += size;
      continue;
    }
    batch(stream, index, words);
    const std::size_t count = std::min(size - skip, out.size() - at);
    std::memcpy(out.data() + at, words + skip, count * sizeof(std::uint32_t));
    at += count;
    skip = 0;
  }
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(random_words);

void random_words(const RandomStream& stream, std::uint64_t first, std::span<std::uint32_t> out) noexcept {
  HWY_DYNAMIC_DISPATCH(random_words)(stream, first, out);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
