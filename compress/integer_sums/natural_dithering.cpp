#include <array>

#include "compress/codec.hpp"
#include "compress/integer_sums/linear_levels.hpp"

namespace gossamer {
namespace {

constexpr std::array kNaturalDitheringKeys = {
    Key{"levels", "4", "the levels of each sign, 1 to 7. The levels are 1, 1/2, … 2^(1-levels) of the norm"},
    Key{"bucket", "512", "values per norm, 1 to 1048576. 0: the whole tensor"},
    Key{"norm", "max", "what scales a bucket: max, the largest |x|, or l2"},
};

/// Natural dithering (Horváth, Ho, Horváth, Sahu, Canini, Richtárik, "Natural compression for distributed deep
/// learning", MSML 2022; arXiv 2019). The ranks share the largest norm of each bucket. Powers of two are integer
/// multiples of the smallest one, so that codes add.
std::unique_ptr<TensorCodec> make_natural_dithering(const Options& options, const Shape& shape) {
  LevelSettings settings;
  settings.name = "natural_dithering.2";
  settings.codec = "natural_dithering";
  settings.levels = 1U << (options.integer("levels", 1, 7) - 1);
  settings.below = settings.levels;
  settings.block = static_cast<std::size_t>(options.integer("bucket", 0, 1 << 20));
  settings.norm = options.choice("norm", {"max", "l2"}) == 0 ? Norm::max : Norm::l2;
  settings.rounding = Rounding::natural;
  return make_linear_levels(settings, shape.count());
}

}  // namespace

CodecEntry natural_dithering_entry() noexcept {
  return {.name = "natural_dithering",
          .summary = "powers of two of each bucket's shared norm, rounded without bias; sums are exact integers",
          .error_feedback = false,
          .error = 5,  // one level, one bucket: variance below max|x| ||x||_1, max|x| < 6 deviations
          .keys = kNaturalDitheringKeys,
          .make = make_natural_dithering};
}

}  // namespace gossamer
