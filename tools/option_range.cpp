#include "tools/option_range.hpp"

#include <array>
#include <cmath>

#include "base/sentence.hpp"

namespace gossamer::tools {
namespace {

struct WordsOfKind {
  std::string_view name;
  std::string_view noun;
  std::string_view examples;
};

const WordsOfKind& words_of_kind(Quantity kind) {
  static constexpr std::array<WordsOfKind, 4> kOfKind = {{{"COUNT", "a whole number", ""},
                                                          {"SIZE", "a size", " such as 4096, 64KiB or 1.5G,"},
                                                          {"DURATION", "a duration", " such as 20us, 50ms or 2s,"},
                                                          {"RATE", "a rate", " such as 100gbit, 1Gbps or 1.25GB/s,"}}};
  return kOfKind[static_cast<std::size_t>(kind)];
}

std::optional<double> value_in(const OptionRange& range, std::string_view text) {
  if (!range.unit.empty()) return parse_quantity(text, range.kind, range.unit);
  std::optional<std::uint64_t> whole = parse_whole(text, range.kind);
  if (range.is_binary && !(whole && text.ends_with('B'))) whole = parse_whole(text, Quantity::size);
  return whole ? std::optional(static_cast<double>(*whole)) : std::nullopt;
}

bool is_within(const OptionRange& range, double value) {
  return value >= value_in(range, range.least).value() && value <= value_in(range, range.most).value();
}

}  // namespace

std::optional<std::string> OptionRange::read(std::string_view text) const {
  const std::optional<double> value = value_in(*this, text);
  if (!value || !is_within(*this, *value) || (needs_unit && parse_real(text))) return std::nullopt;
  return unit.empty() ? fixed(*value, 0) : general(*value, 17);
}

std::string OptionRange::name() const {
  return std::string(words_of_kind(kind).name);
}

std::string OptionRange::limits() const {
  std::string text = least + " to " + most;
  if (is_binary) return text + "; K, M, G are powers of 1024";
  if (unit.empty() || needs_unit) return text;
  return sentence(text, "; a plain number is ", unit == "s" ? "seconds" : unit == "us" ? "microseconds" : unit);
}

std::string OptionRange::refusal(std::string_view text) const {
  const WordsOfKind& words = words_of_kind(kind);
  return sentence("'", text, "' is not valid; write ", words.noun, words.examples, " from ", limits());
}

std::string OptionRange::shown(double value) const {
  if (!is_within(*this, value)) return "";
  if (kind == Quantity::rate)
    return general(value * parse_quantity(sentence(1, unit), kind, "gbit").value(), 6) + "gbit";
  std::string suffix(unit);
  for (const char* prefix : {"K", "M", "G"}) {
    if (!(kind == Quantity::size || is_binary) || value == 0 || std::fmod(value, 1024) != 0) break;
    value /= 1024;
    suffix = prefix;
  }
  return without_exponent(value, 6) + suffix;
}

}  // namespace gossamer::tools
