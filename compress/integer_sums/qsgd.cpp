#include <array>

#include "compress/codec.hpp"
#include "compress/integer_sums/linear_levels.hpp"

namespace gossamer {
namespace {

constexpr std::array kQsgdKeys = {
    Key{"bits", "4", "the bits of a code, 2 to 8. Each sign has 2^(bits-1) - 1 levels"},
    Key{"bucket", "512", "values per norm, 1 to 1048576. 0: the whole tensor"},
    Key{"norm", "max", "what scales a bucket: max, the largest |x|, or l2, as in the paper's analysis"},
    Key{"coding", "auto",
        "how codes are written. planes: all codes are equally long. elias: Elias codes where they are shorter. auto: "
        "Elias codes where they are half as long"},
};

/// QSGD (Alistarh et al., "QSGD: communication-efficient SGD via gradient quantization and encoding", NeurIPS 2017).
/// The ranks share the largest norm of each bucket, so that codes add.
std::unique_ptr<TensorCodec> make_qsgd(const Options& options, const Shape& shape) {
  LevelSettings settings;
  settings.name = "qsgd.3";
  settings.codec = "qsgd";
  settings.levels = (1U << (options.integer("bits", 2, 8) - 1)) - 1;
  settings.below = settings.levels;
  settings.block = static_cast<std::size_t>(options.integer("bucket", 0, 1 << 20));
  settings.norm = options.choice("norm", {"max", "l2"}) == 0 ? Norm::max : Norm::l2;
  // Adding Elias codes takes time for every integer that is not 0, as much as for 200 values of planes.
  constexpr double kShares[] = {0.5, 0.0, 1.0};
  settings.elias = kShares[options.choice("coding", {"auto", "planes", "elias"})];
  return make_linear_levels(settings, shape.count());
}

}  // namespace

CodecEntry qsgd_entry() noexcept {
  return {.name = "qsgd",
          .summary = "a few levels of each bucket's shared norm, rounded without bias; sums are exact integers",
          .error_feedback = false,
          .error = 5,  // two bits, one bucket: variance below max|x| ||x||_1, max|x| < 6 deviations
          .keys = kQsgdKeys,
          .make = make_qsgd};
}

}  // namespace gossamer
