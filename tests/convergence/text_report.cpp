#include "tests/convergence/text_report.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <tuple>

#include "base/number.hpp"
#include "base/sentence.hpp"
#include "tests/convergence/codec_table.hpp"
#include "tests/convergence/statistics.hpp"
#include "tools/table.hpp"

namespace gossamer::convergence {
namespace {

const TextResult* best(const std::vector<TextResult>& results, const auto& wanted) {
  const TextResult* best = nullptr;
  for (const TextResult& each : results) {
    if (wanted(each.method.recipe) && (best == nullptr || each.loss() < best->loss())) best = &each;
  }
  return best;
}

/// The bytes of dense training over those of this one.
std::string ratio(const TextResult& result, const std::vector<TextResult>& results) {
  const TextResult* dense = best_dense(results, result.method.recipe.optimiser.adam);
  if (dense == nullptr || result.outcome.bytes == 0) return "-";
  return fixed(dense->outcome.bytes / result.outcome.bytes, 1);
}

std::string number(double value, int decimals) {
  return std::isnan(value) ? "-" : fixed(value, decimals);
}

/// What the results in one cell of a table have in common.
auto kind(const TextRecipe& recipe) {
  return std::tuple(recipe.codec, recipe.mixing, recipe.optimiser.adam,
                    recipe.optimiser.momentum == Momentum::optimiser);
}

}  // namespace

double TextResult::loss() const {
  return mean(outcome.loss.back());
}

const TextResult* best_dense(const std::vector<TextResult>& results, bool adam) {
  return best(results, [&](const TextRecipe& recipe) {
    return recipe.mixing == kAllReduce && recipe.codec == "identity" && recipe.optimiser.adam == adam;
  });
}

const TextResult* best_alone(const std::vector<TextResult>& results, bool adam) {
  return best(results,
              [&](const TextRecipe& recipe) { return recipe.mixing == kAlone && recipe.optimiser.adam == adam; });
}

double lost(const TextResult& result, const std::vector<TextResult>& results) {
  const bool adam = result.method.recipe.optimiser.adam;
  const TextResult* dense = best_dense(results, adam);
  const TextResult* alone = best_alone(results, adam);
  if (dense == nullptr || alone == nullptr) return std::numeric_limits<double>::quiet_NaN();
  return 100 * (result.loss() - dense->loss()) / (alone->loss() - dense->loss());
}

void print(const std::vector<TextResult>& results) {
  std::vector<tools::Cells> table = {
      {"codec", "exchange", "optimiser", "momentum", "clip", "rate", "fewer bytes", "loss", "+-", "lost (%)"}};
  for (const TextResult& each : results) {
    const TextRecipe& recipe = each.method.recipe;
    table.push_back({recipe.codec, recipe.mixing, recipe.optimiser.adam ? "Adam" : "SGD",
                     kMomenta[static_cast<int>(recipe.optimiser.momentum)], kClips[static_cast<int>(recipe.clip)],
                     general(recipe.rate, 3), ratio(each, results), number(each.loss(), 3),
                     number(spread(each.outcome.loss.back()), 3), number(lost(each, results), 0)});
  }
  tools::print_table(table, 5);
}

void print_markdown(const std::vector<TextResult>& results) {
  CodecTable table({"loss (rate), Adam with momentum", "Adam without", "SGD with momentum", "SGD without"});
  for (const TextResult& each : results) {
    const TextRecipe& recipe = each.method.recipe;
    const bool best = std::ranges::none_of(results, [&](const TextResult& other) {
      return kind(other.method.recipe) == kind(recipe) && other.loss() < each.loss();
    });
    if (!best) continue;
    const bool momentum = recipe.optimiser.momentum == Momentum::optimiser;
    const std::string exchange = recipe.mixing == kAllReduce ? "" : ", " + recipe.mixing;
    table.add(recipe.codec + exchange, ratio(each, results), (recipe.optimiser.adam ? 0 : 2) + (momentum ? 0 : 1),
              sentence(number(each.loss(), 2), " (", general(recipe.rate, 3), ")"));
  }
  table.print();
}

}  // namespace gossamer::convergence
