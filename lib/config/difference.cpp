#include "lib/config/difference.hpp"

#include "base/quotes.hpp"
#include "lib/config/slips.hpp"

namespace gossamer {
namespace {

/// Config::common() leaves out some keys that have their defaults.
std::string word_with(const Key& key, std::string_view common) {
  const std::string start = sentence(key.name, "=");
  for (std::size_t begin = 0, end = 0; begin < common.size(); begin = end + 1) {
    end = find_unquoted(common, " ", begin);
    if (common.substr(begin).starts_with(start)) return std::string(common.substr(begin, end - begin));
  }
  return sentence(start, key.fallback);
}

}  // namespace

std::string difference_of_configurations(std::size_t rank, std::string_view theirs, std::string_view first) {
  std::string their_words;
  std::string first_words;
  std::string variables;
  for (const Key& key : config_keys()) {
    if (word_with(key, theirs) == word_with(key, first)) continue;
    their_words += " " + word_with(key, theirs);
    first_words += " " + word_with(key, first);
    variables += (variables.empty() ? "" : ", ") + variable_of(key.name);
  }
  if (variables.empty()) return sentence("rank ", rank, " has ", theirs, " where rank 0 has ", first);
  return sentence("rank ", rank, " has", their_words, " where rank 0 has", first_words,
                  ": give all ranks the same, in the program and in ", variables);
}

}  // namespace gossamer
