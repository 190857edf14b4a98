#pragma once

#include <cmath>
#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "lib/comparison/gradient_sample.hpp"

namespace gossamer {

class Trial;

/// What a comparison has found of one codec; see goss_codec_figures. A figure that is left out is NaN.
struct CodecFigures {
  double bytes = NAN;
  double ratio = NAN;
  double ratio_of_noise = NAN;  ///< If `ratio` is left out, this is the ratio for normal values on each rank.
  double error = NAN;
  double lasting_error = NAN;
  const char* residual = "";
  double residual_size = NAN;
  double speed = NAN;
  std::string failure;
};

/// Averages a model's gradients by one codec after the other, on a real ring. Python's compare_codecs and
/// `gossamer codecs` both use this class.
///
/// It never makes up a gradient. With fewer gradients than ranks, the errors are those of a smaller ring, and the bytes
/// are left out unless they are the same for any data.
class Comparison {
 public:
  static constexpr int kMostRanksOfRing = 256;

  struct Options {
    int ranks = 8;
    int calls = 16;
    std::size_t gradients = 1;  ///< At most so many will be added.
    std::size_t sample = 0;     ///< So many values of a gradient are kept. With 0, time and memory decide.
  };
  /// Gets the number of the call that begins, from 0. It may throw.
  using Progress = FunctionRef<void(int)>;

  /// Throws `argument`.
  explicit Comparison(const Options& options);

  /// See GradientSample::add(). Gradients beyond those that the calls can use are ignored.
  void add(std::vector<GradientArray> gradient);
  /// Throws `argument` if the codec is unknown, or if the gradients give nothing to compare. What goes wrong in the
  /// ring is the codec's `failure`.
  CodecFigures run(const std::string& codec, Progress progress);
  /// Sentences that say how the figures so far were found, and what they leave out.
  [[nodiscard]] std::vector<std::string> notes() const;
  /// Returns why run() would refuse the gradients, or nothing.
  [[nodiscard]] std::string obstacle() const;

 private:
  [[nodiscard]] int ranks_with_gradients() const noexcept;
  void measure(const std::string& codec, Progress progress, CodecFigures& figures) const;
  void probe_bytes(const std::string& codec, CodecFigures& figures) const;
  [[nodiscard]] double bytes_of_model(const std::string& codec, const Trial& trial, int trial_ranks) const;
  [[nodiscard]] double dense_bytes() const noexcept;

  Options options_;
  GradientSample sample_;
  std::vector<std::string> warnings_;  // of the codecs
};

}  // namespace gossamer
