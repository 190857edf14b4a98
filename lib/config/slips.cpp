#include "lib/config/slips.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdlib>

#include "base/did_you_mean.hpp"
#include "base/philox.hpp"
#include "base/quotes.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kPrefix = "GOSSAMER_";
constexpr std::string_view kWrongSeparators = ",;";
constexpr std::array<std::string_view, 5> kKeysOfSpecs = {"topology", "codec", "mixing", "outer", "transport"};
constexpr std::array<std::string_view, 4> kKeysOfFreeTexts = {"trace", "job", "meet", "secret_file"};
// The library, the Python module or the preload for MPI reads these variables, which are no keys.
constexpr std::array<std::string_view, 5> kOtherVariables = {"secret", "library", "xla", "pmpi_min", "pmpi_report"};
// People add these to a name, as in GOSSAMER_LOG_LEVEL.
constexpr std::array<std::string_view, 4> kGuessedEndings = {"_LEVEL", "_FILE", "_NAME", "_SECONDS"};

bool is_among(std::span<const std::string_view> names, std::string_view name) {
  return std::ranges::find(names, name) != names.end();
}

std::string_view key_of_word(std::string_view word) {
  return word.substr(0, word.find('='));
}

/// The place of the first comma outside quotes that a key and '=' follow; text.size() if there is none.
std::size_t comma_before_key(std::string_view text) {
  std::size_t comma = find_unquoted(text, kWrongSeparators);
  for (; comma < text.size(); comma = find_unquoted(text, kWrongSeparators, comma + 1)) {
    const std::string_view rest = text.substr(comma + 1);
    if (rest.find('=') != std::string_view::npos && is_among(names_of_keys(), key_of_word(rest))) break;
  }
  return comma;
}

std::string advice_on_comma(std::string_view word, std::size_t comma) {
  const std::string_view rest = word.substr(comma + 1);
  return sentence("blanks separate keys, and commas do not: write '", word.substr(0, comma), rest.empty() ? "" : " ",
                  rest, "'");
}

/// `before` is the word before `word`, or empty.
[[noreturn]] void refuse_key(std::string_view word, std::string_view before) {
  const std::vector<std::string_view> keys = names_of_keys();
  const std::string_view key = key_of_word(word);
  std::string hint = did_you_mean(key, keys);
  if (hint.empty() && is_among(kKeysOfSpecs, key_of_word(before))) {
    const char* const mark = before.ends_with(',') || before.ends_with(':') ? ""
                             : before.find(':') == std::string_view::npos   ? ":"
                                                                            : ",";
    hint = sentence(" (an option of a spec follows without a blank: ", before, mark, word, ")");
  }
  fail(Status::argument, "unknown configuration key '", key, "'", hint, "; known: ", join(keys));
}

/// After a colon, commas separate the options of a spec, which may have the names of keys.
void expect_no_comma(std::string_view word) {
  if (is_among(kKeysOfFreeTexts, key_of_word(word))) return;
  std::size_t comma = comma_before_key(word.substr(0, find_unquoted(word, ":")));
  if (comma == find_unquoted(word, ":"))
    comma = word.ends_with(',') || word.ends_with(';') ? word.size() - 1 : word.size();
  if (comma < word.size()) fail(Status::argument, "configuration: in '", word, "' ", advice_on_comma(word, comma));
}

std::vector<std::string> slips_in_environment() {
  std::vector<std::string> slips;
  // Another thread may be loading UCX, and swaps the list for that time.
  for (char** each = std::atomic_ref<char**>(environ).load(); each != nullptr && *each != nullptr; ++each) {
    std::string slip = slip_in_variable(key_of_word(*each));
    if (!slip.empty()) slips.push_back(std::move(slip));
  }
  std::ranges::sort(slips);
  return slips;
}

}  // namespace

std::vector<std::string_view> names_of_keys() {
  std::vector<std::string_view> names;
  for (const Key& key : config_keys()) names.push_back(key.name);
  return names;
}

std::string variable_of(std::string_view key) {
  std::string variable(kPrefix);
  // std::toupper() depends on the locale: in a Turkish one the capital of i is no I.
  for (const char letter : key) variable += letter == '_' ? letter : static_cast<char>(letter - 'a' + 'A');
  return variable;
}

void expect_no_slips(std::span<const std::string> words) {
  const std::vector<std::string_view> keys = names_of_keys();
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (!is_among(keys, key_of_word(words[i]))) refuse_key(words[i], i > 0 ? words[i - 1] : std::string_view());
  }
  for (const std::string& word : words) expect_no_comma(word);
}

void warn_of_commas(const Config& config, std::string_view text, const Log& log) {
  for (const auto& [key, setting] : config.changed) {
    if (!is_among(kKeysOfFreeTexts, key)) continue;
    const std::string word = sentence(key, "=", setting.value);
    const std::size_t comma = comma_before_key(word);
    const char* const variable = setting.is_from_environment ? std::getenv(variable_of(key).c_str()) : nullptr;
    const std::string_view typed = variable != nullptr ? variable : text;
    if (comma == word.size() || comma_before_key(typed) == typed.size()) continue;
    log.warn(key, " has the value '", setting.value, "', since ", advice_on_comma(word, comma),
             ". Quotes around the value spare this warning");
  }
}

std::string slip_in_variable(std::string_view name) {
  if (!name.starts_with(kPrefix)) return "";
  std::string_view typed = name.substr(kPrefix.size());
  if (typed == "CONFIG")
    return sentence(name, " is ignored: each key has a variable of its own, such as GOSSAMER_CODEC");
  std::vector<std::string_view> known = names_of_keys();
  known.insert(known.end(), kOtherVariables.begin(), kOtherVariables.end());
  std::string_view meant = nearest_name(typed, known);
  for (const std::string_view ending : kGuessedEndings) {
    if (meant.empty() && typed.ends_with(ending))
      meant = nearest_name(typed.substr(0, typed.size() - ending.size()), known);
  }
  if (meant.empty() || variable_of(meant) == name) return "";
  return sentence(name, " is ignored (did you mean '", variable_of(meant), "'?)");
}

std::uint32_t hash_of_misspelt_variables() {
  std::uint64_t hash = 0;
  for (const std::string& slip : slips_in_environment()) hash = fnv1a(slip.data(), slip.size(), hash) | 1;
  return static_cast<std::uint32_t>(hash);
}

void warn_of_misspelt_variables(const Log& log) {
  // The environment belongs to the process, and so does this memory of it. It needs no order of memory.
  static std::atomic<std::uint32_t> warned_of = 0;
  if (!log.on(LogLevel::warn)) return;
  const std::uint32_t hash = hash_of_misspelt_variables();
  if (warned_of.exchange(hash) == hash) return;
  for (const std::string& slip : slips_in_environment()) log.warn(slip);
}

}  // namespace gossamer
