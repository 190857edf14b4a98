// The configuration for gossip after each step, which the adapters of all languages share.
#include <algorithm>
#include <array>
#include <cstring>

#include "lib/api/guard.hpp"

using namespace gossamer;

namespace {

/// Returns the name in the key's spec. The name is empty if neither the configuration nor the environment has the key.
std::string name_given(const std::string& config, std::string_view key) {
  try {
    const std::string value = Config::value_of(key, config);
    return value.substr(0, value.find(':'));
  } catch (const Error&) {
    return "?";  // The communicator reports the mistake, and does so on all ranks.
  }
}

std::string with_gossip_defaults(std::string config) {
  constexpr std::array<std::string_view, 7> kWithOwnWeights = {
      "one-peer-exponential", "base", "moshpit", "matching", "equitopo", "complete", "file"};
  const auto name_or = [&config](std::string_view key, const std::string& fallback) {
    std::string name = name_given(config, key);
    if (!name.empty()) return name;
    config += sentence(" ", key, "=", fallback);
    return fallback;
  };
  const std::string codec = name_given(config, "codec");
  const std::string method = name_or("mixing", codec.empty() || codec == "identity" ? "average" : "choco");
  name_or("outer", "none");
  if (method == "mean") return config;
  // A directed graph needs all its ranks, and most methods with a memory need a graph that stays.
  const bool may_change = (method == "average" || method == "push-sum") &&
                          name_given(config, "on_failure") != "continue" && name_given(config, "weights").empty();
  const char* const usual = may_change ? "one-peer-exponential" : "hypercube:chords=on";
  const std::string graph = name_or("topology", method == "moshpit" ? "matching" : usual);
  const bool has_own_weights = std::ranges::find(kWithOwnWeights, graph) != kWithOwnWeights.end();
  if (!has_own_weights && method != "pairwise") name_or("weights", "lazy");
  return config;
}

}  // namespace

goss_status goss_config_for_gossip(const char* config, char* text, size_t capacity) {
  return guard([&] {
    const std::string whole = with_gossip_defaults(std::string(text_of(config)));
    if (capacity <= whole.size()) {
      fail(Status::argument, "capacity is ", capacity, ", but the configuration needs ", whole.size() + 1, " bytes");
    }
    std::memcpy(&required(text, "text"), whole.c_str(), whole.size() + 1);
  });
}
