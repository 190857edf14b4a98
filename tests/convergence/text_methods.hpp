#pragma once

#include <string>
#include <vector>

#include "tests/convergence/text_training.hpp"

namespace gossamer::convergence {

/// A way to train the language model, and how good the result has to be.
struct TextMethod {
  TextRecipe recipe;
  bool tested = false;  ///< run by ctest, with one seed; false: only for docs/contributing/checks.md
  double may_lose = 0;  ///< if tested: most loss, in percent of the gain by exchange
};

/// For each optimiser: trainings without compression at several rates, trainings without exchange, and trainings with
/// codecs, each at the best of a few rates.
std::vector<TextMethod> text_methods();

}  // namespace gossamer::convergence
