#pragma once

#include <CLI/CLI.hpp>

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "base/did_you_mean.hpp"
#include "base/sentence.hpp"
#include "base/spec.hpp"
#include "tools/option_range.hpp"

/// What the command adds to CLI11: options with units, its own --help, and its own words for mistakes. Only main.cpp
/// includes this file, since CLI11 takes long to compile.
namespace gossamer::tools {

/// An option whose variable is a number, or a vector of numbers.
template <typename Variable>
CLI::Option* add_number(CLI::App& app, const std::string& names, Variable& variable, const OptionRange& range,
                        const std::string& description) {
  const auto read = [range](std::string& text) {
    const std::optional<std::string> number = range.read(text);
    if (!number) return range.refusal(text);
    text = *number;
    return std::string();
  };
  CLI::Option* option = app.add_option(names, variable, description);
  option->type_name(range.name())->transform(CLI::Validator(read, range.limits()));
  if constexpr (std::is_arithmetic_v<Variable>) option->default_str(range.shown(static_cast<double>(variable)));
  return option;
}

/// Seeds have 64 bits. By itself CLI11 takes 010 for 8.
inline CLI::Option* add_seed(CLI::App& app, std::uint64_t& seed, const std::string& description) {
  const auto decimal = [](const std::string& text) {
    const std::optional<std::uint64_t> number = parse_whole(text, Quantity::count);
    return number ? std::to_string(*number) : text;
  };
  return app.add_option("--seed", seed, description)->type_name("INTEGER")->transform(decimal);
}

inline CLI::Validator one_of(const std::vector<std::string_view>& words) {
  const auto check = [words](const std::string& text) {
    if (std::ranges::find(words, text) != words.end()) return std::string();
    return sentence("'", text, "' is not valid", did_you_mean(text, words), "; known: ", join(words));
  };
  return {check, "one of " + join(words)};
}

/// An option whose variable is an enumeration. The first word is the default.
template <typename Enum>
CLI::Option* add_choice(CLI::App& app, const std::string& names, Enum& variable,
                        const std::vector<std::pair<std::string_view, Enum>>& choices, const std::string& description) {
  std::vector<std::string_view> words;
  for (const auto& choice : choices) words.push_back(choice.first);
  const CLI::Validator check = one_of(words);
  const auto read = [choices, check](std::string& text) {
    for (const auto& [word, value] : choices) {
      const std::string number = std::to_string(static_cast<int>(value));
      if (text != word && text != number) continue;
      text = number;
      return std::string();
    }
    return check(text);
  };
  return app.add_option(names, variable, description)
      ->type_name("TEXT")
      ->transform(CLI::Validator(read, check.get_description()))
      ->default_str(std::string(words.front()));
}

/// Prints an option's names and meaning, and below them its values, its default and its conditions in parentheses.
/// tools/reference/command_page.py reads this form.
class HelpFormatter : public CLI::Formatter {
 public:
  std::string make_option(const CLI::Option* option, bool is_positional) const override {
    // CLI11 appends the descriptions of an option's checks to the name of its type.
    const std::string type = option->get_items_expected_max() > 0 ? option->get_type_name() : "";
    const std::size_t colon = type.find(':');
    std::string text = "  " + make_option_name(option, is_positional);
    if (!type.empty() && !is_positional) text += " " + type.substr(0, colon);
    if (!type.empty() && option->get_items_expected_max() > 1) text += " ...";
    const std::string indent(get_column_width(), ' ');
    text += text.size() < indent.size() ? indent.substr(text.size()) : "\n" + indent;
    text += option->get_description() + "\n";

    std::string facts;
    const auto add = [&](const char* label, const std::string& fact) {
      if (!fact.empty()) facts += sentence(facts.empty() ? "" : "; ", label, fact);
    };
    if (colon != std::string::npos) add("", type.substr(colon + 1));
    const std::string fallback = option->get_default_str();
    if (!type.empty() && fallback != "[]" && fallback != "{}") add("default ", fallback);
    if (option->get_required()) add("", "required");
    add("needs ", names_of(option->get_needs()));
    add("not with ", names_of(option->get_excludes()));
    return facts.empty() ? text : text + indent + "(" + facts + ")\n";
  }

 private:
  static std::string names_of(const std::set<CLI::Option*>& options) {
    std::set<std::string> names;
    for (const CLI::Option* option : options) names.insert(option->get_name());
    return join(std::vector<std::string_view>(names.begin(), names.end()));
  }
};

inline std::string unknown_subcommand(const CLI::App& app, const std::string& word) {
  std::vector<std::string_view> known;
  for (const CLI::App* each : app.get_subcommands({})) known.emplace_back(each->get_name());
  return sentence("unknown subcommand '", word, "'", did_you_mean(word, known), "; known: ", join(known));
}

inline std::string unknown_option(const CLI::App& command, const std::string& word) {
  std::vector<std::string_view> known;
  for (const CLI::Option* option : command.get_options()) {
    known.insert(known.end(), option->get_lnames().begin(), option->get_lnames().end());
  }
  const std::string typed = word.substr(0, word.find('='));
  std::string name = typed.substr(std::min(typed.find_first_not_of('-'), typed.size()));
  if (name == "n" || name == "np") name = "ranks";  // as for mpirun
  std::string_view meant = nearest_name(name, known);
  std::string all;
  for (const std::string_view each : known) {
    if (meant.empty() && name.size() > 2 && each.starts_with(name)) meant = each;
    all += sentence(all.empty() ? "--" : ", --", each);
  }
  return sentence("unknown option '", typed, "'", meant.empty() ? "" : sentence(" (did you mean '--", meant, "'?)"),
                  "; known: ", all);
}

/// A misspelt word comes first, since what CLI11 has found may only follow from it.
inline std::string explain_mistake(const CLI::App* app, const CLI::Error& error) {
  const std::vector<CLI::App*> chosen = app->get_subcommands();
  const CLI::App& command = chosen.empty() ? *app : *chosen.front();
  const std::vector<std::string> rest = command.remaining();
  if (chosen.empty() && rest.empty()) return app->help();
  const auto option =
      std::ranges::find_if(rest, [](const auto& word) { return word.starts_with('-') && word != "--"; });
  std::string text = option != rest.end() ? unknown_option(command, *option) : error.what();
  if (option == rest.end() && error.get_name() == "ArgumentMismatch" && text.ends_with(" missing")) {
    text = text.substr(0, text.find(':')) + " needs a value";
  }
  if (chosen.empty() && option != rest.begin()) text = unknown_subcommand(*app, rest.front());
  const std::string name = chosen.empty() ? "gossamer" : "gossamer " + command.get_name();
  return sentence(name, ": ", text, "\n", name, " --help says more, and has examples.\n");
}

}  // namespace gossamer::tools
