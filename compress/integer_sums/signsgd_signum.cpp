#include <algorithm>
#include <array>
#include <cmath>
#include <limits>

#include "base/threads.hpp"
#include "compress/codec.hpp"
#include "compress/integer_sums/integer_sum.hpp"
#include "compress/kernels/kernels.hpp"
#include "compress/kernels/levels.hpp"

namespace gossamer {
namespace {

constexpr integer::Format format_of(std::string_view codec) noexcept {
  return {codec, {1, 1, 2}, 0, 0, integer::Form::planes, false};
}

/// signSGD with majority vote (Bernstein et al., "signSGD: compressed optimisation for non-convex problems", ICML 2018;
/// "signSGD with majority vote is communication efficient and fault tolerant", ICLR 2019): hops count the positive
/// signs, and the owner of a chunk turns each count into one bit.
///
/// With u = StepContext::input_scale, a sign decodes to ±u and a vote of t ranks to ±t·u, so that error feedback can
/// subtract them from the input. A vote is written as a payload of one contribution with the unit t·u.
class SignVote : public IntegerSum {
 public:
  SignVote(std::string_view name, std::string_view codec) noexcept : IntegerSum(name, format_of(codec)) {}

  [[nodiscard]] bool surveys() const noexcept override { return false; }
  void begin(Chunk, const StepContext& context) override {
    unit_ = context.input_scale;
    shared_ = context.shared;
  }
  [[nodiscard]] bool finishes() const noexcept override { return true; }
  Bytes finish(Bytes sum, Chunk chunk, MutableBytes slot) override;
  [[nodiscard]] std::optional<cuda::Rounding> rounding() const noexcept override {
    return cuda::Rounding{cuda::Rounding::Kind::sign, 0, 0, 1, 2};
  }

 private:
  [[nodiscard]] float unit_of(std::uint64_t, std::size_t) const override { return unit_; }
  void quantise(const Block& block, std::uint8_t* digits) const override {
    kernels::quantise_sign(block.values, digits);
  }

  float unit_ = 1.0F;
  RandomStream shared_;
};

/// unit · ranks. For a mean, the unit 1/ranks is a rounded float; votes are exactly ±1 all the same.
float vote_unit(float unit, unsigned ranks) noexcept {
  const double product = static_cast<double>(unit) * ranks;
  const double whole = std::nearbyint(product);
  const double largest = std::numeric_limits<float>::max();
  return static_cast<float>(std::abs(product - whole) <= 0x1p-23 * whole ? whole : std::min(product, largest));
}

/// Random bits that break ties. Element e has bit e % 32 of word e / 32 of the stream that all ranks share. word(i)
/// holds the bits of 64 elements, from element first + 64 i on.
class TieBreakers {
 public:
  TieBreakers(const RandomStream& shared, std::uint64_t first, std::size_t count) noexcept : shift_(first % 32) {
    kernels::random_words(shared, first / 32, std::span(words_).first((shift_ + count + 31) / 32));
  }
  [[nodiscard]] std::uint64_t word(std::size_t index) const noexcept {
    const std::uint32_t* at = words_.data() + 2 * index;
    const std::uint64_t low = at[0] | std::uint64_t{at[1]} << 32;
    return shift_ == 0 ? low : low >> shift_ | std::uint64_t{at[2]} << (64 - shift_);
  }

 private:
  std::size_t shift_;
  std::array<std::uint32_t, integer::kGroup / 32 + 2 * planes::kWord / 32> words_{};
};

/// Votes of 64 counts at once: bit j is set if count j is above half of `ranks`, or is half of it and bit j of `ties`
/// is set. Compares all counts with one number, from the top plane down.
std::uint64_t majority(const std::byte* planes, unsigned width, unsigned ranks, std::uint64_t ties) noexcept {
  const unsigned half = ranks / 2;
  std::uint64_t above = 0;
  std::uint64_t equal = ~std::uint64_t{0};
  for (unsigned bit = width; bit-- > 0;) {
    std::uint64_t plane = 0;
    std::memcpy(&plane, planes + bit * sizeof(plane), sizeof(plane));
    const std::uint64_t limit = planes::plane_of(half, bit);
    above |= equal & plane & ~limit;
    equal &= ~(plane ^ limit);
  }
  return ranks % 2 == 0 ? above | (equal & ties) : above;
}

Bytes SignVote::finish(Bytes sum, Chunk chunk, MutableBytes slot) {
  const integer::Payload payload = integer::Payload::parse(format(), sum, chunk.count);
  ByteWriter writer(slot);
  integer::put_header(writer, chunk.count, payload.offset, 1, integer::Form::planes);
  writer.put(vote_unit(payload.unit(0), payload.contributions));
  const MutableBytes votes = writer.take(planes::bytes_of(payload.digits, 1));
  in_pieces(payload.digits, integer::kPieceDigits, [&](std::size_t first, std::size_t count) {
    integer::PlaneReader counts(format(), payload, {first, count});
    ByteWriter words(votes.subspan(planes::bytes_of(first, 1)));
    std::uint64_t offset = payload.offset + first;
    while (const std::size_t group = counts.group()) {
      const std::byte* planes = counts.next();
      const TieBreakers ties(shared_, offset, group);
      for (std::size_t word = 0; word < planes::words_of(group); ++word) {
        words.put(majority(planes + word * counts.width() * sizeof(std::uint64_t), counts.width(),
                           payload.contributions, ties.word(word)));
      }
      offset += group;
    }
  });
  return writer.written();
}

/// Signum: the same vote on the signs of a running mean of the gradients.
class Signum final : public SignVote {
 public:
  Signum(double momentum, std::size_t count)
      : SignVote("signum.1", "signum"), momentum_(static_cast<float>(momentum)), mean_(momentum == 0 ? 0 : count) {}

  [[nodiscard]] std::span<float> state() noexcept override { return mean_; }
  /// With momentum the signs are those of a mean that is in host memory.
  [[nodiscard]] std::optional<cuda::Rounding> rounding() const noexcept override {
    return mean_.empty() ? SignVote::rounding() : std::nullopt;
  }
  void condition(Chunk gradient, const StepContext&) override {
    if (mean_.empty()) return;
    const std::span<float> values = gradient.floats();
    for (std::size_t i = 0; i < values.size(); ++i) {
      values[i] = mean_[i] = momentum_ * mean_[i] + (1.0F - momentum_) * values[i];
    }
  }

 private:
  float momentum_;
  std::vector<float> mean_;  ///< empty without momentum
};

constexpr std::array kSignumKeys = {
    Key{"momentum", "0.9", "the momentum factor, 0 to 0.9999. 0 gives signsgd"},
};

}  // namespace

CodecEntry signsgd_entry() noexcept {
  return {.name = "signsgd",
          .summary = "one bit per value, and the majority of the ranks' signs as the sum",
          .error_feedback = false,
          .for_each_rank = true,
          .error = 1,
          .make = [](const Options&, const Shape&) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<SignVote>("signsgd.1", "signsgd");
          }};
}

CodecEntry signum_entry() noexcept {
  return {.name = "signum",
          .summary = "the majority of the signs of each rank's momentum",
          .error_feedback = false,
          .for_each_rank = true,
          .error = 10,  // the first call's mean is a tenth of the gradient, while votes are ±1
          .keys = kSignumKeys,
          .make = [](const Options& options, const Shape& shape) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<Signum>(options.real("momentum", 0.0, 0.9999), shape.count());
          }};
}

}  // namespace gossamer
