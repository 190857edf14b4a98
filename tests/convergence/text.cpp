#include <unistd.h>
#include <CLI/CLI.hpp>

#include <algorithm>
#include <cstdio>
#include <exception>
#include <fstream>
#include <string>
#include <utility>
#include <vector>

#include "base/number.hpp"
#include "base/sentence.hpp"
#include "tests/convergence/statistics.hpp"
#include "tests/convergence/text_report.hpp"

/// Measures how much a language model loses under codecs. See docs/contributing/checks.md.
namespace gossamer::convergence {
namespace {

/// Least gain by exchanging gradients at all, in nats: enough to tell codecs apart. Measured gains were 0.33 and 0.39,
/// with a standard deviation of 0.03.
constexpr double kGain = 0.25;

struct Arguments {
  std::vector<std::string> codecs;
  std::vector<double> rates;
  TextRecipe recipe;  ///< with each codec and rate
  int seeds = 0;      ///< 0: one for the test, three for the table
  bool table = false;
  bool markdown = false;
  std::string half;    ///< of the validation text, "tuning" or "test"; empty: all
  std::string curves;  ///< file; empty: none
};

std::vector<TextMethod> chosen(const Arguments& arguments) {
  std::vector<TextMethod> methods;
  for (const std::string& codec : arguments.codecs) {
    for (const double rate : arguments.rates) {
      methods.push_back({arguments.recipe});
      methods.back().recipe.codec = codec;
      methods.back().recipe.rate = rate;
    }
  }
  if (!methods.empty()) return methods;
  methods = text_methods();
  if (!arguments.table) std::erase_if(methods, [](const TextMethod& method) { return !method.tested; });
  return methods;
}

std::vector<TextResult> run(const Arguments& arguments, const Text& text) {
  const std::vector<TextMethod> methods = chosen(arguments);
  const int seeds = arguments.seeds > 0 ? arguments.seeds : arguments.table ? 3 : 1;
  const bool terminal = isatty(STDERR_FILENO) != 0;
  std::vector<TextResult> results;
  for (const TextMethod& method : methods) {
    if (terminal) {
      const std::string rate = general(method.recipe.rate, 3);
      std::fprintf(stderr, "\r\033[K%zu of %zu: %s at %s", results.size() + 1, methods.size(),
                   method.recipe.codec.c_str(), rate.c_str());
    }
    TextRecipe recipe = method.recipe;
    recipe.checkpoints = arguments.recipe.checkpoints;
    results.push_back({method, train(recipe, text, seeds)});
  }
  if (terminal) std::fprintf(stderr, "\r\033[K");
  return results;
}

/// Writes the loss at the checkpoints of each training, mean of the seeds, for scripts/figures/text_plot.sh.
void write_curves(const std::string& path, const std::vector<TextResult>& results) {
  std::ofstream out(path);
  out << "optimiser\texchange\tcodec\trate\tstep\tloss\n";
  for (const TextResult& each : results) {
    const TextRecipe& recipe = each.method.recipe;
    const std::vector<std::vector<double>>& losses = each.outcome.loss;
    for (std::size_t at = 0; at < losses.size(); ++at) {
      out << (recipe.optimiser.adam ? "adam" : "sgd") << '\t' << recipe.mixing << '\t' << recipe.codec << '\t'
          << recipe.rate << '\t' << (at + 1) * static_cast<std::size_t>(recipe.steps) / losses.size() << '\t'
          << mean(losses[at]) << '\n';
    }
  }
  if (!out) throw std::runtime_error("cannot write " + path);
}

std::vector<std::string> judge(const std::vector<TextResult>& results) {
  std::vector<std::string> complaints;
  for (const TextResult& each : results) {
    const double loses = lost(each, results);
    if (!each.method.tested || loses <= each.method.may_lose) continue;
    complaints.push_back(sentence(each.method.recipe.codec, " at ", each.method.recipe.rate, " loses ", loses,
                                  " % of what exchange gains; it may lose ", each.method.may_lose));
  }
  for (const bool adam : {false, true}) {
    const TextResult* dense = best_dense(results, adam);
    const TextResult* alone = best_alone(results, adam);
    if (dense == nullptr || alone == nullptr || alone->loss() - dense->loss() >= kGain) continue;
    complaints.push_back(sentence("exchange gains ", alone->loss() - dense->loss(), " nats with ",
                                  adam ? "Adam" : "SGD", "; it should gain ", kGain));
  }
  return complaints;
}

/// Turns a word on the command line into the enumerator with the same index.
template <typename Enum, std::size_t count>
CLI::CheckedTransformer transformer(const char* const (&words)[count]) {
  std::vector<std::pair<std::string, Enum>> pairs;
  for (std::size_t i = 0; i < count; ++i) pairs.emplace_back(words[i], static_cast<Enum>(i));
  CLI::CheckedTransformer transformer(pairs);
  transformer.description("");  // the options' own names the words
  return transformer;
}

void add_options(CLI::App& app, Arguments& arguments) {
  TextRecipe& recipe = arguments.recipe;
  auto* codec = app.add_option("--codec", arguments.codecs, "specs, e.g. identity topk:ratio=0.01")->group("Training");
  auto* rate = app.add_option("--rate", arguments.rates, "learning rates, each with each codec; they fall to 0")
                   ->needs(codec)
                   ->group("Training");
  codec->needs(rate);
  app.add_flag("--adam", recipe.optimiser.adam, "instead of SGD")->needs(codec)->group("Training");
  app.add_option("--momentum", recipe.optimiser.momentum, "who keeps it: none, optimiser or codec")
      ->transform(transformer<Momentum>(kMomenta))
      ->type_name("WORD")
      ->needs(codec)
      ->group("Training");
  app.add_option("--clip", recipe.clip, "gradients longer than 1: none, before they are averaged, or after")
      ->transform(transformer<Clip>(kClips))
      ->type_name("WORD")
      ->needs(codec)
      ->group("Training");
  app.add_option("--exchange", recipe.mixing,
                 "all-reduce of gradients, alone (nothing), or mixing= of models, e.g. \"choco\" or \"mean every=20\"")
      ->needs(codec)
      ->group("Training");
  app.add_option("--steps", recipe.steps, "of each training")
      ->check(CLI::PositiveNumber)
      ->needs(codec)
      ->group("Training");
  app.add_flag("--flush", recipe.flushes, "mix whole models before the first step and in the last")
      ->needs(codec)
      ->group("Training");
  app.add_flag("--dense", recipe.is_dense, "average the gradients in every step, besides mixing; for codec identity")
      ->needs(codec)
      ->group("Training");
  app.add_option("--seed", recipe.first_seed, "the first")->needs(codec)->group("Training");
  app.add_option("--half", arguments.half, "of the validation text; prints only the loss on it and the bytes of a rank")
      ->check(CLI::IsMember({"tuning", "test"}))
      ->needs(codec);
  app.add_flag("--table", arguments.table, "every codec, rate and optimiser: a quarter of an hour on two cores")
      ->excludes(codec);
  app.add_option("--seeds", arguments.seeds, "trainings with different weights and batches, for a mean")
      ->check(CLI::PositiveNumber);
  app.add_flag("--markdown", arguments.markdown, "the best rate of each, as a Markdown table");
  app.add_option("--curves", arguments.curves, "for the loss at 20 times of each training")->type_name("FILE");
}

/// For compare.py. The halves take the pieces of the validation text in turn.
void run_on_half(const Arguments& arguments, Text text) {
  const Characters all = std::exchange(text.validation, {});
  for (std::size_t i = 0; i < all.size(); ++i) {
    if ((i / kPiece % 2 == 1) == (arguments.half == "test")) text.validation.push_back(all[i]);
  }
  for (const TextResult& each : run(arguments, text)) {
    const double bytes = each.outcome.all_bytes / kTextRanks / std::max(arguments.seeds, 1);
    std::printf("%s %s\n", fixed(each.loss(), 4).c_str(), fixed(bytes, 0).c_str());
  }
}

int run(const Arguments& arguments) {
  const auto text = load_text(kTextFolder, kTextRanks);
  if (!text) {
    std::printf("skipped: %s is not as Debian has it\n", kTextFolder);
    return kSkipped;
  }
  if (!arguments.half.empty()) return run_on_half(arguments, *text), 0;
  const std::vector<TextResult> results = run(arguments, *text);
  arguments.markdown ? print_markdown(results) : print(results);
  if (!arguments.curves.empty()) write_curves(arguments.curves, results);
  const std::vector<std::string> complaints = judge(results);
  for (const std::string& each : complaints) std::fprintf(stderr, "text: %s\n", each.c_str());
  return complaints.empty() ? 0 : 1;
}

}  // namespace
}  // namespace gossamer::convergence

int main(int argc, char** argv) {
  using gossamer::convergence::Arguments;
  CLI::App app{
      "Trains a language model of characters on four ranks, which are threads, and says what codecs cost it.\n"
      "Without --codec and --table: the test convergence.text, a minute of one core."};
  Arguments arguments;
  add_options(app, arguments);
  CLI11_PARSE(app, argc, argv);
  if (!arguments.curves.empty()) arguments.recipe.checkpoints = 20;
  try {
    return run(arguments);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "text: %s\n", error.what());
    return 1;
  }
}
