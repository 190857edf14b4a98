#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "compress/kernels/fingerprint.cpp"
#include <hwy/foreach_target.h>
// After foreach_target.h, which includes this file again for every instruction set.
#include <hwy/highway.h>

#include <cstring>

#include "compress/kernels/fingerprint.hpp"

HWY_BEFORE_NAMESPACE();
namespace gossamer::kernels::HWY_NAMESPACE {

/// Sums of integers may be taken in any order, so the compiler vectorises this loop by itself.
template <typename Word>
HWY_INLINE std::uint64_t fingerprint_of(Bytes words) {
  constexpr std::uint64_t kOdd = 0x5851F42D4C957F2D;
  std::uint64_t sum = 0;
  std::uint64_t place = 0;
  for (std::size_t i = 0; i < words.size() / sizeof(Word); ++i) {
    Word word = 0;
    std::memcpy(&word, words.data() + i * sizeof word, sizeof word);
    place += kOdd;
    const std::uint64_t factor = (place ^ static_cast<std::uint64_t>(static_cast<std::int64_t>(place) >> 29)) | 1;
    sum += factor * static_cast<std::uint64_t>(std::int64_t{word});
  }
  return sum;
}

std::uint64_t fingerprint(Bytes words, std::size_t word_bytes) {
  if (word_bytes == 1) return fingerprint_of<std::uint8_t>(words);
  return word_bytes == 2 ? fingerprint_of<std::int16_t>(words) : fingerprint_of<std::int32_t>(words);
}

}  // namespace gossamer::kernels::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace gossamer::kernels {

HWY_EXPORT(fingerprint);

std::uint64_t fingerprint(Bytes words, std::size_t word_bytes) noexcept {
  return HWY_DYNAMIC_DISPATCH(fingerprint)(words, word_bytes);
}

}  // namespace gossamer::kernels
#endif  // HWY_ONCE
