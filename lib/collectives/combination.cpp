#include "lib/collectives/combination.hpp"

#include <algorithm>
#include <bit>
#include <limits>

namespace gossamer {
namespace {

template <typename Integer, typename Operation>
void combine_each(Bytes in, MutableBytes out, Operation operation) noexcept {
  for (std::size_t at = 0; at < out.size(); at += sizeof(Integer)) {
    Integer mine = 0;
    Integer theirs = 0;
    std::memcpy(&mine, out.data() + at, sizeof mine);
    std::memcpy(&theirs, in.data() + at, sizeof theirs);
    mine = operation(mine, theirs);
    std::memcpy(out.data() + at, &mine, sizeof mine);
  }
}

template <typename Integer>
void combine_integers(Reduction reduction, Bytes in, MutableBytes out) noexcept {
  if (reduction == Reduction::sum_of_integers) {
    combine_each<std::make_unsigned_t<Integer>>(in, out, std::plus<>());
  } else if (reduction == Reduction::minimum_of_integers) {
    combine_each<Integer>(in, out, [](Integer a, Integer b) { return std::min(a, b); });
  } else {
    combine_each<Integer>(in, out, [](Integer a, Integer b) { return std::max(a, b); });
  }
}

/// Floats of any format have the order of their bits as integers, once the magnitudes of negative floats are inverted.
/// `infinity` has the format's bits of +Inf.
template <typename Bits>
void combine_floats(Reduction reduction, Bits infinity, Bytes in, MutableBytes out) noexcept {
  static constexpr Bits kMagnitude = std::numeric_limits<Bits>::max();  // These are also the bits of a NaN.
  const bool takes_smaller = reduction == Reduction::minimum;
  combine_each<Bits>(in, out, [=](Bits a, Bits b) {
    const auto order = [](Bits bits) { return bits < 0 ? bits ^ kMagnitude : bits; };
    if ((a & kMagnitude) > infinity || (b & kMagnitude) > infinity) return kMagnitude;
    return (order(a) < order(b)) == takes_smaller ? a : b;
  });
}

class CombiningCodec final : public InPlaceCodec {
 public:
  CombiningCodec(Reduction reduction, DType dtype) noexcept : reduction_(reduction), dtype_(dtype) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "combination.1"; }
  [[nodiscard]] std::size_t max_payload(std::size_t count) const noexcept override { return count * size_of(dtype_); }

  void accumulate(Bytes payload, float, Chunk out) const override {
    ByteReader reader(payload);
    const Bytes values = reader.take(max_payload(out.count));
    reader.expect_end();
    combine(reduction_, dtype_, values, {out.data, values.size()});
  }

  bool rescale(double, Chunk) const override { return true; }
  void mark_nonfinite(Chunk) const noexcept override {}
  [[nodiscard]] bool marked_nonfinite(Chunk) const noexcept override { return false; }

 private:
  Reduction reduction_;
  DType dtype_;
};

}  // namespace

void combine(Reduction reduction, DType dtype, Bytes in, MutableBytes out) noexcept {
  if (is_of_integers(reduction)) {
    if (size_of(dtype) == sizeof(std::int32_t)) return combine_integers<std::int32_t>(reduction, in, out);
    return combine_integers<std::int64_t>(reduction, in, out);
  }
  switch (dtype) {
    case DType::float32:
      return combine_floats(reduction, std::bit_cast<std::int32_t>(std::numeric_limits<float>::infinity()), in, out);
    case DType::float64:
      return combine_floats(reduction, std::bit_cast<std::int64_t>(std::numeric_limits<double>::infinity()), in, out);
    case DType::float16:
      return combine_floats<std::int16_t>(reduction, 0x7c00, in, out);
    case DType::bfloat16:
      return combine_floats<std::int16_t>(reduction, 0x7f80, in, out);
  }
}

std::unique_ptr<InPlaceCodec> make_combination(Reduction reduction, DType dtype) {
  return std::make_unique<CombiningCodec>(reduction, dtype);
}

}  // namespace gossamer
