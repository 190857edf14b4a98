#include "lib/membership/roll_call.hpp"

#include <algorithm>
#include <string_view>
#include <vector>

#include "base/error.hpp"

namespace gossamer {
namespace {

/// The ranks that are in the same call.
struct Party {
  std::string_view call;
  std::vector<int> ranks;  // ascending
};

std::string name_of(const std::vector<int>& ranks) {
  constexpr std::size_t kMostNamed = 8;
  return (ranks.size() == 1 ? "rank " : "ranks ") + join_some(ranks, kMostNamed, " ");
}

}  // namespace

std::optional<Minority> minority_of(const Roll& roll, int ranks) {
  std::vector<Party> parties;  // in the order of their lowest ranks
  for (const auto& [rank, call] : roll) {
    auto party = std::ranges::find(parties, call, &Party::call);
    if (party == parties.end()) party = parties.insert(party, {call, {}});
    party->ranks.push_back(rank);
  }
  if (parties.size() < 2) return std::nullopt;
  const auto largest = std::ranges::max_element(parties, {}, [](const Party& party) { return party.ranks.size(); });
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the next line erases the original
  const Party majority = *largest;
  parties.erase(largest);

  Minority minority{parties.front().ranks.front(), ""};
  for (const Party& party : parties) {
    const char* verb = !minority.sentence.empty() ? " in " : party.ranks.size() == 1 ? " is in " : " are in ";
    minority.sentence += sentence(name_of(party.ranks), verb, party.call, ", ");
  }
  const bool all_known = roll.size() == static_cast<std::size_t>(ranks);
  minority.sentence += sentence(majority.ranks.size() == 1 ? name_of(majority.ranks)
                                : all_known                ? "the others"
                                                           : "others",
                                " in ", majority.call);
  return minority;
}

bool is_named_registration(std::string_view title) noexcept {
  return title.starts_with("registration of '");
}

bool are_all_registrations(const Roll& roll) noexcept {
  return std::ranges::all_of(roll, [](const auto& answer) { return is_named_registration(answer.second); });
}

}  // namespace gossamer
