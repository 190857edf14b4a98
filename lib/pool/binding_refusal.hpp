#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>

#include "lib/team/team_call.hpp"

/// A binding may refuse an argument that C never sees. It must still make the collective call, so that the other ranks
/// hear of that. As the row's type, or as the saved states, it then passes kRefusalMark and its reason.
namespace gossamer {

inline constexpr std::string_view kRefusalMark = "GOSSREFU";

/// Returns the reason, or nothing if `text` is an ordinary argument.
inline std::string binding_refusal_in(std::string_view text) {
  return std::string(text.starts_with(kRefusalMark) ? text.substr(kRefusalMark.size()) : "");
}

/// Like TeamCall::differences(), and throws `mismatch` on all ranks if some rank has a binding's `reason`.
inline void compare_refusals(TeamCall& call, const std::string& reason, const std::optional<Error>& refusal,
                             std::string_view trouble = {}) {
  const std::vector<std::size_t> lengths = call.compare(reason.size(), refusal, trouble);
  const auto first = std::ranges::find_if(lengths, [](std::size_t length) { return length > 0; });
  if (first == lengths.end()) return;
  const auto rank = static_cast<int>(first - lengths.begin());
  std::string words = reason;
  words.resize(*first);
  call.broadcast(std::as_writable_bytes(std::span(words)), rank);
  fail(Status::mismatch, "rank ", rank, " has refused an argument for the pool: ", words);
}

}  // namespace gossamer
