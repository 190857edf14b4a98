#include "base/spec.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/did_you_mean.hpp"
#include "base/error.hpp"
#include "base/number.hpp"
#include "base/quantity.hpp"
#include "base/quotes.hpp"

namespace gossamer {
namespace {

// The parts between commas. Those in quotes separate nothing.
std::vector<std::string_view> parts_of(std::string_view text) {
  std::vector<std::string_view> parts;
  for (std::size_t start = 0; start <= text.size();) {
    const std::size_t end = find_unquoted(text, ",", start);
    parts.push_back(text.substr(start, end - start));
    start = end + 1;
  }
  return parts;
}

// What parse() reads as `text`, with one of `marks` in it or not.
std::string as_part(const std::string& text, std::string_view marks) {
  return text.find_first_of(marks) == std::string::npos ? text : gossamer::quoted(text);
}

// The name of a key says whether it is a size.
std::optional<std::uint64_t> whole_value(std::string_view key, std::string_view text) {
  if (key == "bytes") return parse_whole(text, Quantity::size);
  if (key.ends_with("_kib")) return parse_whole(text, Quantity::size, "KiB");
  // Who writes min_compress=512B or every=5m means bytes or minutes, not billions or millions.
  if (text.ends_with('B') || text.ends_with('b') || text.ends_with('m')) return std::nullopt;
  return parse_whole(text, Quantity::count);
}

/// The words in "one of a, b" or "a, b, or a number".
std::vector<std::string_view> listed_in(std::string_view valid) {
  std::vector<std::string_view> words = parts_of(valid);
  for (std::string_view& word : words) {
    if (word.starts_with("one of ")) word.remove_prefix(word.find_last_of(' '));
    if (word.starts_with(' ')) word.remove_prefix(1);
  }
  return words;
}

/// " (did you mean …?)" for another word than `typed`.
std::string hint_at_word(std::string_view typed, std::span<const std::string_view> words) {
  return std::ranges::find(words, typed) == words.end() ? did_you_mean(typed, words) : "";
}

/// The getters of numbers do not know that a key also takes the word that is its default.
std::string hint_at_default(std::string_view typed, std::string_view fallback) {
  const bool is_word = fallback == "auto" || fallback == "none";
  return is_word && typed.size() >= fallback.size() ? hint_at_word(typed, {&fallback, 1}) : "";
}

std::string hint_at_name(std::string_view typed, std::span<const std::string_view> known) {
  const std::size_t mark = typed.find_first_of(",;( ");
  const bool has_options = mark != std::string_view::npos && typed.find('=', mark) != std::string_view::npos;
  if (!has_options) return did_you_mean(typed, known);
  return sentence(" (options follow a colon: ", typed.substr(0, mark), ":key=value,key=value)");
}

}  // namespace

Spec Spec::parse(std::string_view text) {
  Spec spec;
  const std::size_t colon = text.find(':');
  spec.name = std::string(text.substr(0, colon));
  if (spec.name.empty()) fail(Status::argument, "'", text, "' has no name; write name or name:key=value,key=value");
  if (colon == std::string_view::npos) return spec;
  for (const std::string_view part : parts_of(text.substr(colon + 1))) {
    const std::size_t equals = find_unquoted(part, "=");
    if (part.empty() || equals == 0) fail(Status::argument, "'", text, "' has an empty key or item");
    if (equals == part.size()) {
      spec.items.push_back(unquoted(part));
    } else if (!spec.values.emplace(part.substr(0, equals), unquoted(part.substr(equals + 1))).second) {
      fail(Status::argument, "'", text, "' gives ", part.substr(0, equals), " twice");
    }
  }
  return spec;
}

std::string Spec::text() const {
  std::string result = name;
  const auto append = [&](const std::string& part) {
    result += result.size() == name.size() ? ':' : ',';
    result += part;
  };
  for (const std::string& item : items) append(as_part(item, ",=\"'"));
  for (const auto& [key, value] : values) append(key + "=" + as_part(value, ",\"'"));
  return result;
}

Options::Options(std::string owner, const Spec& spec, std::span<const Key> keys, std::size_t items_allowed)
    : owner_(std::move(owner)), items_(spec.items), given_(spec.values) {
  if (items_.size() > items_allowed) {
    fail(Status::argument, owner_, ": '", items_[items_allowed], "' is not of the form key=value");
  }
  std::vector<std::string_view> known;
  for (const Key& key : keys) {
    known.push_back(key.name);
    values_.emplace(key.name, key.fallback);
  }
  for (const auto& [key, value] : given_) {
    auto place = values_.find(key);
    if (place == values_.end()) {
      const bool may_follow_comma = given_.size() + items_.size() > 1 && nearest_name(key, known).empty();
      if (!may_follow_comma) refuse_unknown(owner_ + " key", key, known);
      fail(Status::argument, "unknown ", owner_, " key '", key, "'; known: ", known.empty() ? "none" : join(known),
           ". Commas separate the options of a spec, and blanks the keys of a configuration");
    }
    if (const std::string hint = hint_at_default(value, place->second); !hint.empty()) {
      fail(Status::argument, owner_, ": ", key, "=", value, " is not valid", hint);
    }
    place->second = value;
  }
}

void Options::refuse(std::string_view key, const std::string& valid) const {
  fail(Status::argument, owner_, ": ", key, "=", text(key), " is not valid", hint_at_word(text(key), listed_in(valid)),
       "; ", key, " is ", valid);
}

std::string Options::text(std::string_view key) const {
  const auto place = values_.find(key);
  if (place == values_.end()) fail(Status::internal, owner_, " reads the key '", key, "' it did not declare");
  return place->second;
}

double Options::real(std::string_view key, double low, double high) const {
  const std::optional<double> value = parse_real(text(key));
  if (!value || *value < low || *value > high) refuse(key, sentence("a number from ", low, " to ", high));
  return *value;
}

double Options::real_above(std::string_view key, double low, double high) const {
  const std::optional<double> value = parse_real(text(key));
  if (!value || *value <= low || *value > high) refuse(key, sentence("a number in (", low, ", ", high, "]"));
  return *value;
}

std::int64_t Options::integer(std::string_view key, std::int64_t low, std::int64_t high) const {
  std::optional<std::int64_t> value = parse_number<std::int64_t>(text(key));
  if (const auto whole = whole_value(key, text(key)); whole && std::in_range<std::int64_t>(*whole)) {
    value = static_cast<std::int64_t>(*whole);
  }
  if (!value || *value < low || *value > high) refuse(key, sentence("an integer from ", low, " to ", high));
  return *value;
}

bool Options::flag(std::string_view key) const {
  return choice(key, {"off", "on"}) == 1;
}

std::size_t Options::choice(std::string_view key, std::initializer_list<std::string_view> choices) const {
  const auto place = std::find(choices.begin(), choices.end(), text(key));
  if (place == choices.end()) refuse(key, "one of " + join(choices));
  return static_cast<std::size_t>(place - choices.begin());
}

void refuse_unknown(std::string_view kind, std::string_view name, std::span<const std::string_view> known) {
  fail(Status::argument, "unknown ", kind, " '", name, "'", hint_at_name(name, known),
       "; known: ", known.empty() ? "none" : join(known));
}

}  // namespace gossamer
