#include "base/did_you_mean.hpp"

#include <algorithm>
#include <vector>

namespace gossamer {
namespace {

constexpr size_t most_slips = 2;

bool is_same_letter(char a, char b) {
  const auto plain = [](char c) { return c == '-' ? '_' : c >= 'A' && c <= 'Z' ? c - 'A' + 'a' : c; };
  return plain(a) == plain(b);
}

// The edit distance, with the swap of two neighbours as one edit.
size_t slips_between(std::string_view a, std::string_view b) {
  std::vector<std::vector<size_t>> slips(a.size() + 1, std::vector<size_t>(b.size() + 1));
  for (size_t i = 0; i <= a.size(); ++i) {
    for (size_t j = 0; j <= b.size(); ++j) {
      size_t& least = slips[i][j];
      least = std::max(i, j);
      if (i == 0 || j == 0) continue;
      const size_t replaced = slips[i - 1][j - 1] + (is_same_letter(a[i - 1], b[j - 1]) ? 0 : 1);
      least = std::min({replaced, slips[i - 1][j] + 1, slips[i][j - 1] + 1});
      if (i > 1 && j > 1 && is_same_letter(a[i - 1], b[j - 2]) && is_same_letter(a[i - 2], b[j - 1])) {
        least = std::min(least, slips[i - 2][j - 2] + 1);
      }
    }
  }
  return slips[a.size()][b.size()];
}

}  // namespace

std::string_view nearest_name(std::string_view typed, std::span<const std::string_view> known) {
  std::string_view nearest;
  size_t too_many = std::min(typed.size() / 3, most_slips) + 1;
  for (const std::string_view name : known) {
    if (typed.size() > name.size() + most_slips) continue;  // A long text costs no time.
    if (const size_t slips = slips_between(typed, name); slips < too_many) {
      too_many = slips;
      nearest = name;
    }
  }
  return nearest;
}

std::string did_you_mean(std::string_view typed, std::span<const std::string_view> known) {
  const std::string_view nearest = nearest_name(typed, known);
  return nearest.empty() ? "" : " (did you mean '" + std::string(nearest) + "'?)";
}

}  // namespace gossamer
