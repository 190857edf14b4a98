#include <array>

#include "compress/codec.hpp"
#include "compress/integer_sums/linear_levels.hpp"

namespace gossamer {
namespace {

constexpr std::array kLpcKeys = {
    Key{"bits", "4", "the bits of a code, 2 to 8. Codes go from -2^(bits-1) to 2^(bits-1) - 1"},
    Key{"clip", "0.5", "the codes cover this share of the largest magnitude, in (0, 1]. 1 clips nothing"},
};

/// The clipped lattice of LPC-SVRG (Yu, Wu, Huang, "Exploring fast and communication-efficient algorithms in
/// large-scale distributed networks", AISTATS 2019), with a step that all ranks share.
std::unique_ptr<TensorCodec> make_lpc(const Options& options, const Shape& shape) {
  LevelSettings settings;
  settings.name = "lpc.2";
  settings.codec = "lpc";
  settings.below = 1U << (options.integer("bits", 2, 8) - 1);
  settings.levels = settings.below - 1;
  settings.clip = options.real_above("clip", 0.0, 1.0);
  return make_linear_levels(settings, shape.count());
}

}  // namespace

CodecEntry lpc_entry() noexcept {
  return {.name = "lpc",
          .summary = "a low-precision lattice whose range is clipped to part of the largest value",
          .error_feedback = false,
          .error = 2.5,  // two bits, unclipped: variance |x|(max - |x|) < 6 x^2
          .keys = kLpcKeys,
          .make = make_lpc};
}

}  // namespace gossamer
